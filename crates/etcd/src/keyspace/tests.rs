//! Tests for the analysis of the keys in a snapshot.

#![allow(clippy::unwrap_used)]

use std::io::{Read, Seek, Write};

use super::{names::escape, *};
use crate::testing::Database;

/// Written by `testdata/write.sh`.
const REAL: [&[u8]; 2] = [include_bytes!("testdata/etcd-3.3.db.gz"), include_bytes!("testdata/etcd-3.7.db.gz")];

fn file(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    file.rewind().unwrap();
    file
}

fn unpacked(bytes: &[u8]) -> File {
    open(file(bytes), &std::env::temp_dir(), &|_| Ok(())).unwrap()
}

fn analysis(file: &File, options: &Options) -> Analysis {
    analyze(file, options, &ScanControl::default()).unwrap()
}

fn report(file: &File) -> Report {
    Report::new(&analysis(file, &Options::default()), None, MAX_ROWS)
}

fn table(report: &Report, kind: Kind) -> &Table {
    report.tables.iter().find(|table| table.kind == kind).unwrap()
}

fn rows(report: &Report, kind: Kind) -> Vec<(&str, u64)> {
    table(report, kind).rows.iter().map(|row| (row.name.as_str(), row.usage.total_bytes())).collect()
}

/// A database with these puts, in this order.
fn puts<K: AsRef<[u8]>, V: AsRef<[u8]>>(puts: impl IntoIterator<Item = (K, V)>) -> File {
    let field = |tag: u8, bytes: &[u8]| {
        let length = [0, 7, 14].map(|shift| u8::try_from(bytes.len() >> shift & 0x7f).unwrap());
        [&[tag, length[0] | 0x80, length[1] | 0x80, length[2]], bytes].concat()
    };
    let mut versions = HashMap::new();
    let message = |(key, value): (K, V)| {
        let version = versions.entry(key.as_ref().to_vec()).or_insert(0_u8);
        *version += 1;
        [field(0x0a, key.as_ref()), vec![0x20, *version], field(0x2a, value.as_ref())].concat()
    };
    let keys = (2..).zip(puts.into_iter().map(message)).collect();
    file(&Database { keys, compacted: 1, ..Database::default() }.snapshot())
}

#[test]
fn snapshots_of_real_etcd_are_counted_exactly() {
    for bytes in REAL {
        let report = report(&unpacked(bytes));
        let summary = report.summary;
        assert_eq!((summary.revision, summary.compact_revision, summary.leases), (13, 5, 2));
        assert_eq!(summary.usage, Usage { keys: 4, bytes: 50_083, old_revisions: 5, old_bytes: 203, leased_keys: 1 });
        // The member's status had these sizes. It also counts pages that its last transactions had not yet released.
        assert_eq!(summary.database_bytes, 2_031_616);
        assert!((summary.database_bytes - summary.free_bytes).abs_diff(81_920) <= 8192, "{summary:?}");
        assert_eq!(rows(&report, Kind::Prefixes), [("/app/users/", 50_086), ("/app/jobs/", 195), ("", 5)]);
        assert_eq!(rows(&report, Kind::LargestKeys)[..2], [("/app/users/b", 50_012), ("/app/users/a", 42)]);
        assert_eq!(
            rows(&report, Kind::History),
            [("/app/jobs/deleted", 134), ("/app/jobs/again", 37), ("/app/users/a", 32)]
        );
        let lease = &table(&report, Kind::Leases).rows[0];
        assert_eq!((lease.granted_seconds, lease.usage.keys, lease.name.len()), (Some(600), 1, 16));
        assert_eq!(report.tables.len(), 4);
    }
}

#[test]
fn prefix_limits_the_counts_and_rest_completes_the_rows() {
    let options = Options { prefix: b"/app/".to_vec(), depth: 1, ..Options::default() };
    let report = Report::new(&analysis(&unpacked(REAL[1]), &options), None, 1);
    assert_eq!(report.summary.usage.keys, 3);
    assert_eq!(rows(&report, Kind::Prefixes), [("/app/users/", 50_086)]);
    assert_eq!(table(&report, Kind::Prefixes).rest.total_bytes(), 195);
}

#[test]
fn damaged_files_fail_without_a_panic() {
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(REAL[1]).read_to_end(&mut plain).unwrap();
    let (options, control) = (Options::default(), ScanControl::default());
    assert!(matches!(analyze(&file(&plain[..20_000]), &options, &control), Err(Error::Truncated)));
    let (damaged, mut failures) = (file(&plain), 0);
    let pages = (0..plain.len() / 4096).filter(|page| plain[page * 4096..][..8] == (*page as u64).to_le_bytes());
    for at in pages.flat_map(|page| page * 4096..page * 4096 + 64) {
        let set = |byte: u8| std::os::unix::fs::FileExt::write_all_at(&damaged, &[byte], at as u64).unwrap();
        set(!plain[at]);
        failures += usize::from(analyze(&damaged, &options, &control).is_err());
        set(plain[at]);
    }
    assert!(failures > 64, "{failures}");
}

#[test]
fn cancel_and_lack_of_room_stop_the_analysis() {
    let control = ScanControl::default();
    control.cancel();
    assert!(analyze(&unpacked(REAL[0]), &Options::default(), &control).is_err());
    let refused = open(file(REAL[0]), &std::env::temp_dir(), &|_| Err(ErrorKind::StorageFull.into()));
    assert!(matches!(refused, Err(Error::Output(_))));
}

#[test]
fn too_many_rewritten_keys_take_more_passes_with_the_same_result() {
    let file = puts((0..3000).map(|n| (format!("g{}/k{}", n % 1000 % 7, n % 1000), "v".repeat(n % 1000))));
    let partitioned = analyze_with_fingerprint_limit(&file, &Options::default(), &ScanControl::default(), 50).unwrap();
    let partitioned = Report::new(&partitioned, None, 20);
    assert_eq!((partitioned.summary.usage.keys, partitioned.summary.usage.old_revisions), (1000, 2000));
    assert_eq!(partitioned, Report::new(&analysis(&file, &Options::default()), None, 20));
}

#[test]
fn too_many_groups_keep_the_large_one_and_are_marked() {
    let key = |n: usize| if n.is_multiple_of(100) { format!("large/{n}") } else { format!("{n:0400}/k") };
    let analysis = analysis(&puts((0..30_000).map(|n| (key(n), "v"))), &Options::default());
    assert!(analysis.counts.prefixes.groups.len() < 13_000);
    let report = Report::new(&analysis, None, 5);
    let prefixes = table(&report, Kind::Prefixes);
    let exact: usize = (0..30_000).step_by(100).map(|n| key(n).len() + 1).sum();
    let (name, bytes) = rows(&report, Kind::Prefixes)[0];
    assert!(prefixes.max_error_bytes > 0 && name == "large/", "{prefixes:?}");
    assert!((bytes..=bytes + prefixes.max_error_bytes).contains(&(exact as u64)));
    assert_eq!((report.summary.usage.keys, table(&report, Kind::LargestKeys).max_error_bytes), (30_000, 0));
}

#[test]
fn kubernetes_keys_are_grouped_by_resource_and_namespace() {
    for (key, resource, namespace) in [
        ("/registry/pods/shop/web", "pods", "shop"),
        ("/registry/minions/node-1", "nodes", ""),
        ("/registry/services/specs/shop/web", "services", "shop"),
        ("/registry/services/endpoints/shop/web", "endpoints", "shop"),
        ("/registry/clusterroles/system:node", "clusterroles", ""),
        ("/registry/namespaces/kube-system", "namespaces", ""),
        ("/registry/cert-manager.io/certificates/shop/web", "certificates.cert-manager.io", "shop"),
        ("/registry/cert-manager.io/clusterissuers/main", "clusterissuers.cert-manager.io", ""),
        ("/registry/example.com/namespaces/kube-system", "namespaces.example.com", ""),
        ("/registry/configmaps/namespaces/kube-system", "configmaps", "namespaces"),
        ("/kubernetes.io/secrets/shop/token", "secrets", "shop"),
        ("/openshift.io/routes/shop/web", "routes", "shop"),
        ("/openshift.io/oauth/accesstokens/abc", "oauthaccesstokens", ""),
        ("/tenants/blue/pods/shop/web", "pods", "shop"),
    ] {
        let large = format!("k8s\0{}", "v".repeat(100));
        let report = report(&puts([("/tenants/blue/namespaces/kube-system", "k8s\0"), (key, &large)]));
        let row = &table(&report, Kind::NamespacedResources).rows[0];
        assert_eq!((row.name.as_str(), row.namespace.as_deref()), (resource, Some(namespace)), "{key}");
        assert!(key.starts_with(row.prefix.as_deref().unwrap()));
        assert_eq!((rows(&report, Kind::Resources)[0].0, rows(&report, Kind::Namespaces)[0].0), (resource, namespace));
    }
    assert_eq!(report(&puts([("/registry/images/a", "not an object")])).tables[0].kind, Kind::Prefixes);
}

#[test]
fn comparison_orders_by_change_and_includes_removed_groups() {
    let of =
        |all: [(&str, usize); 2]| analysis(&puts(all.map(|(key, size)| (key, "v".repeat(size)))), &Options::default());
    let (then, now) = (of([("same/a", 900), ("gone/a", 94)]), of([("same/a", 900), ("new/a", 5)]));
    let report = Report::new(&now, Some(&then), 10);
    let growth = |row: &Row| (row.name.clone(), row.growth.unwrap().bytes, row.growth.unwrap().keys);
    let found: Vec<_> = table(&report, Kind::Prefixes).rows.iter().map(growth).collect();
    assert_eq!(found, [("gone/".into(), -100, -1), ("new/".into(), 10, 1), ("same/".into(), 0, 0)]);
}

#[test]
fn names_are_printed_safely_and_can_be_read_back() {
    for (name, printed) in [
        (&b"\x1b[2J\n\xff\0"[..], r"\x1b[2J\x0a\xff\x00"),
        ("订单 \u{202e}\u{200b}".as_bytes(), r"订单\x20\xe2\x80\xae\xe2\x80\x8b"),
        (br#"\x41"'"#, r#"\\x41"'"#),
    ] {
        assert_eq!((escape(name).as_str(), unescape(printed).unwrap().as_slice()), (printed, name));
    }
    assert_eq!([r"\", r"\x4", r"\xzz", r"\n"].map(unescape), [None, None, None, None]);
}

#[test]
fn long_and_deep_keys_give_short_distinct_rows() {
    let report = report(&puts(["a", "b"].map(|end| (format!("{}{end}", "/".repeat(100_000)), "v"))));
    let cut = format!("{}…", "/".repeat(512));
    assert_eq!(rows(&report, Kind::LargestKeys), [(cut.as_str(), 100_002); 2]);
    assert_eq!(rows(&report, Kind::Prefixes), [("/".repeat(512).as_str(), 200_004)]);
}

#[test]
fn diff_compares_newest_values_in_any_partitions_and_pages() {
    let first = puts([("same", "1"), ("back", "1"), ("edit", "1"), ("gone", ""), ("also gone", "1")]);
    let second = puts([("same", "1"), ("back", "2"), ("back", "1"), ("edit", "1"), ("edit", "2"), ("new", "")]);
    let expected = [
        (r"also\x20gone", Change::Removed),
        ("edit", Change::Changed),
        ("gone", Change::Removed),
        ("new", Change::Added),
    ];
    for (max_keys, max_bytes, with_values) in [(100, 1000, false), (3, 0, false), (3, 202, false), (3, 500, true)] {
        let (mut page, mut listed) = (DiffPage { max_bytes, with_values, ..DiffPage::default() }, Vec::new());
        loop {
            let found = diff::diff_with_key_limit([&first, &second], &page, &ScanControl::default(), max_keys).unwrap();
            assert_eq!(found.count(Change::Removed), 2);
            listed.extend(found.keys());
            let Some(next) = found.next_page_cursor() else { break };
            page.after = next.to_vec();
        }
        assert_eq!(listed, expected.map(|(key, change)| (key.to_owned(), change)));
    }
}

#[test]
fn diff_returns_the_newest_values_of_its_keys() {
    let (first, second) = (puts([("a", "1"), ("b", "1")]), puts([("b", "2"), ("b", "3")]));
    let page = DiffPage { max_bytes: 1000, with_values: true, ..DiffPage::default() };
    let found = diff([&first, &second], &page, &ScanControl::default()).unwrap();
    let values: Vec<_> = found.values().map(|pair| pair.map(|value| value.map(|value| value.bytes[0]))).collect();
    assert_eq!(values, [[Some(b'1'), None], [Some(b'1'), Some(b'3')]]);
}

#[test]
fn one_comparison_serves_all_pages_that_it_covers() {
    let (first, second) = (puts([("same", "1")]), puts((0..100).map(|number| (format!("k{number:02}"), "v"))));
    for (max_bytes, expected) in [(1 << 20, 1), (10_000, 3)] {
        let compare = |after: &[u8]| {
            let page = DiffPage { after: after.to_vec(), max_bytes, with_values: true, ..DiffPage::default() };
            diff([&first, &second], &page, &ScanControl::default()).unwrap()
        };
        let (mut kept, mut comparisons) = (compare(b""), 1);
        let (mut after, mut listed) = (Vec::new(), Vec::new());
        loop {
            if !kept.covers(&after) {
                (kept, comparisons) = (compare(&after), comparisons + 1);
            }
            let page = kept.page(&after, 7);
            assert_eq!((page.count(Change::Added), page.count(Change::Removed)), (100, 1));
            assert!(page.values().all(|[before, now]| before.is_some() != now.is_some()));
            listed.extend(page.keys().map(|(key, _)| key));
            let Some(next) = page.next_page_cursor() else { break };
            after = next.to_vec();
        }
        let keys: Vec<_> = (0..100).map(|number| format!("k{number:02}")).chain(["same".to_owned()]).collect();
        assert_eq!((listed, comparisons), (keys, expected));
    }
}

#[test]
fn all_readers_accept_one_damaged_meta_page_but_not_two() {
    let mut whole = Vec::new();
    flate2::read::GzDecoder::new(REAL[1]).read_to_end(&mut whole).unwrap();
    whole.truncate(whole.len() / 4096 * 4096);
    let revision = crate::pages::revision(&file(&whole)).unwrap();
    for (damaged, expected) in [(0..4096, Some(revision)), (4096..8192, Some(revision)), (0..8192, None)] {
        let mut bytes = whole.clone();
        bytes[damaged].fill(0xff);
        let mut stream = crate::bolt::Reader::new(i64::MAX);
        stream.update(&bytes);
        let analyzed = open(file(&bytes), &std::env::temp_dir(), &|_| Ok(()))
            .and_then(|file| analyze(&file, &Options::default(), &ScanControl::default()));
        let found = [
            stream.finish().ok().map(|contents| contents.revision),
            crate::pages::revision(&file(&bytes)).ok(),
            analyzed.ok().map(|analysis| analysis.summary.revision),
        ];
        assert_eq!(found, [expected; 3]);
    }
}
