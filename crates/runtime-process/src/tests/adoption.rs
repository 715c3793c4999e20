//! Tests of how a runtime adopts the processes and files of an earlier one.

use super::*;

#[tokio::test]
async fn the_next_runtime_adopts_what_the_first_started() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    fixture.reopen().await;
    assert_eq!(fixture.view().await.process, Process::Running);
    fixture.ensure().await;
    assert_eq!(fixture.pid(), pid);
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 0, .. }));
    assert_eq!(Fixture::pids(&fixture.member_dir()), [] as [i32; 0]);
}

#[tokio::test]
async fn the_end_of_a_process_is_reported_and_quick_ends_are_counted_over_restarts() {
    let mut fixture = Fixture::new(RUNS).await;
    for quick in 1..=2 {
        let mut changes = fixture.members.changes();
        fixture.ensure().await;
        kill(fixture.pid());
        changed(&mut changes).await;
        let process = fixture.view().await.process;
        assert!(matches!(process, Process::Exited { quick_exits, .. } if quick_exits == quick), "{process:?}");
        fixture.reopen().await;
        assert_eq!(fixture.view().await.process, process);
    }
}

#[tokio::test]
async fn quick_ends_are_counted_anew_once_a_member_is_started_with_something_else() {
    let fixture = Fixture::new(RUNS).await;
    let mut spec = spec();
    for _ in 0..2 {
        let mut changes = fixture.members.changes();
        fixture.members.ensure(&spec).await.unwrap();
        kill(fixture.pid());
        changed(&mut changes).await;
        spec.run.quota_bytes += 1;
    }
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 1, .. }));
}

#[tokio::test]
async fn released_member_keeps_running_and_is_never_adopted() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    for _ in 0..2 {
        fixture.members.release(&instance()).await.unwrap();
        assert!(fixture.members.members().is_empty());
        fixture.reopen().await;
        let seen = fixture.members.observe(&instance()).await.unwrap();
        assert!(seen.released && seen.members.is_empty() && fixture.members.members().is_empty());
        assert_eq!(fixture.pid(), pid);
    }
}

#[tokio::test]
async fn the_end_of_an_adopted_process_is_reported() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fixture.reopen().await;
    let mut changes = fixture.members.changes();
    kill(fixture.pid());
    changed(&mut changes).await;
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 1, .. }));
}

#[tokio::test]
async fn a_process_that_ended_while_no_one_watched_has_ended() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    let running = fs::read(fixture.record()).unwrap();
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fs::write(fixture.record(), running).unwrap();
    fixture.reopen().await;
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 1, .. }));
    fixture.ensure().await;
    assert_ne!(fixture.pid(), pid);
}

#[tokio::test]
async fn what_a_crash_left_half_removed_is_removed() {
    let mut fixture = Fixture::new(RUNS).await;
    let half = fixture.options.root.join("members/etcd-abcd1234/.removing-0/data");
    fs::create_dir_all(&half).unwrap();
    assert_eq!(fixture.left().await, BTreeSet::from([instance()]));
    fixture.reopen().await;
    assert!(fixture.left().await.is_empty());
    fs::create_dir_all(&half).unwrap();
    fixture.members.remove(&instance(), 0).await.unwrap();
    assert!(fixture.left().await.is_empty());
}

#[tokio::test]
async fn a_process_whose_record_was_lost_is_found_and_not_started_twice() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    for lost in [None, Some("torn"), Some(r#"{"state":"starting","quick_exits":3}"#)] {
        match lost {
            None => fs::remove_file(fixture.record()).unwrap(),
            Some(text) => fs::write(fixture.record(), text).unwrap(),
        }
        fixture.reopen().await;
        assert_eq!(fixture.view().await.process, Process::Running);
        fixture.ensure().await;
        assert_eq!(fixture.pid(), pid);
    }
}

#[tokio::test]
async fn a_process_whose_folder_was_lost_is_found_and_can_be_ended() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fs::remove_dir_all(fixture.options.root.join("members")).unwrap();
    fixture.reopen().await;
    assert_eq!(fixture.left().await, BTreeSet::from([instance()]));
    assert_eq!(fixture.view().await.process, Process::Running);
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fixture.members.remove(&instance(), 0).await.unwrap();
    assert!(fixture.left().await.is_empty());
}

#[tokio::test]
async fn a_pid_that_was_given_to_another_process_is_not_adopted() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    let running = fs::read_to_string(fixture.record()).unwrap();
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    // Change the record so that it names the pid of this test process.
    let own = std::process::id().to_string();
    fs::write(fixture.record(), running.replace(&format!("\"pid\":{pid}"), &format!("\"pid\":{own}"))).unwrap();
    fixture.reopen().await;
    assert!(matches!(fixture.view().await.process, Process::Exited { .. }));
}

/// Starts a member with limits in a directory that imitates cgroup v2, then disables its group's controllers.
async fn start_member_and_drop_limits(fixture: &Fixture) -> PathBuf {
    let root = &fixture.options.cgroup_root;
    fs::create_dir(root).unwrap();
    fs::write(root.join("cgroup.controllers"), "cpu memory\n").unwrap();
    let mut limited = spec();
    limited.run.resources = Some(Resources::from_cores_and_gib(2, 1));
    fixture.members.ensure(&limited).await.unwrap();
    let record = fs::read(fixture.member_dir().join("limits.json")).unwrap();
    let group = serde_json::from_slice::<cgroup::Limits>(&record).unwrap().groups.remove(0);
    fs::write(group.join("cgroup.controllers"), "").unwrap();
    for file in ["cpu.max", "memory.max"] {
        fs::remove_file(group.join(file)).unwrap();
    }
    group
}

#[tokio::test]
async fn dropped_limits_are_restored_on_adoption() {
    let mut fixture = Fixture::new(RUNS).await;
    let group = start_member_and_drop_limits(&fixture).await;
    let pid = fixture.pid();
    fixture.reopen().await;
    let read = |file| fs::read_to_string(group.join(file)).unwrap();
    assert_eq!(["cpu.max", "memory.max"].map(read), ["200000 100000", "1073741824"]);
    assert_eq!((fixture.pid(), fixture.view().await.unlimited), (pid, None));
}

#[tokio::test]
async fn dropped_limits_of_an_earlier_release_are_reported() {
    let mut fixture = Fixture::new(RUNS).await;
    let group = start_member_and_drop_limits(&fixture).await;
    let record = serde_json::json!({ "groups": [group], "unlimited": null });
    fs::write(fixture.member_dir().join("limits.json"), record.to_string()).unwrap();
    fixture.pid();
    fixture.reopen().await;
    assert!(fixture.view().await.unlimited.unwrap().contains("cetcd restart"));
}

#[tokio::test]
async fn member_restarted_without_limits_gets_none_on_adoption() {
    let mut fixture = Fixture::new(RUNS).await;
    let group = start_member_and_drop_limits(&fixture).await;
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fixture.ensure().await;
    fixture.pid();
    fixture.reopen().await;
    assert!(!group.join("memory.max").exists());
    assert_eq!(fixture.view().await.unlimited, None);
}

/// Starts a member whose limits cannot be enforced, then makes cgroups available.
async fn start_member_without_its_limits(fixture: &Fixture) {
    let mut limited = spec();
    limited.run.resources = Some(Resources::from_cores_and_gib(2, 1));
    fixture.members.ensure(&limited).await.unwrap();
    assert!(fixture.view().await.unlimited.is_some());

    let root = &fixture.options.cgroup_root;
    fs::create_dir(root).unwrap();
    fs::write(root.join("cgroup.controllers"), "cpu memory\n").unwrap();
}

#[tokio::test]
async fn unenforced_limits_are_applied_on_adoption() {
    let mut fixture = Fixture::new(RUNS).await;
    start_member_without_its_limits(&fixture).await;
    let pid = fixture.pid();

    fixture.reopen().await;
    assert_eq!((fixture.pid(), fixture.view().await.unlimited), (pid, None));
    assert!(fixture.options.cgroup_root.join("cetcd").exists());
}

#[tokio::test]
async fn removed_limits_in_an_earlier_record_are_not_applied() {
    let mut fixture = Fixture::new(RUNS).await;
    start_member_without_its_limits(&fixture).await;
    let path = fixture.member_dir().join("limits.json");
    let outdated = fs::read(&path).unwrap();

    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fixture.ensure().await;
    fixture.pid();
    assert_eq!(fixture.view().await.unlimited, None);

    fs::write(path, outdated).unwrap();
    fixture.reopen().await;
    assert!(!fixture.options.cgroup_root.join("cetcd").exists());
}
