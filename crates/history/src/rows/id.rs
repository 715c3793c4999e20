//! The ID of a change: a scope and a range of revisions. Its meaning does not depend on how writes are grouped.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
};

use cetcd_kube_storage::layout::{DEFAULT_ROOT, OPENSHIFT};

use super::{Action, Write};

/// No namespace has an underscore, and every folder ends with a slash.
pub(super) const ALL: &str = "_all";
const CLUSTER: &str = "_cluster";
const TOP: &str = "_top";
/// A key in a folder with a longer name counts as having no folder.
const MAX_FOLDER_BYTES: usize = 100;

/// The writes of its scope and range that a change has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Only {
    /// All that are shown.
    Shown,
    /// The deletions.
    Deletions,
    /// Those of this Helm release, also outside its namespace.
    Release(String),
}

/// Such as `shop@612-630`, `shop:deleted@612-630`, `shop:helm.web@612-630` or `/config/@7`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeId {
    /// A namespace, a top folder, `_cluster`, `_top` or `_all`. It needs no quotes in a shell.
    pub scope: String,
    /// The writes that are meant.
    pub only: Only,
    /// The first revision.
    pub first: u64,
    /// The last revision.
    pub last: u64,
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'.' | b'_' | b'-')
}

fn encoded(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        // An ID that starts with a hyphen would be taken for a flag.
        if is_plain(byte) && (byte != b'-' || !text.is_empty()) {
            text.push(char::from(byte));
        } else {
            text.push('%');
            text.extend([byte >> 4, byte & 15].into_iter().filter_map(|digit| char::from_digit(digit.into(), 16)));
        }
    }
    text
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    Some(bytes)
}

/// Several Kubernetes clusters can share one etcd, so a root other than the usual ones is part of the scope.
pub(super) fn scope_of(write: &Write) -> String {
    if let Some(name) = write.name() {
        let root: &[u8] = if name.root == DEFAULT_ROOT || name.root == OPENSHIFT[0] { b"" } else { &name.root };
        let home = if name.home().is_empty() { CLUSTER } else { name.home() };
        return encoded(&[root, home.as_bytes()].concat());
    }
    let end = write.key.iter().take(MAX_FOLDER_BYTES).skip(1).position(|byte| *byte == b'/');
    end.map_or_else(|| TOP.to_owned(), |end| encoded(&write.key[..end + 2]))
}

impl ChangeId {
    /// Reads the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (scope, range) = text.trim().split_once('@')?;
        let (scope, only) = match scope.split_once(':') {
            None => (scope, Only::Shown),
            Some((scope, "deleted")) => (scope, Only::Deletions),
            Some((scope, only)) => {
                (scope, Only::Release(String::from_utf8(decoded(only.strip_prefix("helm.")?)?).ok()?))
            }
        };
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last): (i64, i64) = (first.parse().ok()?, last.parse().ok()?);
        let id =
            Self { scope: encoded(&decoded(scope)?), only, first: first.unsigned_abs(), last: last.unsigned_abs() };
        // The first write has revision 2.
        (!scope.is_empty() && 1 < first && first <= last).then_some(id)
    }

    /// The prefix of its keys, if the scope is a folder.
    pub fn folder(&self) -> Option<Vec<u8>> {
        decoded(&self.scope).filter(|scope| scope.ends_with(b"/"))
    }

    /// The namespace, if the scope is one.
    pub fn namespace(&self) -> Option<&str> {
        self.scope.rsplit('/').next().filter(|name| !name.is_empty() && !name.starts_with('_') && !name.contains('%'))
    }

    /// Whether the change has this write. The dependents of a deleted object are not considered.
    pub fn contains(&self, write: &Write) -> bool {
        (self.first..=self.last).contains(&write.revision) && self.selects(write)
    }

    pub(super) fn selects(&self, write: &Write) -> bool {
        let is_in_scope = || self.scope == ALL || self.scope == scope_of(write);
        let root = |scope: &str| scope.rsplit_once('/').map(|(root, _)| root.to_owned());
        write.is_shown()
            && match &self.only {
                Only::Shown => is_in_scope(),
                Only::Deletions => write.action == Action::Delete && is_in_scope(),
                Only::Release(release) => {
                    self.namespace().is_some_and(|namespace| write.is_of_release(namespace, release))
                        && root(&self.scope) == root(&scope_of(write))
                }
            }
    }

    /// Takes the writes of the range, oldest first. Returns those of the change by the revisions that have their keys'
    /// states before and after it. Those are the ends of the range, unless somebody else wrote the key within it.
    pub fn spans<'a>(&self, writes: &'a [Write]) -> BTreeMap<(u64, u64), Vec<&'a Write>> {
        let (own, others): (Vec<&Write>, Vec<&Write>) =
            writes.iter().filter(|write| write.is_shown()).partition(|write| self.contains(write));
        let mut ends = HashMap::<&[u8], (&Write, u64, bool)>::new();
        for write in &own {
            // The write of a plain key is hidden if it has a lease.
            let is_shared = write.object.is_none() && write.previous_revision >= self.first;
            ends.entry(&write.key).or_insert((write, 0, is_shared)).1 = write.revision;
        }
        for write in others {
            ends.entry(&write.key).and_modify(|(_, _, is_shared)| *is_shared = true);
        }
        let mut spans = BTreeMap::<_, Vec<_>>::new();
        for write in own {
            let (first, last, is_shared) = ends[write.key.as_slice()];
            let revisions = if is_shared { (first.revision - 1, last) } else { (self.first - 1, self.last) };
            spans.entry(revisions).or_default().push(write);
        }
        spans
    }
}

impl fmt::Display for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.scope)?;
        match &self.only {
            Only::Shown => {}
            Only::Deletions => f.write_str(":deleted")?,
            Only::Release(release) => write!(f, ":helm.{}", encoded(release.as_bytes()))?,
        }
        write!(f, "@{}", self.first)?;
        if self.last > self.first { write!(f, "-{}", self.last) } else { Ok(()) }
    }
}
