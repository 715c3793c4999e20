//! Putting keys back.

use super::EtcdValue;

structure! {
    /// A key that differs from its earlier state. This structure is a cetcd extension.
    out EtcdKeyUndo {
        /// The key. Bytes that are not visible text are written as `\xNN`. It is cut after 512 bytes.
        "Key" key: String => example("/config/a");
        /// The change that puts it back.
        "Operation" operation: String => values(&["create", "update", "delete"]), example("create");
        /// Why the key is left alone: its earlier lease no longer exists, it changed after the preview, or it exceeds
        /// etcd's limit for a request. Otherwise null.
        "SkipReason" skip_reason: Option<String> => values(&["lease-gone", "changed", "too-large"]), example("changed");
        /// The value at the preview. Null if the key did not exist.
        "Current" current: Option<EtcdValue>;
        /// The earlier value. Null if the key did not exist.
        "Wanted" wanted: Option<EtcdValue>;
    }
}
