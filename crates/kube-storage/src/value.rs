//! The encodings of stored objects.

use prost::Message;

/// A value as an API server writes it. It has no `Debug`, because it may be a Secret.
#[derive(Clone, Copy)]
pub enum Stored<'a> {
    /// A built-in object: an [`Envelope`].
    Protobuf(&'a [u8]),
    /// A custom resource, a CRD, or any object of a server that stores JSON.
    Json(&'a [u8]),
    /// A custom resource in CBOR, which cetcd does not decode.
    Cbor,
    /// An object that only the API server can read.
    Encrypted {
        /// Such as `aescbc` or `kms`.
        provider: &'a str,
        /// The name of the key, or of the KMS plugin.
        key: &'a str,
    },
}

impl<'a> Stored<'a> {
    /// Recognises a value by its first bytes.
    pub fn of(value: &'a [u8]) -> Option<Self> {
        if let Some(rest) = value.strip_prefix(b"k8s:enc:") {
            // PROVIDER:VERSION:KEY:CIPHERTEXT
            let mut parts = rest.splitn(4, |byte| *byte == b':').map(|part| str::from_utf8(part).unwrap_or_default());
            return Some(Self::Encrypted {
                provider: parts.next().unwrap_or_default(),
                key: parts.nth(1).unwrap_or_default(),
            });
        }
        if value.starts_with(b"{\"apiVersion\"") || value.starts_with(b"{\"kind\"") {
            return Some(Self::Json(value));
        }
        value.strip_prefix(b"k8s\0").map(Self::Protobuf).or(value.starts_with(b"\xd9\xd9\xf7").then_some(Self::Cbor))
    }
}

/// Whether a value looks like a Kubernetes object.
pub fn is_object(value: &[u8]) -> bool {
    Stored::of(value).is_some()
}

/// `runtime.Unknown` of apimachinery, which wraps every object in protobuf.
#[derive(Message)]
#[prost(skip_debug)]
pub struct Envelope {
    /// The object's type.
    #[prost(message, required, tag = "1")]
    pub type_meta: TypeMeta,
    /// The object. Its first field is its metadata.
    #[prost(bytes = "vec", tag = "2")]
    pub raw: Vec<u8>,
}

/// The type of an object.
#[derive(Message)]
pub struct TypeMeta {
    /// Such as `apps/v1`.
    #[prost(string, tag = "1")]
    pub api_version: String,
    /// Such as `Deployment`.
    #[prost(string, tag = "2")]
    pub kind: String,
}
