//! The error of parsing an ID, a version or a maintenance window.

/// A text that does not have the expected form. Each variant holds the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// Not an instance ID.
    #[error("{0:?} is not an instance ID (etcd-xxxxxxxx)")]
    InstanceId(String),
    /// Not the ID of a Prometheus instance.
    #[error("{0:?} is not a Prometheus instance ID (prom-xxxxxxxx)")]
    PrometheusId(String),
    /// Not a snapshot ID.
    #[error("{0:?} is not a snapshot ID")]
    SnapshotId(String),
    /// Not an etcd version.
    #[error("{0:?} is not an etcd version such as v3.5.16")]
    Version(String),
    /// Not two times of day.
    #[error("{0:?} is not a window such as 02:00-05:00")]
    Window(String),
    /// A window without a duration.
    #[error("{0:?} starts and ends at the same time. Use a window such as 02:00-05:00")]
    EmptyWindow(String),
    /// Not a time of day.
    #[error("{0:?} is not a time of day such as 02:30, or 02:30 Asia/Shanghai")]
    TimeOfDay(String),
    /// Not in this machine's time zone database.
    #[error("{0:?} is not a time zone such as UTC or Asia/Shanghai")]
    TimeZone(String),
}
