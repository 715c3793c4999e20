//! Frees the space that a WAL has reserved and not used. etcd allocates 64 MB for its current file, and for the next one.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

use rustix::fs::{FallocateFlags, fallocate};

use super::files;

/// The unit in which zeros are searched and freed.
const BLOCK_BYTES: usize = 64 << 10;

/// Frees that space in the data directory of a member that will not run again. Every WAL file keeps its length and its
/// bytes, so a damaged one can still be examined. Blocks.
pub fn free_or_log(data: &Path) {
    if let Err(error) = free(data) {
        tracing::warn!(data = %data.display(), %error, "cannot free the space that an unused WAL has reserved");
    }
}

fn free(data: &Path) -> io::Result<()> {
    let wal = data.join("member").join("wal");
    for path in files::list_names(&wal)?.iter().map(|name| wal.join(name)) {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("tmp") => fs::remove_file(path)?,
            Some("wal") => free_trailing_zeros(&File::options().read(true).write(true).open(path)?)?,
            _ => {}
        }
    }
    Ok(())
}

fn free_trailing_zeros(file: &File) -> io::Result<()> {
    let length = file.metadata()?.len();
    let zeros = vec![0; BLOCK_BYTES];
    let mut block = vec![0; BLOCK_BYTES];

    let mut zeros_from = length;
    for start in (0..length.div_ceil(BLOCK_BYTES as u64)).rev().map(|number| number * BLOCK_BYTES as u64) {
        let bytes = usize::try_from(zeros_from - start).unwrap_or(BLOCK_BYTES);
        file.read_exact_at(&mut block[..bytes], start)?;
        if block[..bytes] != zeros[..bytes] {
            break;
        }
        zeros_from = start;
    }

    if zeros_from < length {
        fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, zeros_from, length - zeros_from)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn only_trailing_zeros_and_temporary_files_are_freed() {
        let data = tempfile::tempdir().unwrap();
        let wal = data.path().join("member/wal");
        fs::create_dir_all(&wal).unwrap();
        // A damaged WAL has records behind a stretch of zeros.
        let bytes = [vec![1; 10], vec![0; 200_000], vec![2; 10], vec![0; 4_000_001]].concat();
        fs::write(wal.join("0.wal"), &bytes).unwrap();
        fs::write(wal.join("0.tmp"), [0; 100]).unwrap();

        free(data.path()).unwrap();
        assert!(fs::read(wal.join("0.wal")).unwrap() == bytes && !wal.join("0.tmp").exists());
        assert!(fs::metadata(wal.join("0.wal")).unwrap().blocks() * 512 < 400_000);
    }
}
