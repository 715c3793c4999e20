//! DescribeEtcdEvents and OpenEtcdEventStream: an instance's events, and notifications of changes.
//!
//! The controller's events are read from the store. They would take most of the view's memory, and are rarely read. The
//! events of tasks are derived from the view, which has the tasks anyway.

mod text;

use std::cmp::Reverse;

use cetcd_api::{
    Error,
    actions::{
        DescribeEtcdEvents, DescribeEtcdEventsRequest, DescribeEtcdEventsResponse, OpenEtcdEventStream,
        OpenEtcdEventStreamRequest, OpenEtcdEventStreamResponse,
    },
    refusal,
    structures::{EtcdEvent, Filter},
};
use cetcd_core::{
    Event, InstanceId, Task,
    desired::task::TaskState,
    report::{
        event::{EventKind, Level},
        reason::{Fact, Reason},
    },
};
use cetcd_store::events;
use jiff::{RoundMode, TimestampRound, Unit};

use crate::{Context, Handler, Service, changes::commit::store_error, handlers::lookup::paginate, spans};

/// The default and the largest page size.
const DEFAULT_PAGE_SIZE: usize = 50;
const MAX_PAGE_SIZE: usize = 100;

impl Handler<DescribeEtcdEvents> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdEventsRequest,
    ) -> Result<DescribeEtcdEventsResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let id = &instance.id;
        let filters = request.filters.unwrap_or_default();
        let wanted = filters.iter().enumerate().map(|(index, filter)| EventFilter::parse(filter, index));
        let wanted: Vec<EventFilter<'_>> = wanted.collect::<Result<_, _>>()?;
        let stored = events::read(self.store.as_ref(), id).await;
        let stored = stored.map_err(|error| store_error("read the events of an instance", &error))?;
        let of_controller = stored.instance.into_iter().map(|event| (format!("c{}", event.number), event));
        let of_backups = stored.backups.into_iter().map(|event| (format!("b{}", event.number), event));
        let of_keys = stored.key_drops.into_iter().map(|event| (format!("k{}", event.number), event));
        let of_tasks = self.view.tasks_of_instance(id).into_iter().flat_map(|task| task_events(&task));
        let mut all: Vec<(String, Event)> = of_tasks.chain(of_backups).chain(of_keys).chain(of_controller).collect();
        all.retain(|(_, event)| wanted.iter().all(|wanted| wanted.matches(id, event)));
        // Events with the same time happened in the order of their numbers.
        all.sort_by_key(|(_, event)| Reverse((event.at, event.number)));
        let total_count = all.len() as u64;
        let events = paginate(all, request.offset, request.limit, DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE);
        let events = events.map(|(name, event)| to_api_event(context, id, name, event)).collect();
        Ok(DescribeEtcdEventsResponse { events: Some(events), total_count })
    }
}

impl Handler<OpenEtcdEventStream> for Service {
    async fn handle(
        &self,
        context: &Context,
        _request: OpenEtcdEventStreamRequest,
    ) -> Result<OpenEtcdEventStreamResponse, Error> {
        let ticket = self.tickets.issue(context, self.entropy.as_ref()).ok_or_else(|| {
            refusal!(
                RequestLimitExceeded,
                "Too many event streams were requested but not opened. Open one of them, or retry in 30 seconds.",
                "申请后尚未打开的事件流过多。请打开其中一个，或在 30 秒后重试。"
            )
        })?;
        Ok(OpenEtcdEventStreamResponse { ticket, path: crate::STREAM_PATH.to_owned() })
    }
}

/// A filter of the request.
struct EventFilter<'a> {
    attribute: fn(&InstanceId, &Event) -> String,
    values: &'a [String],
}

impl<'a> EventFilter<'a> {
    fn parse(filter: &'a Filter, index: usize) -> Result<Self, Error> {
        let attribute: fn(&InstanceId, &Event) -> String = match filter.name.as_str() {
            "level" => |_, event| event.level.as_str().to_owned(),
            "type" => |_, event| event.kind.as_str().to_owned(),
            "member" => event_member_name,
            "taskId" => |_, event| event.task.clone().unwrap_or_default(),
            other => return Err(Error::wrong_value(other, format_args!("Filters.{index}.Name"))),
        };
        Ok(Self { attribute, values: &filter.values })
    }

    fn matches(&self, id: &InstanceId, event: &Event) -> bool {
        let attribute = (self.attribute)(id, event);
        self.values.contains(&attribute)
    }
}

fn event_member_name(id: &InstanceId, event: &Event) -> String {
    event.member.map_or_default(|ordinal| id.member_name(ordinal))
}

/// The events of a task: its acceptance and its result.
fn task_events(task: &Task) -> Vec<(String, Event)> {
    let event = |kind, at| {
        let event = Event { task: Some(task.id.clone()), ..Event::new(kind, at) };
        event.detail(task.type_name())
    };
    let mut derived = vec![(format!("{}-begun", task.id), event(EventKind::TaskBegun, task.created_at))];
    let ended = match task.state {
        TaskState::Process => None,
        TaskState::Done => Some(event(EventKind::TaskDone, task.updated_at)),
        TaskState::Failed => {
            let failure = task.steps.iter().map(|step| &step.failure).rfind(|failure| !failure.is_empty());
            let event = event(EventKind::TaskFailed, task.updated_at).level(Level::Error);
            Some(event.reason(failure.cloned().unwrap_or_default()))
        }
    };
    // The end of a task sorts after the events that were recorded with it.
    derived.extend(ended.map(|event| (format!("{}-ended", task.id), Event { number: u64::MAX, ..event })));
    derived
}

/// Whether the event's reason only states that its step had not been taken yet. Shown next to the message, such a
/// reason would contradict it.
fn has_outdated_reason(event: &Event) -> bool {
    matches!(
        (event.kind, event.reason.facts()),
        (EventKind::VersionInstalled, [Fact::NotInstalled { .. }])
            | (EventKind::CertificatesIssued, [Fact::NoCertificates])
            | (EventKind::ClusterStarted, [Fact::NoProcess { .. }])
            | (EventKind::MemberAdded, [Fact::NotInCluster { .. }])
            | (EventKind::MemberJoined, [Fact::AddedAndNotStarted { .. }])
            | (EventKind::EndpointChanged, [Fact::EndpointClosed | Fact::EndpointOutdated])
            | (EventKind::MonitoringStarted, [Fact::NotMonitored])
    )
}

fn to_api_event(context: &Context, id: &InstanceId, name: String, event: Event) -> EtcdEvent {
    let member = event_member_name(id, &event);
    let whole = TimestampRound::new().smallest(Unit::Millisecond).mode(RoundMode::Trunc);
    let in_millis = |at: jiff::Timestamp| at.round(whole).unwrap_or(at).to_string();
    let message = text::message(context.language, &event, &member);
    let empty = Reason::default();
    let reason = if has_outdated_reason(&event) { &empty } else { &event.reason };
    EtcdEvent {
        event_id: name,
        time: in_millis(event.at),
        start_time: event.since.map(in_millis),
        count: event.times.map(u64::from),
        kind: event.kind.as_str().to_owned(),
        level: event.level.as_str().to_owned(),
        message_spans: spans::of_time(&message, event.since, 0),
        message,
        reason: context.localized_reason(reason),
        reason_is_pause: Some(event.reason.is_pause()),
        reason_spans: Some(spans::of_reason(reason, context.language)),
        member,
        task_id: event.task.unwrap_or_default(),
    }
}
