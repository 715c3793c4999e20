//! Names some keys from each folder that a prefix covers. `/app` also covers `/app-old/`, which a count does not show.

use anyhow::Result;

use super::{direct::Purpose, prefix_range, source::HostedReader};
use crate::{client::Client, key_text::escape_key, output::inform};

const KEYS_PER_FOLDER: usize = 3;
const MAX_FOLDERS: usize = 20;
const PAGE_KEYS: usize = 1000;
/// Bounds the requests for very many keys that are in no folder below the prefix.
const MAX_PAGES: usize = 2 * MAX_FOLDERS;

/// The first keys of a folder.
struct Sample {
    /// Empty for the keys that have no `/` after the prefix.
    folder: Vec<u8>,
    keys: Vec<Vec<u8>>,
    has_more: bool,
}

/// Prints nothing if the user may not list the keys, because a deletion does not need that permission.
pub fn print(client: &Client, purpose: Purpose<'_>) {
    let ui = client.ui();
    let Ok((samples, is_complete)) = read(client, purpose) else { return };
    inform!(ui, "The prefix covers:");
    for Sample { keys, has_more, .. } in samples {
        let names: Vec<String> = keys.iter().map(|key| escape_key(key)).collect();
        inform!(ui, "  {}{}", names.join(", "), if has_more { " and more" } else { "" });
    }
    if !is_complete {
        inform!(ui, "  Further folders may follow. `cetcd kv ls` lists them.");
    }
}

/// Also returns whether every folder has a sample.
fn read(client: &Client, purpose: Purpose<'_>) -> Result<(Vec<Sample>, bool)> {
    let mut source = HostedReader::open(client, purpose, None)?;
    let mut samples = Vec::new();
    let (mut from, end) = prefix_range(purpose.key);
    for _ in 0..MAX_PAGES {
        let page = source.read_page((&from, &end), PAGE_KEYS, false)?;
        if !page.pairs.iter().all(|pair| add(&mut samples, purpose.key, &pair.key)) {
            break;
        }

        let Some(last) = page.pairs.last().filter(|_| page.more) else { return Ok((samples, true)) };
        let folder = folder_of(purpose.key, &last.key);
        let has_enough = samples.iter().any(|sample| sample.folder == folder && sample.has_more);
        from = if has_enough && !folder.is_empty() { prefix_range(folder).1 } else { [&last.key[..], &[0]].concat() };
        if from == end {
            return Ok((samples, true));
        }
    }
    Ok((samples, false))
}

/// The key up to its first `/` after the prefix.
fn folder_of<'a>(prefix: &[u8], key: &'a [u8]) -> &'a [u8] {
    // The `/` that starts a key ends no folder.
    let start = prefix.len().max(1);
    let slash = key.iter().skip(start).position(|byte| *byte == b'/');
    &key[..slash.map_or(0, |slash| start + slash + 1)]
}

/// Returns false if the key is in one folder too many.
fn add(samples: &mut Vec<Sample>, prefix: &[u8], key: &[u8]) -> bool {
    let folder = folder_of(prefix, key);
    let has_room = samples.len() < MAX_FOLDERS;
    match samples.iter().position(|sample| sample.folder == folder) {
        Some(place) if samples[place].keys.len() < KEYS_PER_FOLDER => samples[place].keys.push(key.to_vec()),
        Some(place) => samples[place].has_more = true,
        None if has_room => samples.push(Sample { folder: folder.to_vec(), keys: vec![key.to_vec()], has_more: false }),
        None => return false,
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_folder_does_not_hide_its_neighbours() {
        let mut samples = Vec::new();
        for key in ["/app", "/app-old/a", "/app/a", "/app/b", "/app/c", "/app/d/e", "/apple"] {
            assert!(add(&mut samples, b"/app", key.as_bytes()));
        }
        let found: Vec<_> = samples.iter().map(|one| (one.folder.len(), one.keys.len(), one.has_more)).collect();
        assert_eq!(found, [(0, 2, false), ("/app-old/".len(), 1, false), ("/app/".len(), 3, true)]);
    }
}
