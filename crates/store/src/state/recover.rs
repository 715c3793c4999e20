//! Bringing a lost store back: from the newest copy that opens with a key at hand. What was there is quarantined, not deleted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cetcd_core::{InstanceId, Status};

use super::{KEY_FILE, STORE_FILE, seals};
use crate::records::{self, INSTANCES};
use crate::seal::{MasterKey, Sealer};
use crate::sqlite::SqliteStore;
use crate::sqlite::mark::{self, Reached};
use crate::sqlite::peek::Peek;
use crate::{Error, Result, Store, Txn};

/// The newest copy of the store, within the data directory, with the key beside it. In `runtime`, since what the members
/// have there is worth as much: that folder alone is all it takes.
pub const COPY_DIR: &str = "runtime/recovery";

/// A store that can be brought back, and the key that opens it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The database.
    pub store: PathBuf,
    /// The file with its master key.
    pub key: PathBuf,
    /// How far it is.
    pub revision: u64,
    incarnation: u64,
}

/// What was looked at.
#[derive(Debug, Default)]
pub struct Search {
    /// What can be brought back, the newest first.
    pub sources: Vec<Source>,
    /// What cannot, and why.
    pub useless: Vec<(PathBuf, String)>,
}

/// The copy that a running service keeps in its data directory.
pub fn kept_copy(dir: &Path) -> PathBuf {
    dir.join(COPY_DIR).join(STORE_FILE)
}

/// The store in `dir` itself, where any is left of it, and the copy beside it.
pub fn stores_in(dir: &Path) -> Vec<PathBuf> {
    vec![dir.join(STORE_FILE), kept_copy(dir)]
}

/// The master key in `dir`, and the copy of it.
pub fn keys_in(dir: &Path) -> Vec<PathBuf> {
    vec![dir.join(KEY_FILE), dir.join(COPY_DIR).join(KEY_FILE)]
}

/// Finds out which of `stores` opens with which of `keys`. Files that are not there are passed over.
pub fn search(stores: &[PathBuf], keys: &[PathBuf]) -> Search {
    let mut found = Search::default();
    let mut sealers = Vec::new();
    for path in keys {
        match MasterKey::load_present(path) {
            Ok(key) => sealers.push((path, Sealer::new(&key))),
            Err(error) if is_absent(&error) => {}
            Err(error) => found.useless.push((path.clone(), error.with_causes())),
        }
    }
    for path in stores {
        match examine(path, &sealers) {
            Ok(Some(source)) => found.sources.push(source),
            Ok(None) => {}
            Err(reason) => found.useless.push((path.clone(), reason)),
        }
    }
    // Stable: of two that are as far, the one that was named first.
    found.sources.sort_by_key(|source| std::cmp::Reverse((source.incarnation, source.revision)));
    found
}

fn examine(path: &Path, sealers: &[(&PathBuf, Sealer)]) -> Result<Option<Source>, String> {
    let with_causes = |error: Error| error.with_causes();
    let peek = match Peek::open(path).map_err(with_causes)? {
        Ok(peek) => peek,
        Err("is missing") => return Ok(None),
        Err(state) => return Err(format!("it {state}")),
    };
    peek.check(path).map_err(with_causes)?;
    let Reached { incarnation, revision } = peek.now().map_err(with_causes)?;
    for (key, sealer) in sealers {
        if seals::opens(&peek, sealer).map_err(with_causes)? {
            return Ok(Some(Source { store: path.to_owned(), key: (*key).clone(), revision, incarnation }));
        }
    }
    Err("none of the master keys at hand opens it".to_owned())
}

fn is_absent(error: &Error) -> bool {
    matches!(error, Error::File { source, .. } if source.kind() == io::ErrorKind::NotFound)
}

/// Puts `source` in the place of the store in `dir`, which no process uses; what was there goes to `quarantined`, a new folder.
/// Without a source an empty store begins, under the key in `key` or a new one. Answers what was quarantined.
pub async fn put_in_place(
    dir: &Path,
    source: Option<&Source>,
    key: Option<&Path>,
    quarantined: &Path,
) -> Result<Vec<PathBuf>> {
    let (store, key_file) = (dir.join(STORE_FILE), dir.join(KEY_FILE));
    let master = match source.map(|source| source.key.as_path()).or(key) {
        Some(path) => Some(MasterKey::load_present(path)?),
        None => None,
    };
    let is_same_key = source.map(|source| source.key.as_path()).or(key) == Some(key_file.as_path());
    let draft = dir.join("cetcd.db.recovered");
    if let Some(source) = source {
        let Ok(peek) = Peek::open(&source.store)? else {
            return Err(Error::Damaged { path: source.store.clone(), reason: "it has gone".to_owned() });
        };
        // A mark that cannot be read must not keep anybody from the way out.
        let marked = mark::read(&store).ok().flatten().map_or(0, |reached| reached.incarnation);
        peek.copy_as(&draft, source.incarnation.max(marked) + 1)?;
        // A try that was cut off may have left its mark, which would make this draft look older than it is.
        fs::remove_file(mark::path_of(&draft)).ok();
        let store = SqliteStore::open(&draft)?;
        doubt_creations(&store).await?;
        crate::migrate::reincarnate(&store, jiff::Timestamp::now()).await?;
        // With the last connection the log ends too: all is in the one file that is renamed.
        store.close().await?;
        fs::remove_file(mark::path_of(&draft)).ok();
    }
    let mut moved = Vec::new();
    let mut old = vec![mark::path_of(&store)];
    old.extend(["", "-wal", "-shm"].map(|suffix| dir.join(format!("{STORE_FILE}{suffix}"))));
    old.extend((!is_same_key).then(|| key_file.clone()));
    for path in old {
        let Some(name) = path.file_name().filter(|_| fs::symlink_metadata(&path).is_ok()) else { continue };
        let to = quarantined.join(name);
        let renamed = make_private_dir(quarantined).and_then(|()| fs::rename(&path, &to));
        renamed.map_err(|source| Error::File { doing: "rename", path: path.clone(), source })?;
        moved.push(to);
    }
    if let Some(master) = master.as_ref().filter(|_| !is_same_key) {
        master.save(&key_file)?;
    }
    if source.is_some() {
        fs::rename(&draft, &store).map_err(|source| Error::File { doing: "put in place", path: store, source })?;
    } else {
        super::begin_anew(dir).await?;
    }
    Ok(moved)
}

/// Writes the records of any store to `file`, as a copy of an embedded one: there is one way to bring either back. `work` is an
/// empty folder.
pub async fn copy_of(store: &dyn Store, work: &Path, file: &Path, now: jiff::Timestamp) -> Result<()> {
    let draft = work.join(STORE_FILE);
    let copy = SqliteStore::open(&draft)?;
    crate::migrate::copy(store, &copy).await?;
    copy.close().await?;
    let copy = Peek::open(&draft)?.map_err(|state| Error::Damaged { path: draft, reason: format!("it {state}") })?;
    // Its revisions begin anew: the newest of such copies is known by its time.
    copy.copy_as(file, now.as_second().unsigned_abs()).map(drop)
}

/// Records in a store that is put back as an older copy what it cannot know: whether a cluster has formed since whose
/// creation went on when the copy was made.
pub async fn doubt_creations(store: &dyn Store) -> Result<()> {
    for entry in store.range(INSTANCES).await?.entries {
        let Some(id) = entry.key.strip_prefix(INSTANCES).and_then(InstanceId::parse) else { continue };
        // What cannot be read must not keep the rest from being brought back.
        let status = match store.get(&records::status_key(&id)).await?.as_ref().map(records::decode::<Status>) {
            Some(Ok(record)) => record.value,
            Some(Err(error)) => {
                tracing::warn!(instance = %id, error = error.with_causes(), "its status in the copy cannot be read");
                continue;
            }
            None => Status::default(),
        };
        if status.cluster_id.is_none() {
            let doubted = Status { may_have_formed: true, ..status };
            store.txn(Txn::new().then(records::put_status(&id, &doubted))).await?;
        }
    }
    Ok(())
}

/// Makes a folder that only its owner can look into.
pub(super) fn make_private_dir(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}
