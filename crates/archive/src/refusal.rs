//! The result of trying an archive's uploads before it is enabled.

/// The storage has not refused a trial upload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UploadTrial {
    /// Whether it refused to delete the uploaded object.
    pub is_deletion_denied: bool,
}

/// The storage has refused a trial upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadRefusal {
    /// The storage's response.
    pub response: String,
    /// What further trials have shown.
    pub cause: RefusalCause,
}

/// Why the storage refuses an archive's uploads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RefusalCause {
    /// The upload succeeds with these settings, each as `name = value`.
    Settings(Vec<String>),
    /// The service can upload with PUT, but its pods cannot upload with POST.
    NoFormUploads,
    /// The service can upload with its own credentials, but not with those of the pods.
    PodCredentials,
    /// No trial succeeded.
    Unknown,
}
