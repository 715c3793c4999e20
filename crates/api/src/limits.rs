//! The size and time limits of the API. Clients take them from here, or from `x-limits` in the schema.

/// Bytes of a GET request's query.
pub const MAX_GET_BYTES: usize = 32_768;

/// Bytes of a POST body under signature v1.
pub const MAX_POST_V1_BYTES: usize = 1_048_576;

/// Bytes of a POST body under signature v3.
pub const MAX_POST_V3_BYTES: usize = 10_485_760;

/// Bytes of a response.
pub const MAX_RESPONSE_BYTES: usize = 52_428_800;

/// Seconds that a request's time may differ from the server's, either way.
pub const MAX_TIMESTAMP_SKEW_SECONDS: u64 = 300;

/// Bytes of a key that a request writes or deletes.
pub const MAX_KEY_BYTES: usize = 3072;

/// Bytes of a value that a request writes.
pub const MAX_VALUE_BYTES: usize = 64 << 10;

/// Keys of one request of an import.
pub const MAX_IMPORT_KEYS: usize = 2000;

/// Changes that one undo reverts.
pub const MAX_UNDO_CHANGES: usize = 100;

/// The length of `bytes` in base64.
pub const fn encoded(bytes: usize) -> usize {
    bytes.div_ceil(3) * 4
}
