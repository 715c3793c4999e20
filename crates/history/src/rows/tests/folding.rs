//! Tests of how the list folds known kinds of accident into lines.

use super::*;

/// Writes the same history with and without times, and compares its lines.
#[track_caller]
fn assert_lines(expected: &[&str], write: impl Fn(&mut Log)) {
    for lacks_times in [false, true] {
        let mut log = Log { lacks_times, ..Log::default() };
        write(&mut log);
        assert_eq!(log.lines(), expected, "without times: {lacks_times}");
    }
}

/// Replaces `#` with each number.
fn keys(pattern: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| pattern.replace('#', &number.to_string())).collect()
}

impl Log {
    fn put_each(&mut self, keys: &[String]) -> &mut Self {
        keys.iter().fold(self, |log, key| log.put(key))
    }

    fn delete_each(&mut self, keys: &[String]) -> &mut Self {
        keys.iter().fold(self, |log, key| log.delete(&[key]))
    }

    fn put_sized(&mut self, key: &str, size: usize) -> &mut Self {
        self.commit(&[(key, Some(&vec![b'a'; size]))])
    }
}

#[test]
fn a_script_amid_heartbeats_is_one_line_without_them() {
    for (pattern, scope) in [("/app/#/config", "/app/"), ("/app/key#", "/app/"), ("/#/key#", "/"), ("key#", "_all")] {
        let script = keys(pattern, 300);
        assert_lines(&[&format!("{scope}:burst.updates@100-413:except.120 300"), "/app/@414 15"], |log| {
            log.put_each(&script).put("/app/beat").begin();
            for some in script.chunks(20) {
                log.put_each(some).put("/app/beat").wait(1);
            }
        });
    }
}

#[test]
fn each_run_of_a_script_has_its_own_line() {
    let expected = [100, 110, 120, 130].map(|first| format!("/app/:burst.updates@{first}-{} 10", first + 9));
    let script = keys("/app/#/config", 10);
    assert_lines(&expected.each_ref().map(String::as_str), |log| {
        log.put_each(&script).begin().put_each(&script).put_each(&script).put_each(&script).put_each(&script);
    });
}

#[test]
fn edits_and_corrections_around_a_script_stay_out_of_it() {
    let script = keys("/app/#/config", 20);
    assert_lines(&["/app/@100 1", "/app/@111 1", "/app/:burst.updates@101-121:except.111 20", "/app/@122 1"], |log| {
        log.put_each(&script).put("/app/db/password").begin().put("/app/db/password");
        log.put_each(&script[..10]).put(&script[2]).put_each(&script[10..]).put(&script[3]);
    });
}

#[test]
fn a_script_keeps_a_key_that_was_then_fixed_several_times() {
    let script = keys("/app/#/config", 10);
    assert_lines(&["/app/:burst.updates@100-109 10", "/app/@110 1", "/app/@111 1", "/app/@112 1"], |log| {
        log.put_each(&script).begin().put_each(&script).put(&script[4]).put(&script[4]).put(&script[4]);
    });
}

#[test]
fn an_edit_amid_steady_traffic_is_its_own_line() {
    let secrets = keys("/vault/logical/team/#", 30);
    for (existing, word) in [(0, "creates"), (30, "updates")] {
        assert_lines(&["/vault/@115 1", &format!("/vault/logical/team/:burst.{word}@100-130 30")], |log| {
            log.put_each(&secrets[..existing]).put("/vault/sys/policy/ops").begin();
            for (number, key) in secrets.iter().enumerate() {
                if number == 15 {
                    log.put("/vault/sys/policy/ops");
                }
                log.put(key).wait(1);
            }
        });
    }
}

#[test]
fn strays_do_not_fill_up_a_small_burst() {
    let all = [keys("/app/team/#/#", 6), keys("/app/other#/x", 2)].concat();
    assert_eq!(Log::default().put_each(&all).lines().len(), 8);
}

#[test]
fn a_script_amid_steady_updates_is_its_own_line() {
    let script = keys("/app/svc/#/#", 12);
    let steady = keys("/app/sync/#/#", 12);
    assert_lines(&["/app/svc/:burst.updates@104-119 12", "/app/sync/:burst.updates@100-123 12"], |log| {
        log.put_each(&script).put_each(&steady).begin().put_each(&steady[..4]).put_each(&script[..6]);
        log.put_each(&steady[4..8]).put_each(&script[6..]).put_each(&steady[8..]);
    });
}

#[test]
fn a_script_that_works_through_several_folders_is_one_line() {
    assert_lines(&["/app/:burst.creates@2-31 30"], |log| {
        log.put_each(&keys("/app/a/#", 10)).put_each(&keys("/app/b/#", 10)).put_each(&keys("/app/c/#", 10));
    });
}

#[test]
fn simultaneous_operations_share_a_line_only_in_one_programs_folder() {
    for (old, new, expected) in [
        ("/a/#/old", "/a/#/new", vec!["/a/:burst.creates.deletes@100-119 20"]),
        ("/a/b/c/d/#/x", "/a/b/c/e/#/x", vec!["/a/b/c/:burst.creates.deletes@100-119 20"]),
        ("/a/b/c/#/x", "/a/b/d/#/x", vec!["/a/b/d/:burst.creates@100-118 10", "/a/b/c/:burst.deletes@101-119 10"]),
    ] {
        assert_lines(&expected, |log| {
            log.put_each(&keys(old, 10)).begin();
            for (old, new) in keys(old, 10).iter().zip(keys(new, 10)) {
                log.put(&new).delete(&[old]);
            }
        });
    }
}

#[test]
fn a_disabled_engine_is_one_line_with_its_table_of_mounts() {
    let secrets = keys("/vault/logical/a/#/x", 6);
    for last_size in [200, 304] {
        assert_lines(&["/vault/@104 1", "/vault/:burst.updates.deletes@100-108 8"], |log| {
            log.put_each(&secrets).put_sized("/vault/core/mounts", 300).begin().put_sized("/vault/core/mounts", 310);
            log.delete_each(&secrets[..3]).put("/vault/logical/b/new").delete_each(&secrets[3..]);
            log.put_sized("/vault/core/mounts", last_size);
        });
    }
}

#[test]
fn a_heartbeat_around_deletions_is_not_part_of_them() {
    let deleted = keys("/app/#/x", 10);
    assert_lines(&["/app/@100 1", "/app/@106 1", "/app/:burst.deletes@101-111 10", "/app/@112 1"], |log| {
        log.put_each(&deleted).put("/app/beat").begin().put("/app/beat");
        log.delete_each(&deleted[..5]).put("/app/beat").delete_each(&deleted[5..]).put("/app/beat");
    });
    assert_lines(&["/app/:burst.deletes@101-110 10", "/app/@118 9"], |log| {
        log.put_each(&deleted).put("/app/beat").begin().put("/app/beat");
        log.delete_each(&deleted).put_each(&keys("/app/beat", 8));
    });
}

#[test]
fn many_updates_of_a_key_are_one_line_that_opens_to_all() {
    let mut log = Log::default();
    log.put("/a/beat").begin().put("/a/other").put_each(&keys("/a/beat", 7));
    assert_eq!(log.lines().len(), 8);
    assert_eq!(log.put("/a/beat").lines(), ["/a/@100 1", "/a/@108 8"]);

    let opened = ExpandedLine::from_id(&ChangeId::parse("/a/@108").unwrap(), &log.writes).rows(&log.writes, u64::MAX);
    assert!(opened.iter().map(|row| row.id.first).eq((101..=108).rev()));
}

#[test]
fn the_writes_of_an_undo_are_one_line_without_other_writes() {
    assert_lines(&["/a/@3 1", "/:burst.creates@2-4:except.3 2"], |log| {
        log.put("/a/1").put("/a/2").put("/b/1");
        log.writes[0].undo = Some(0);
        log.writes[2].undo = Some(0);
    });
}

#[test]
fn an_import_amid_other_writes_is_one_line_without_them() {
    let mut log = Log::default();
    log.put_each(&keys("/a/#", 800));
    log.writes.iter_mut().step_by(2).for_each(|write| write.import = Some(7));

    let lines = folded_rows(&log.writes, u64::MAX);
    let of_import: Vec<_> = lines.iter().filter(|line| line.first_write().import.is_some()).collect();
    assert_eq!(of_import.len(), 1);
    assert_eq!(of_import[0].id.to_string(), "_all:import.7@2-800");
    assert_eq!(of_import[0].scope(), "/a/");

    let selected = ChangeId::parse("_all:import.7@2-800").unwrap().select(&log.writes);
    assert!(selected.iter().map(|write| write.revision).eq((2..=800).step_by(2)));
}

#[test]
fn a_burst_with_too_many_exceptions_gets_several_lines() {
    let mut log = Log { lacks_times: true, ..Log::default() };
    log.put_each(&keys("/a/#", 800));
    log.writes.iter_mut().step_by(2).for_each(|write| write.undo = Some(0));

    let lines = folded_rows(&log.writes, u64::MAX);
    let (of_undo, guessed): (Vec<_>, Vec<_>) = lines.iter().partition(|line| line.first_write().undo.is_some());
    assert_eq!(of_undo.len(), 2);
    assert!(guessed.iter().all(|line| line.is_burst() && line.id.to_string().len() <= 72));
    log.checked(&lines);
}

#[test]
fn a_script_amid_a_crowd_is_one_line_without_it() {
    let (crowd, script) = (keys("/app/team#/setting", 70), keys("/app/db/key#", 12));
    let mut log = Log::default();
    log.put_each(&crowd).put_each(&script).begin();
    for (number, key) in crowd.iter().enumerate() {
        if number == 35 {
            log.put_each(&script);
        }
        log.put(key).wait(1);
    }

    let mut lines = log.lines();
    lines.retain(|line| !line.ends_with(" 1"));
    assert_eq!(lines, ["/app/@135-146 12"]);
}

#[test]
fn a_running_line_has_the_updates_of_one_user() {
    let mut log = Log::default();
    log.put("/app/flag").begin();
    (0..12).fold(&mut log, |log, _| log.put("/app/flag").wait(1));
    for write in &mut log.writes {
        let user = if write.revision == 111 { "second" } else { "first" };
        write.origin = Arc::new(Origin { users: vec![user.to_owned()], ..Origin::clone(&write.origin) });
    }
    assert_eq!(log.lines(), ["/app/@110 11", "/app/@111 1"]);
}

#[test]
fn a_deletion_in_a_folder_is_no_part_of_the_deletion_of_that_folder() {
    let mut log = Log::default();
    log.put_each(&keys("/flags/#", 3)).begin().delete(&["/flags/0"]).delete(&["/flags/1", "/flags/2"]);
    assert_eq!(log.lines(), ["/flags/@100 1", "/flags/@101 2"]);
}

#[test]
fn the_most_recent_deletion_is_a_whole_recursive_one() {
    let keys = |top| ["/fs/#/sub\0file", "/fs/#\0file", "/fs/#\0sub", "/fs\0#"].map(|key| key.replace('#', top));
    let tops = [keys("a"), keys("b")];

    // Two deletions in one parent directory are one change if they are close.
    for (pause, expected) in [(5, 103..106), (1, 100..106)] {
        let mut log = Log::default();
        log.put_each(&tops.concat()).begin();
        for [nested, file, subfolder, entry] in &tops {
            log.delete(&[nested]).delete(&[file, subfolder]).delete(&[entry]).wait(pause);
        }

        let found = deletion_at(&log.writes, 105).unwrap();
        let mut selected = log.selected(&found.id.to_string());
        selected.dedup();
        assert_eq!(selected, expected.collect::<Vec<_>>());
    }
}

#[test]
fn a_recursive_deletion_at_the_root_is_one_line() {
    for root in ["seaweedfs./", "/"] {
        let keys = ["photos/2026\0a", "photos\x002026", "photos\0b", "\0photos", "photos2\0a"];
        let keys = keys.map(|key| format!("{root}{key}"));
        let [nested, subfolder, file, entry, other] = &keys;

        let mut log = Log::default();
        log.put_each(&keys).begin();
        log.delete(&[other]).delete(&[nested]).delete(&[subfolder, file]).delete(&[entry]);

        let found = deletion_at(&log.writes, 103).unwrap();
        assert_eq!(log.selected(&found.id.to_string()), [101, 102, 102, 103], "{root}");
    }
}

#[test]
fn a_short_kubectl_command_is_folded_only_with_times() {
    for (lacks_times, expected) in
        [(false, vec!["shop:burst.creates.updates@100-101 2"]), (true, vec!["shop@100 1", "shop@101 1"])]
    {
        let mut log = Log { lacks_times, ..Log::default() };
        log.create(&["configmaps/shop/a"]).begin().apply("configmaps/shop/a", "kubectl", json!({"spec": 1}));
        assert_eq!(log.apply("configmaps/shop/b", "kubectl", json!({})).lines(), expected);
    }
}

#[test]
fn the_most_recent_deletion_spans_objects_but_not_plain_keys_without_times() {
    let mut log = Log { lacks_times: true, ..Log::default() };
    log.create(&["secrets/shop/a", "secrets/shop/b"]).put("/a/1").put("/a/2").begin();
    log.remove("secrets/shop/a").remove("secrets/shop/b").delete(&["/a/1"]).delete(&["/a/2"]);
    log.create(&["secrets/shop/a"]).remove("secrets/shop/a");
    let found = [101, 103, 105].map(|revision| deletion_at(&log.writes, revision).unwrap().id.to_string());
    assert_eq!(found, ["shop:burst.deletes@100-101", "/a/@103", "shop@105"]);
}

#[test]
fn a_folded_line_is_on_the_page_of_the_change_that_ends_last() {
    let mut log = Log::default();
    log.put("/a/1").put("/b/1").put("/a/2");
    for write in &mut log.writes {
        write.undo = Some(0);
    }
    let found: Vec<_> = folded_rows(&log.writes, u64::MAX).iter().map(|line| (line.changes, line.position)).collect();
    assert_eq!(found, [(2, 4)]);
}
