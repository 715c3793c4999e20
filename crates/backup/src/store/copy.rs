//! Copies one object to another storage.

use futures::TryStreamExt;
use sha2::{Digest, Sha256};

use super::ObjectStore;
use crate::{Error, Result};

/// Copies an object and compares the copy with it. An object that `target` already has is only compared, because either
/// of the two may be the intact one.
pub async fn copy(source: &dyn ObjectStore, target: &dyn ObjectStore, name: &str) -> Result<()> {
    let differs =
        |reason: &str| Error::Io { doing: format!("copy {name}"), source: std::io::Error::other(reason.to_owned()) };
    match digest(target, name).await {
        Ok(present) if present == digest(source, name).await? => return Ok(()),
        Ok(_) => return Err(differs("both locations have it, with different contents. Delete the damaged one")),
        Err(Error::NotFound { .. }) => {}
        Err(error) => return Err(error),
    }
    let bytes = source.stat(name).await?.bytes;
    let (mut parts, mut sent) = (source.read(name, 0).await?, Sha256::new());
    let mut object = target.create(name).await?;
    object.expect_size(bytes);
    while let Some(part) = parts.try_next().await? {
        sent.update(&part);
        object.write(part).await?;
    }
    object.finish().await?;
    if digest(target, name).await? == sent.finalize().to_vec() {
        return Ok(());
    }
    target.delete(name).await?;
    Err(differs("the data read back differs from the data written"))
}

async fn digest(objects: &dyn ObjectStore, name: &str) -> Result<Vec<u8>> {
    let (mut parts, mut digest) = (objects.read(name, 0).await?, Sha256::new());
    while let Some(part) = parts.try_next().await? {
        digest.update(&part);
    }
    Ok(digest.finalize().to_vec())
}
