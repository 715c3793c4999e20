//! The request that a condition is about, which is stored at the start of its message.
//!
//! These are stored formats, and must never change. A resource's own conditions are the only record of a finished
//! restore after the store was recovered from an older copy. If one were no longer recognized, a `spec.restore` that is
//! still in Git could replace the data again. The rest of a message may be reworded.

use super::schema::Bootstrap;

/// The start of a condition's message.
pub struct Subject(String);

impl Subject {
    /// The subject of the `spec.restore` with this token.
    pub fn of_restore(token: &str) -> Self {
        Self(format!("`spec.restore` ({token})"))
    }

    /// The subject of a `spec.bootstrap`, which names its source.
    pub fn of_bootstrap(bootstrap: &Bootstrap) -> Self {
        let Bootstrap { backup, instance, instance_id, snapshot, point_in_time } = bootstrap;
        let point = point_in_time.clone().unwrap_or_default();
        let latest = point.latest.then(|| "latest".to_owned());
        let revision = point.revision.map(|revision| revision.to_string());

        let parts = [backup, instance, instance_id, snapshot, &point.timeline, &latest, &point.time, &revision];
        let parts: Vec<&str> = parts.into_iter().filter_map(Option::as_deref).collect();
        Self(format!("`spec.bootstrap` ({})", parts.join("/")))
    }

    /// A message that continues the subject with `text`.
    pub fn message(&self, text: &str) -> String {
        format!("{} {text}", self.0)
    }

    /// Whether a stored message is about this request.
    pub fn is_subject_of(&self, message: &str) -> bool {
        message.starts_with(&self.0)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn stored_restore_is_recognized_in_any_wording() {
        let subject = Subject::of_restore("etcd-abcd1234-1-00000007");
        assert_eq!(subject.message("is over."), "`spec.restore` (etcd-abcd1234-1-00000007) is over.");
        assert!(subject.is_subject_of("`spec.restore` (etcd-abcd1234-1-00000007) has finished. Its token is used."));
        assert!(!subject.is_subject_of("`spec.restore` (etcd-abcd1234-1-000000070) has finished."));
    }

    #[test]
    fn stored_bootstrap_source_is_recognized_in_any_wording() {
        let time = "2026-01-01T03:00:00Z";
        for (source, stored) in [
            (json!({ "backup": "nightly" }), "nightly"),
            (json!({ "instance": "orders", "snapshot": "monday" }), "orders/monday"),
            (json!({ "instanceId": "etcd-a", "pointInTime": { "latest": true, "acceptLoss": true } }), "etcd-a/latest"),
            (json!({ "instance": "orders", "pointInTime": { "time": time } }), "orders/2026-01-01T03:00:00Z"),
            (json!({ "instance": "orders", "pointInTime": { "revision": 7, "timeline": "1-a" } }), "orders/1-a/7"),
        ] {
            let subject = Subject::of_bootstrap(&serde_json::from_value(source).unwrap());
            assert_eq!(subject.message("was used."), format!("`spec.bootstrap` ({stored}) was used."));
            assert!(subject.is_subject_of(&format!("`spec.bootstrap` ({stored}) is the source of the instance.")));
            assert!(!subject.is_subject_of(&format!("`spec.bootstrap` ({stored}0) is the source of the instance.")));
        }
    }
}
