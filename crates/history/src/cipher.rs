//! Encrypts the cached values in an index, and masks their hashes. This uses ring, which is fast in every build
//! profile.

use std::{cell::RefCell, io};

use cetcd_store::seal::Sealer;
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    digest::{SHA256, digest},
    rand::{SecureRandom, SystemRandom},
};
use zstd::bulk::Compressor;

use crate::MAX_VALUE_BYTES;

pub(crate) fn hash(value: &[u8]) -> i64 {
    digest(&SHA256, value).as_ref().first_chunk().map_or(0, |bytes| i64::from_le_bytes(*bytes))
}

fn encryption_error(_: ring::error::Unspecified) -> io::Error {
    io::Error::other("cannot encrypt a value")
}

pub(crate) struct Cipher {
    key: LessSafeKey,
    secret: Vec<u8>,
    /// Reused for all values, because creating a compressor costs more than compressing a small value.
    compressor: RefCell<Compressor<'static>>,
}

impl Cipher {
    pub fn new(sealer: &Sealer) -> io::Result<Self> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &sealer.derive_key(b"history index: its value"))
            .map_err(encryption_error)?;
        Ok(Self {
            key: LessSafeKey::new(key),
            secret: sealer.derive_key(b"history index: its masks"),
            compressor: RefCell::new(Compressor::new(1)?),
        })
    }

    /// A positive 32-bit number that changes with the master key.
    pub fn fingerprint(&self) -> i64 {
        (hash(&self.secret) & i64::from(i32::MAX)) | 1
    }

    /// Masks a value's hash, because a short value could be guessed from it. Masking twice returns the original hash.
    pub fn mask_hash(&self, of_value: i64, key: &[u8], revision: u64) -> i64 {
        of_value ^ hash(&[&self.secret[..], &revision.to_le_bytes(), key].concat())
    }

    pub fn seal(&self, value: &[u8]) -> io::Result<Vec<u8>> {
        let mut sealed = self.compressor.borrow_mut().compress(value)?;
        let mut nonce = [0; NONCE_LEN];
        SystemRandom::new().fill(&mut nonce).map_err(encryption_error)?;
        let unique = Nonce::assume_unique_for_key(nonce);
        self.key.seal_in_place_append_tag(unique, Aad::empty(), &mut sealed).map_err(encryption_error)?;
        sealed.extend_from_slice(&nonce);
        Ok(sealed)
    }

    pub fn open(&self, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let (data, nonce) = sealed.split_last_chunk_mut()?;
        let compressed = self.key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), data).ok()?;
        let mut value = zstd::bulk::decompress(compressed, MAX_VALUE_BYTES).ok()?;
        value.shrink_to_fit();
        Some(value)
    }
}
