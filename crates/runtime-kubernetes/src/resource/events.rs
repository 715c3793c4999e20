//! Kubernetes Events on a resource. They are best effort: a failure to write one never changes a status.

use std::{collections::BTreeSet, time::Duration};

use cetcd_core::{Instance, event::EventKind};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::core::v1::{Event, EventSource, ObjectReference},
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time},
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    Round,
    instance::Reconciler,
    schema::{Resource, Spec},
    status, text,
};

/// How often an instance's events are read.
const EVERY: Duration = Duration::from_secs(10);
/// Older events are not published. This is well below the hour for which Kubernetes keeps an Event, so a restart of cetcd
/// does not publish an expired one again.
const RECENT: SignedDuration = SignedDuration::from_mins(10);
/// The informational events that are published. Warnings and errors always are.
const IMPORTANT: [EventKind; 7] = [
    EventKind::TaskBegun,
    EventKind::TaskDone,
    EventKind::ConditionCleared,
    EventKind::MemberReplaced,
    EventKind::AuthorityChanged,
    EventKind::Recovery,
    EventKind::Restore,
];

#[derive(Default)]
pub struct Memory {
    read_at: Option<Instant>,
    /// The IDs of the recent events that were published.
    published: BTreeSet<String>,
}

struct Notice<'a> {
    /// Unique for the resource. It makes the Event's name, so publishing twice has no effect.
    id: &'a str,
    at: Timestamp,
    is_warning: bool,
    reason: &'a str,
    message: &'a str,
}

/// Returns whether the Event exists now.
async fn publish<S: Spec>(round: Round<'_>, resource: &Resource<S>, notice: Notice<'_>) -> bool {
    let kind = S::KIND.resource();
    let event = Event {
        metadata: ObjectMeta { name: Some(format!("{}.{}", resource.uid(), notice.id)), ..Default::default() },
        involved_object: ObjectReference {
            api_version: Some(kind.api_version),
            kind: Some(kind.kind),
            namespace: resource.metadata.namespace.clone(),
            name: resource.metadata.name.clone(),
            uid: resource.metadata.uid.clone(),
            ..Default::default()
        },
        type_: Some(if notice.is_warning { "Warning" } else { "Normal" }.to_owned()),
        reason: Some(notice.reason.to_owned()),
        message: Some(notice.message.to_owned()),
        source: Some(EventSource { component: Some("cetcd".to_owned()), host: None }),
        first_timestamp: Some(Time(notice.at)),
        last_timestamp: Some(Time(notice.at)),
        count: Some(1),
        ..Default::default()
    };
    match round.client.create(resource.namespace(), &event).await {
        Err(error) if !error.is_conflict() => {
            tracing::debug!(%error, "cannot publish a Kubernetes Event");
            false
        }
        _ => true,
    }
}

/// Publishes a change of the `Ready` condition's reason, or a refusal of a new generation. Tasks report their own progress.
pub async fn publish_readiness<S: Spec>(
    round: Round<'_>,
    resource: &Resource<S>,
    before: &[Condition],
    after: &[Condition],
) {
    let Some(ready) = status::ready(after).filter(|ready| ready.reason != "Progressing") else { return };
    let is_warning = ready.status == "False";
    let is_known = status::ready(before).is_some_and(|before| {
        before.reason == ready.reason && (!is_warning || before.observed_generation == ready.observed_generation)
    });
    if is_known || !round.serves(resource.namespace()) {
        return;
    }
    let at = round.kubernetes.0.clock.now();
    let id = &format!("ready-{}", at.as_millisecond());
    let message = if ready.message.is_empty() { &ready.reason } else { &ready.message };
    publish(round, resource, Notice { id, at, is_warning, reason: &ready.reason, message }).await;
}

fn is_important(event: &Value) -> bool {
    event["Level"] != "info" || IMPORTANT.iter().any(|kind| event["Type"] == kind.as_str())
}

impl Reconciler<'_> {
    /// Publishes the instance's recent important events.
    pub async fn publish_events(self, instance: &Instance, memory: &mut Memory) {
        if memory.read_at.is_some_and(|at| at.elapsed() < EVERY) {
            return;
        }
        memory.read_at = Some(Instant::now());
        let parameters = json!({ "InstanceId": instance.id, "Limit": 100 });
        // The service logs why its store cannot be read.
        let Ok(response) = self.call("DescribeEtcdEvents", parameters).await else { return };
        let (now, earlier) = (self.round.kubernetes.0.clock.now(), std::mem::take(&mut memory.published));
        let mut is_failing = false;
        for event in response["Events"].as_array().into_iter().flatten().rev().filter(|event| is_important(event)) {
            let at = text(&event["Time"]).parse::<Timestamp>().ok();
            let Some(at) = at.filter(|at| now.duration_since(*at) < RECENT) else { continue };
            let id = text(&event["EventId"]);
            if !earlier.contains(id) {
                let (summary, cause) = (text(&event["Message"]), text(&event["Reason"]));
                let message = &if cause.is_empty() { summary.to_owned() } else { format!("{summary} ({cause})") };
                let notice =
                    Notice { id, at, is_warning: event["Level"] != "info", reason: text(&event["Type"]), message };
                // After one failure the others wait for the next time, because each could take a whole timeout.
                is_failing = is_failing || !publish(self.round, self.resource, notice).await;
                if is_failing {
                    continue;
                }
            }
            memory.published.insert(id.to_owned());
        }
    }
}
