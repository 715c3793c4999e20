//! Reads the keys that an import is about, and plans its changes.

use anyhow::{Context, Result, ensure};
use cetcd_kube_storage::value::StoredValue;
use etcd_client::{Txn, TxnOp, TxnOpResponse};

use super::{
    super::{
        is_too_large, prefix_range,
        source::{HostedReader, MAX_RANGES, Page, Pair, Range},
        spool::{Spool, SpooledKey},
    },
    Import,
    preview::{Preview, Verdict},
};
use crate::{key_text::escape_key, output::Ui, progress::Progress};

/// The keys of the source that are in memory at once.
const WINDOW_KEYS: usize = 2000;

/// The current state of the first keys of a list. `None` stands for a key that does not exist.
type Current = Vec<Option<Pair>>;

impl HostedReader<'_> {
    /// Compares the source's keys with the cluster, and records the planned writes in `spool`.
    pub(super) fn compare(&mut self, ui: &Ui, spool: &Spool, import: &Import) -> Result<Preview> {
        let mut preview = Preview::default();
        let mut progress = Progress::new(ui);
        let mut compared = 0;

        let mut window = spool.keys(&[], WINDOW_KEYS)?;
        while let Some(last) = window.last() {
            self.visit_current(&window, |stored, current| {
                import.check_prunable(current)?;
                let verdict = Verdict::decide(stored, current, import.drop_leases);
                preview.add(stored, current, verdict, import);
                if verdict.is_write() {
                    spool.plan_write(&stored.key, current.map_or(0, |pair| pair.mod_revision).cast_signed())?;
                }
                Ok(())
            })?;

            compared += window.len();
            if compared < spool.count() {
                progress.show_with("Comparing keys", &format!(": {compared} of {}", spool.count()));
            }
            window = spool.keys(&last.key, WINDOW_KEYS)?;
        }
        Ok(preview)
    }

    /// Adds the keys below `prefix` that the source lacks, and records the planned deletions in `spool`.
    pub(super) fn add_surplus(
        &mut self,
        preview: &mut Preview,
        spool: &Spool,
        prefix: &[u8],
        import: &Import,
    ) -> Result<()> {
        let (mut from, end) = prefix_range(prefix);
        loop {
            let page = self.read_latest((&from, &end), usize::MAX, false)?;
            let mut surplus = Vec::new();
            for pair in &page.pairs {
                if !spool.has(&pair.key)? {
                    let key = pair.key.clone();
                    surplus.push(SpooledKey { key, value: Vec::new(), had_lease: false, mod_revision: 0 });
                }
            }

            // A listing has no values, and etcd 3.7 leaves the leases out of it.
            self.visit_current(&surplus, |stored, current| {
                import.check_prunable(current)?;
                let Some(pair) = current else { return Ok(()) };
                let verdict = Verdict::decide_surplus(pair, prefix, import.prune);
                preview.add(stored, current, verdict, import);
                if verdict == Verdict::Delete {
                    spool.plan_deletion(&pair.key, pair.mod_revision.cast_signed())?;
                }
                Ok(())
            })?;

            let Some(last) = page.pairs.last().filter(|_| page.more) else { return Ok(()) };
            from = [&last.key[..], &[0]].concat();
        }
    }

    /// Each change is conditional on its own key, so the pages need no common revision that a compaction could remove.
    fn read_latest(&mut self, range: Range<'_>, limit: usize, with_values: bool) -> Result<Page> {
        let page = self.read_page(range, limit, with_values);
        self.revision = None;
        page
    }

    /// Calls `visit` with the current state of each of `keys`, which are in order.
    ///
    /// One range is much cheaper than its single keys, unless most of the keys in it are other ones.
    fn visit_current(
        &mut self,
        mut keys: &[SpooledKey],
        mut visit: impl FnMut(&SpooledKey, Option<&Pair>) -> Result<()>,
    ) -> Result<()> {
        let mut is_sparse = false;
        let mut single_keys = MAX_RANGES;
        while let Some((first, last)) = keys.first().zip(keys.last()) {
            let current = if is_sparse {
                let current = self.read_single_keys(&keys[..single_keys.min(keys.len())])?;
                // A few large values must not slow down the rest.
                single_keys = MAX_RANGES.min(current.len() + 1);
                current
            } else {
                let end = [&last.key[..], &[0]].concat();
                let page = self.read_latest((&first.key, &end), 2 * keys.len(), true)?;
                let read = page.pairs.len();
                let current = match_page(keys, page);
                is_sparse = current.len() < MAX_RANGES && 2 * current.len() <= read;
                current
            };

            for (stored, pair) in keys.iter().zip(&current) {
                visit(stored, pair.as_ref())?;
            }
            keys = &keys[current.len()..];
        }
        Ok(())
    }

    /// Reads as many of the first keys as fit into one response, and at least one.
    fn read_single_keys(&mut self, mut keys: &[SpooledKey]) -> Result<Current> {
        let ranges: Vec<Range<'_>> = keys.iter().map(|stored| (&stored.key[..], &[][..])).collect();
        if let Some(page) = self.read_through_api(&ranges, keys.len(), true)? {
            return Ok(match_page(keys, page));
        }

        let session = self.session().context("there is no connection to etcd")?;
        let responses = loop {
            let reads: Vec<_> = keys.iter().map(|stored| TxnOp::get(&*stored.key, None)).collect();
            match session.transact(Txn::new().and_then(reads), keys.len()) {
                Err(error) if is_too_large(&error) && keys.len() > 1 => keys = &keys[..keys.len() / 2],
                reply => break reply?.op_responses(),
            }
        };
        ensure!(responses.len() == keys.len(), "etcd did not return every key that was requested");

        let pair = |response: &TxnOpResponse| match response {
            TxnOpResponse::Get(found) => found.kvs().first().map(Pair::from),
            _ => None,
        };
        Ok(responses.iter().map(pair).collect())
    }
}

/// The state of those of `keys` that the page reaches.
fn match_page(keys: &[SpooledKey], page: Page) -> Current {
    let mut found = page.pairs.into_iter().peekable();
    let mut current = Vec::new();
    for stored in keys {
        while found.next_if(|pair| pair.key < stored.key).is_some() {}
        if page.more && found.peek().is_none() {
            break;
        }
        current.push(found.next_if(|pair| pair.key == stored.key));
    }
    current
}

impl Import {
    /// Deleting an object behind the API server's back skips its finalizers, and can take a volume with it.
    fn check_prunable(&self, current: Option<&Pair>) -> Result<()> {
        let Some(pair) = current.filter(|_| self.prune) else { return Ok(()) };
        ensure!(
            !is_from_api_server(&pair.value),
            "nothing was changed: --prune does not work on the keys of Kubernetes, such as {}. Use kubectl, or `cetcd undo`",
            escape_key(&pair.key)
        );
        Ok(())
    }
}

/// An application's own JSON may start with `kind` too, but only an API server adds a UID.
fn is_from_api_server(value: &[u8]) -> bool {
    match StoredValue::detect(value) {
        Some(StoredValue::Json(_)) => {
            let text = String::from_utf8_lossy(value);
            text.contains(r#""apiVersion":"#) && text.contains(r#""uid":"#)
        }
        stored => stored.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_behind_a_cut_page_is_unknown_and_not_absent() {
        let keys = ["a", "c", "e", "g"].map(|key| SpooledKey {
            key: key.into(),
            value: Vec::new(),
            had_lease: false,
            mod_revision: 0,
        });
        let existing = |more: bool| {
            let pair = |key: &str| Pair {
                key: key.into(),
                value: Vec::new(),
                create_revision: 2,
                mod_revision: 2,
                version: 1,
                lease: None,
            };
            let page = Page { pairs: ["b", "c", "d"].map(pair).into(), more, revision: 2 };
            match_page(&keys, page).iter().map(Option::is_some).collect::<Vec<_>>()
        };
        assert_eq!(existing(true), [false, true]);
        assert_eq!(existing(false), [false, true, false, false]);
    }

    #[test]
    fn only_stored_objects_belong_to_kubernetes() {
        assert!(is_from_api_server(b"k8s\0\n") && is_from_api_server(b"k8s:enc:aescbc:v1:key:x"));
        assert!(is_from_api_server(br#"{"apiVersion":"example.com/v1","metadata":{"uid":"1"}}"#));
        assert!(!is_from_api_server(br#"{"kind":"redis"}"#) && !is_from_api_server(b"fast"));
    }
}
