//! Formats and parses the ID of a change, which consists of a scope, a filter and a range of revisions.

use std::fmt;

use cetcd_kube_storage::layout::{DEFAULT_ROOT, OPENSHIFT_ROOTS};

use super::{Action, Write};

/// Special scopes. They are unambiguous because no namespace has an underscore, and every folder ends with a slash.
pub(super) const ALL_SCOPE: &str = "_all";
const CLUSTER_SCOPE: &str = "_cluster";
const TOP_LEVEL_SCOPE: &str = "_top";
/// A key in a folder with a longer name counts as having no folder.
const MAX_FOLDER_BYTES: usize = 100;
/// The maximum length of an ID that the API accepts.
pub(super) const MAX_ID_LENGTH: usize = 512;
/// The last revision of an import whose end is not known, and the word for it in an ID.
const OPEN_END: u64 = i64::MAX.unsigned_abs();
const OPEN_END_WORD: &str = "end";

/// The filter of an ID: which revisions in its scope and range it selects. The first three variants are the *short
/// forms*.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeFilter {
    /// Revisions with any operation.
    Shown,
    /// The deletions.
    Deletions,
    /// The revisions of this Helm release, including those outside its namespace.
    Release(String),
    /// Revisions with this operation in a namespace, or directly in a folder.
    Each(Action),
    /// The revisions that are recorded for the import with this number. See [`Write::import`].
    Import(u64),
    /// The revisions of several changes. A folder includes its subfolders.
    Burst {
        /// Their operations.
        actions: Vec<Action>,
        /// The excluded revisions, in order. A later revision with the same operations on the same keys is excluded
        /// too.
        except: Vec<u64>,
    },
}

/// The ID of a change, such as `shop@612-630`, `shop:deleted@612-630`, `/config/@7` or
/// `/app/:burst.updates@100-420:except.103+14`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeId {
    /// A namespace, a folder, `_cluster`, `_top` or `_all`. It needs no quotes in a shell.
    pub scope: String,
    /// The filter that selects writes within the scope and range.
    pub only: ChangeFilter,
    /// The first revision.
    pub first: u64,
    /// The last revision.
    pub last: u64,
}

fn needs_no_escape(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'.' | b'_' | b'-')
}

fn percent_encode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        // An ID that starts with a hyphen would be taken for a flag.
        if needs_no_escape(byte) && (byte != b'-' || !text.is_empty()) {
            text.push(char::from(byte));
        } else {
            text.push('%');
            text.extend([byte >> 4, byte & 15].into_iter().filter_map(|digit| char::from_digit(digit.into(), 16)));
        }
    }
    text
}

fn percent_decode(text: &str) -> Option<Vec<u8>> {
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
        let root: &[u8] = if name.root == DEFAULT_ROOT || name.root == OPENSHIFT_ROOTS[0] { b"" } else { &name.root };
        let home = if name.effective_namespace().is_empty() { CLUSTER_SCOPE } else { name.effective_namespace() };
        return percent_encode(&[root, home.as_bytes()].concat());
    }
    top_folder(&write.key)
}

/// The scope under which a short-form ID selects this write.
pub(super) fn short_form_scope(write: &Write) -> String {
    if write.has_unknown_form { top_folder(&write.key) } else { scope_of(write) }
}

fn top_folder(key: &[u8]) -> String {
    let end = key.iter().take(MAX_FOLDER_BYTES).skip(1).position(|byte| *byte == b'/');
    end.map_or_else(|| TOP_LEVEL_SCOPE.to_owned(), |end| percent_encode(&key[..end + 2]))
}

/// A key up to its last slash.
pub fn parent_folder(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}

/// The deepest folder that has all keys.
pub fn common_folder<'a>(keys: impl IntoIterator<Item = &'a [u8]>) -> &'a [u8] {
    let shared = |one: &'a [u8], other: &'a [u8]| &one[..one.iter().zip(other).take_while(|(a, b)| a == b).count()];
    parent_folder(keys.into_iter().reduce(shared).unwrap_or_default())
}

/// The scope for [`ChangeFilter::Each`]: a namespace or a parent folder. `None` if it is too long for an ID.
pub(super) fn namespace_or_parent_scope(write: &Write) -> Option<String> {
    let parent = parent_folder(&write.key);
    if write.object.is_some() || parent.is_empty() {
        return Some(scope_of(write));
    }
    (parent.len() <= MAX_FOLDER_BYTES).then(|| percent_encode(parent))
}

/// A scope for [`ChangeFilter::Burst`] that includes this folder.
pub(super) fn folder_scope(folder: &[u8]) -> String {
    match parent_folder(&folder[..folder.len().min(MAX_FOLDER_BYTES)]) {
        [] => ALL_SCOPE.to_owned(),
        folder => percent_encode(folder),
    }
}

fn action_keyword(action: Action) -> &'static str {
    match action {
        Action::Create => "creates",
        Action::Update => "updates",
        Action::Delete | Action::Finish => "deletes",
    }
}

impl ChangeFilter {
    fn parse(text: &str) -> Option<Self> {
        let action = |text: &str| Action::SHOWN.into_iter().find(|action| action_keyword(*action) == text);
        Some(match text.split_once('.') {
            None if text == "deleted" => Self::Deletions,
            None => Self::Each(action(text)?),
            Some(("helm", release)) => Self::Release(String::from_utf8(percent_decode(release)?).ok()?),
            Some(("import", number)) => Self::Import(number.parse().ok()?),
            Some(("burst", words)) => {
                Self::Burst { actions: words.split('.').map(action).collect::<Option<_>>()?, except: Vec::new() }
            }
            Some(_) => return None,
        })
    }
}

impl ChangeId {
    /// Reads the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (scope, rest) = text.trim().split_once('@')?;
        let (scope, mut only) = match scope.split_once(':') {
            None => (scope, ChangeFilter::Shown),
            Some((scope, only)) => (scope, ChangeFilter::parse(only)?),
        };

        let (range, steps) = rest.split_once(":except.").map_or((rest, None), |(range, steps)| (range, Some(steps)));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let revision = |text: &str| u64::try_from(text.parse::<i64>().ok()?).ok();
        let first = revision(first)?;
        let is_open = last == OPEN_END_WORD && matches!(only, ChangeFilter::Import(_));
        let last = if is_open { OPEN_END } else { revision(last)? };

        for step in steps.into_iter().flat_map(|steps| steps.split('+')) {
            let ChangeFilter::Burst { except, .. } = &mut only else { return None };
            let next = revision(step)?.checked_add(except.last().copied().unwrap_or(0));
            // Reject an exception before the range. Its keys would not be read, so their later writes could not be
            // excluded.
            except.push(next.filter(|next| *next >= first)?);
        }

        // The first write has revision 2.
        let is_valid = !scope.is_empty() && 1 < first && first <= last;
        is_valid.then_some(Self { scope: percent_encode(&percent_decode(scope)?), only, first, last })
    }

    /// The ID of every write from the revision `first` to the revision `last`.
    pub fn for_revisions(first: u64, last: u64) -> Self {
        Self { scope: ALL_SCOPE.to_owned(), only: ChangeFilter::Shown, first, last }
    }

    /// The ID of the writes of one revision in the top-level folder of `key`.
    pub fn for_folder_of(key: &[u8], revision: u64) -> Self {
        Self { scope: top_folder(key), ..Self::for_revisions(revision, revision) }
    }

    /// The ID of an import's writes from the revision `first` to the revision `last`.
    pub fn for_import(number: u64, first: u64, last: u64) -> Self {
        Self { scope: ALL_SCOPE.to_owned(), only: ChangeFilter::Import(number), first, last }
    }

    /// The ID of all writes of an import from the revision `first` on, such as `_all:import.7@5-end`.
    pub fn for_open_import(number: u64, first: u64) -> Self {
        Self::for_import(number, first, OPEN_END)
    }

    /// The number of the import that it names.
    pub fn import_number(&self) -> Option<u64> {
        if let ChangeFilter::Import(number) = self.only { Some(number) } else { None }
    }

    /// Whether it names an import without its last revision.
    pub fn is_open(&self) -> bool {
        self.last == OPEN_END && self.import_number().is_some()
    }

    /// The revisions that a burst's ID excludes. Empty for other IDs.
    pub fn exceptions(&self) -> &[u64] {
        if let ChangeFilter::Burst { except, .. } = &self.only { except } else { &[] }
    }

    /// The prefix of its keys, if the scope is a folder.
    pub fn folder(&self) -> Option<Vec<u8>> {
        percent_decode(&self.scope).filter(|scope| scope.ends_with(b"/"))
    }

    /// The namespace, if the scope is one.
    pub fn namespace(&self) -> Option<&str> {
        self.scope.rsplit('/').next().filter(|name| !name.is_empty() && !name.starts_with('_') && !name.contains('%'))
    }
}

impl fmt::Display for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.scope)?;
        match &self.only {
            ChangeFilter::Shown => {}
            ChangeFilter::Deletions => f.write_str(":deleted")?,
            ChangeFilter::Release(release) => write!(f, ":helm.{}", percent_encode(release.as_bytes()))?,
            ChangeFilter::Import(number) => write!(f, ":import.{number}")?,
            ChangeFilter::Each(action) => write!(f, ":{}", action_keyword(*action))?,
            ChangeFilter::Burst { actions, .. } => {
                f.write_str(":burst")?;
                actions.iter().try_for_each(|action| write!(f, ".{}", action_keyword(*action)))?;
            }
        }

        write!(f, "@{}", self.first)?;
        if self.is_open() {
            write!(f, "-{OPEN_END_WORD}")?;
        } else if self.last > self.first {
            write!(f, "-{}", self.last)?;
        }
        if let Some(first) = self.exceptions().first() {
            write!(f, ":except.{first}")?;
        }
        self.exceptions().windows(2).try_for_each(|pair| write!(f, "+{}", pair[1] - pair[0]))
    }
}
