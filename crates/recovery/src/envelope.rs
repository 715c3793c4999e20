//! The format of everything that leaves the host: `CETCDST`, the version 1, then zstd sealed with the master key.

use bytes::Bytes;
use cetcd_store::seal::Sealer;

const MAGIC: &[u8] = b"CETCDST\x01";
const CONTEXT: &str = "control-plane/copy";
const LEVEL: i32 = 1;

/// Compressed and encrypted content. Nothing else can be uploaded.
pub struct Sealed(Vec<u8>);

impl Sealed {
    /// Compresses and encrypts `plain`. Blocks for a time that grows with its size.
    pub fn new(sealer: &Sealer, plain: &[u8]) -> Self {
        let compressed =
            zstd::bulk::compress(plain, LEVEL).expect("compressing into a buffer of zstd's bound succeeds");
        Self([MAGIC, &sealer.seal(CONTEXT, &compressed)].concat())
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        self.0.into()
    }
}

/// Whether `stored` has this format. Earlier releases uploaded plain SQLite files.
pub fn is_sealed(stored: &[u8]) -> bool {
    stored.starts_with(MAGIC)
}

/// Decrypts `stored`. Returns `None` if it is damaged or none of the keys is its own.
pub fn open(sealers: &[Sealer], stored: &[u8]) -> Option<Vec<u8>> {
    let sealed = stored.strip_prefix(MAGIC)?;
    let compressed = sealers.iter().find_map(|sealer| sealer.open(CONTEXT, sealed).ok())?;
    zstd::decode_all(compressed.as_slice()).ok()
}
