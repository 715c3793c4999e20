//! Tests of memory limits that never applied. A folder of plain files imitates cgroup v2.

use cetcd_core::observed::HeldLimit;

use super::*;

const HELD: HeldLimit = HeldLimit { limit_bytes: 1 << 30, used_bytes: None };
const GIB: &str = "1073741824";

fn limited(ordinal: u32, memory_gib: u32, limit_confirmations: u64) -> MemberSpec {
    let resources = Some(Resources::from_cores_and_gib(2, memory_gib));
    let run = RunConfig { resources, limit_confirmations, ..spec().run };
    MemberSpec { ordinal, run, ..spec() }
}

/// A member that has run without its limit of 1 GiB, adopted by a runtime that enforces limits.
async fn adopted() -> Fixture {
    let mut fixture = Fixture::with(RUNS, |options| options.allows_limits = false).await;
    fs::create_dir(&fixture.options.cgroup_root).unwrap();
    fs::write(fixture.options.cgroup_root.join("cgroup.controllers"), "cpu memory\n").unwrap();
    fixture.members.ensure(&limited(0, 1, 0)).await.unwrap();
    fixture.pid();

    fixture.options.allows_limits = true;
    fixture.reopen().await;
    fixture
}

fn control_file(fixture: &Fixture, ordinal: u32, name: &str) -> String {
    let record = fixture.member_dir().with_file_name(ordinal.to_string()).join("limits.json");
    let limits: cgroup::Limits = serde_json::from_slice(&fs::read(record).unwrap()).unwrap();
    fs::read_to_string(limits.groups[0].join(name)).unwrap()
}

/// Restarts the member, and returns its memory limit.
async fn restart(fixture: &Fixture, spec: &MemberSpec) -> String {
    fixture.members.stop(&instance(), spec.ordinal, Stop::Gracefully).await.unwrap();
    fixture.members.ensure(spec).await.unwrap();
    control_file(fixture, spec.ordinal, "memory.max")
}

#[tokio::test]
async fn memory_limit_that_never_applied_stays_off_across_restarts() {
    let mut fixture = adopted().await;
    assert_eq!(["cpu.max", "memory.max"].map(|name| control_file(&fixture, 0, name)), ["200000 100000", "max"]);

    assert_eq!(restart(&fixture, &limited(0, 1, 0)).await, "max");
    fixture.pid();
    fixture.reopen().await;
    assert_eq!(restart(&fixture, &limited(0, 1, 0)).await, "max");

    let view = fixture.view().await;
    assert_eq!((view.unlimited, view.held_memory_limit), (None, Some(HELD)));
}

#[tokio::test]
async fn new_member_inherits_a_held_limit() {
    let fixture = adopted().await;
    assert_eq!(restart(&fixture, &limited(1, 1, 0)).await, "max");
}

#[tokio::test]
async fn limit_that_is_set_again_applies_until_that_is_cancelled() {
    let fixture = adopted().await;
    for (again, enforced) in [(limited(0, 1, 1), GIB), (limited(0, 2, 0), "2147483648")] {
        assert_eq!(restart(&fixture, &again).await, enforced);
        assert_eq!(fixture.view().await.held_memory_limit, None);

        assert_eq!(restart(&fixture, &limited(0, 1, 0)).await, "max");
    }
}

#[tokio::test]
async fn record_that_names_no_limit_holds_the_present_one() {
    let mut fixture = adopted().await;
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fs::write(fixture.member_dir().join("limits.json"), r#"{"groups":[],"unlimited":"no cgroups"}"#).unwrap();
    fixture.reopen().await;

    assert_eq!(restart(&fixture, &limited(0, 1, 0)).await, "max");
}

#[tokio::test]
async fn limit_is_enforced_once_the_member_was_seen_well_below_it() {
    let mut fixture = adopted().await;
    let pid = fixture.pid();
    assert_eq!(fixture.view().await.held_memory_limit, Some(HELD));

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(30)).await;
    tokio::time::resume();
    assert_eq!(fixture.view().await.held_memory_limit, None);
    assert_eq!((fixture.pid(), control_file(&fixture, 0, "memory.max").as_str()), (pid, GIB));

    fixture.reopen().await;
    assert_eq!(restart(&fixture, &limited(0, 1, 0)).await, GIB);
}
