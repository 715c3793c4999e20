//! Builds the bodies of notifications.
//!
//! Webhooks get version 4 of Alertmanager's webhook format, so that existing receivers work. An Alertmanager itself
//! gets the format that Prometheus posts.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::Alert;

/// Alertmanager's value for an unset time.
const UNSET_TIME: &str = "0001-01-01T00:00:00Z";

/// How long an Alertmanager keeps an alert that is not posted again. It is long, so that an outage of cetcd does not
/// resolve any alert.
const ALERT_LIFETIME: SignedDuration = SignedDuration::from_hours(24);

/// The webhook body for one alert, which is firing or was resolved at `ended`. `url` is the base of its links.
pub(crate) fn webhook_body(alert: &Alert, ended: Option<Timestamp>, url: &str) -> Value {
    wrap_for_webhook(alert_json(alert, UNSET_TIME, url), ended, url)
}

/// Wraps one alert in the body for a webhook.
pub(crate) fn wrap_for_webhook(mut one: Value, ended: Option<Timestamp>, url: &str) -> Value {
    let status = if ended.is_some() { "resolved" } else { "firing" };
    let name = one["labels"]["alertname"].clone();
    let instance = one["labels"]["instance"].clone();

    one["endsAt"] = ended.map_or_else(|| UNSET_TIME.to_owned(), |at| at.to_string()).into();
    one["status"] = status.into();
    one["fingerprint"] = hex::encode(&Sha256::digest(one["labels"].to_string())[..8]).into();
    json!({
        "version": "4",
        "groupKey": format!("{{}}:{{alertname={name}, instance={instance}}}"),
        "truncatedAlerts": 0,
        "status": status,
        "receiver": "cetcd",
        "groupLabels": { "alertname": name, "instance": instance },
        "commonLabels": one["labels"],
        "commonAnnotations": one["annotations"],
        "externalURL": url,
        "alerts": [one],
    })
}

/// Builds the request body for an Alertmanager. Each alert comes with the time at which it was resolved, or with `None`
/// if it is still firing at `now`.
pub(crate) fn alertmanager_body<'a>(
    alerts: impl IntoIterator<Item = (&'a Alert, Option<Timestamp>)>,
    now: Timestamp,
    url: &str,
) -> Value {
    let one = |(alert, ended): (&Alert, Option<Timestamp>)| {
        let end = ended.unwrap_or_else(|| now.saturating_add(ALERT_LIFETIME).unwrap_or(now));
        // Alertmanager refuses an alert that ends before it starts, as one would after the clock was set back.
        alert_json(&Alert { since: alert.since.min(end), ..alert.clone() }, &end.to_string(), url)
    };
    alerts.into_iter().map(one).collect()
}

fn alert_json(alert: &Alert, end: &str, url: &str) -> Value {
    let title = if alert.title.is_empty() { alert.kind.trouble().en } else { alert.title.as_str() };
    json!({
        "labels": {
            "account": alert.account,
            "alertname": alert.kind.alert(),
            "condition": alert.kind.as_str(),
            "instance": alert.instance.as_str(),
            "region": alert.region,
            "severity": alert.severity.as_str(),
        },
        "annotations": {
            "advice": alert.advice,
            "description": alert.reason,
            "name": alert.name,
            "runbook": format!("docs/runbooks.md#{}", alert.kind.as_str().to_ascii_lowercase()),
            "summary": format!("{} ({}): {title}", alert.name, alert.instance),
        },
        "startsAt": alert.since.to_string(),
        "endsAt": end,
        "generatorURL": format!("{url}/instances/{}", alert.instance),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use cetcd_core::report::condition::ConditionKind;

    use super::*;
    use crate::deliver::tests::alert;

    #[test]
    fn a_notification_is_what_alertmanager_would_send() {
        let firing = webhook_body(&alert(ConditionKind::Quorum), None, "http://127.0.0.1:8379");
        for (place, value) in [
            ("/version", json!("4")),
            ("/status", json!("firing")),
            ("/groupKey", json!(r#"{}:{alertname="EtcdNoLeader", instance="etcd-abcd1234"}"#)),
            ("/truncatedAlerts", json!(0)),
            ("/alerts/0/status", json!("firing")),
            ("/alerts/0/labels/alertname", json!("EtcdNoLeader")),
            ("/alerts/0/labels/severity", json!("critical")),
            ("/alerts/0/labels/region", json!("ap-guangzhou")),
            ("/alerts/0/annotations/description", json!("why")),
            ("/alerts/0/annotations/advice", json!("the step")),
            ("/alerts/0/labels/instance", json!("etcd-abcd1234")),
            ("/alerts/0/annotations/summary", json!("orders (etcd-abcd1234): the cluster has lost quorum")),
            ("/alerts/0/startsAt", json!("1970-01-01T00:00:01Z")),
            ("/alerts/0/endsAt", json!(UNSET_TIME)),
            ("/alerts/0/generatorURL", json!("http://127.0.0.1:8379/instances/etcd-abcd1234")),
        ] {
            assert_eq!(firing.pointer(place), Some(&value), "{place}");
        }
        let ended = Timestamp::from_second(9).unwrap();
        let resolved = webhook_body(&alert(ConditionKind::Quorum), Some(ended), "");
        assert_eq!(
            (&resolved["status"], &resolved["alerts"][0]["endsAt"]),
            (&json!("resolved"), &json!("1970-01-01T00:00:09Z"))
        );
        assert_eq!(resolved["alerts"][0]["fingerprint"], firing["alerts"][0]["fingerprint"]);
    }
}
