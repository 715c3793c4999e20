//! Tests that every action is idempotent, by injecting each kind of failure into each of its effects.
//!
//! An effect is a call of the store, the runtime, a member, the installer or the issuer. Each is done twice, fails
//! before or after it is applied, or has a crash just before or after it. The world must end up the same every time.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use cetcd_core::{InstanceId, desired::instance::Security};
use cetcd_sim::{Change, CreateParams, EffectOutcome, FailureMode, PlantedFlaw, Scheduler, Sim};
use futures::executor::block_on;
use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::Value;

const FATES: [EffectOutcome; 6] = [
    EffectOutcome::Twice,
    EffectOutcome::FailBefore,
    EffectOutcome::FailAfter,
    EffectOutcome::CrashBefore,
    EffectOutcome::CrashAfter,
    EffectOutcome::Conflict,
];

type Script = BTreeMap<u64, EffectOutcome>;

/// A world with one instance.
struct Life {
    sim: Sim,
    schedule: Scheduler,
    id: InstanceId,
}

impl Life {
    /// The same world, in which the control plane has just started.
    fn fork(&self) -> Self {
        let sim = self.sim.fork();
        Self { schedule: self.schedule.restarted_in(&sim), sim, id: self.id.clone() }
    }

    fn begin(size: u8) -> Self {
        Self::begin_with(size, true)
    }

    fn begin_with(size: u8, client_cert_auth: bool) -> Self {
        Self::begin_in(Sim::new(5, PlantedFlaw::None, false), size, client_cert_auth)
    }

    fn begin_in(sim: Sim, size: u8, client_cert_auth: bool) -> Self {
        let id = InstanceId::parse("etcd-kit00000").unwrap();
        let security = Security { https: true, client_cert_auth };
        let wanted =
            CreateParams { id: Some(id.clone()), size, old: false, security, password: true, backup_seconds: 3600 };
        block_on(sim.client().create(&wanted)).unwrap();
        Self { schedule: Scheduler::new(&sim), sim, id }
    }

    /// A world with one running instance.
    fn made(size: u8) -> Self {
        let mut life = Self::begin(size);
        life.follow(Script::new());
        life.sim.set_failure_mode(FailureMode::Calm);
        life
    }

    /// A world with one running instance, for which a change was just accepted.
    fn begin_to_change(size: u8, change: &Change) -> Self {
        let life = Self::made(size);
        assert!(block_on(life.sim.client().change(&life.id, change)).unwrap());
        life
    }

    /// A world with one running instance and these `changes` of its authentication. The last one was only accepted.
    fn begin_to_change_auth(size: u8, client_cert_auth: bool, changes: &[Change]) -> Self {
        let mut life = Self::begin_with(size, client_cert_auth);
        for change in changes {
            life.follow(Script::new());
            life.sim.set_failure_mode(FailureMode::Calm);
            assert!(block_on(life.sim.client().change(&life.id, change)).unwrap());
        }
        // After the crash, the control plane has no password in memory.
        life.schedule.crash();
        life
    }

    /// A world with one instance, of which one member has lost its data.
    fn begin_to_replace(size: u8) -> Self {
        let mut life = Self::made(size);
        life.sim.lose_data(&life.id, 1);
        life.schedule.crash();
        life
    }

    /// A world with automatic recovery, and one instance of which only one member is left.
    fn begin_to_recover(size: u32) -> Self {
        let sim = Sim::new(5, PlantedFlaw::None, false);
        sim.enable_automatic_recovery();
        let mut life = Self::begin_in(sim, u8::try_from(size).unwrap(), true);
        life.follow(Script::new());
        life.sim.set_failure_mode(FailureMode::Calm);
        for ordinal in 1..size {
            life.sim.lose_data(&life.id, ordinal);
        }
        life.schedule.crash();
        life
    }

    /// A world with one instance, of which one member is out of space.
    fn begin_to_relieve(size: u8) -> Self {
        let mut life = Self::made(size);
        life.sim.fill_backend(&life.id, 1);
        life.schedule.crash();
        life
    }

    /// A world with one instance whose certificates have expired, and whose CA is close to expiry.
    fn begin_to_renew(size: u8) -> Self {
        let mut life = Self::made(size);
        life.sim.pass_hours(70);
        life.schedule.crash();
        life
    }

    /// A world with one instance whose endpoint and one member were killed.
    fn begin_to_heal(size: u8) -> Self {
        let mut life = Self::made(size);
        life.sim.kill_member(&life.id, 1);
        life.sim.kill_endpoint();
        // Discard the earlier observations.
        life.schedule.crash();
        life
    }

    /// A world with one running instance, for which a snapshot was just requested.
    fn begin_to_snapshot(size: u8) -> Self {
        let mut life = Self::made(size);
        life.schedule = life.schedule.with_backup_controllers();
        block_on(life.sim.client().create_snapshot(&life.id, "s")).unwrap();
        life
    }

    /// A world with one running instance whose snapshot is to be restored.
    fn begin_to_restore(size: u8) -> Self {
        let mut life = Self::begin_to_snapshot(size);
        life.follow(Script::new());
        life.sim.set_failure_mode(FailureMode::Calm);
        let schedule = Scheduler::new(&life.sim);
        life.schedule = schedule;
        let change = Change::Restore("s".to_owned());
        assert!(block_on(life.sim.client().change(&life.id, &change)).unwrap());
        life
    }

    /// A world with one running instance whose deletion was just accepted.
    fn begin_to_end(size: u8) -> Self {
        let life = Self::made(size);
        block_on(life.sim.client().delete(&life.id)).unwrap();
        life
    }

    /// Runs the script until everything has converged, and returns the final state.
    fn follow(&mut self, script: Script) -> Value {
        let named = format!("{script:?}");
        self.sim.set_failure_mode(FailureMode::Script(script));
        for _ in 0..20_000 {
            if self.schedule.has_converged() {
                assert_eq!(self.sim.violations(), [""; 0], "{named}");
                return self.sim.comparable_state();
            }
            self.schedule.step();
        }
        panic!("{named}: no end; {:#}", self.sim.comparable_state());
    }
}

/// Returns the effects and the final state of a run without failures.
fn undisturbed(start: &Life) -> (Vec<String>, Value) {
    let mut life = start.fork();
    let end = life.follow(Script::new());
    (life.sim.effect_names(), end)
}

/// Runs every script from `start` on two threads, and compares its final state with `end`.
fn all_end_alike(scripts: &[Script], start: &Life, end: &Value) {
    let next = AtomicUsize::new(0);
    let work = |start: Life| {
        while let Some(script) = scripts.get(next.fetch_add(1, Ordering::Relaxed)) {
            let found = start.fork().follow(script.clone());
            assert!(found == *end, "{script:?} ends otherwise: {}", difference(&found, end));
        }
    };
    std::thread::scope(|scope| {
        for start in [start.fork(), start.fork()] {
            scope.spawn(|| work(start));
        }
    });
}

/// Describes where two final states differ. Empty if they are equal.
fn difference(found: &Value, wanted: &Value) -> String {
    if found == wanted {
        return String::new();
    }
    let part = |at: &str, found: &Value, wanted: &Value| format!("/{at}{}", difference(found, wanted));
    let parts: Vec<String> = match (found, wanted) {
        (Value::Object(a), Value::Object(b)) if a.keys().eq(b.keys()) => {
            a.iter().filter(|(key, value)| b[*key] != **value).map(|(key, value)| part(key, value, &b[key])).collect()
        }
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            let pairs = a.iter().zip(b).enumerate().filter(|(_, (a, b))| a != b);
            pairs.map(|(at, (a, b))| part(&at.to_string(), a, b)).collect()
        }
        _ => vec![format!(": {found} and not {wanted}")],
    };
    parts.join("; ")
}

/// The effects that only read. If one fails, the next reconciliation reads again.
const READS: [&str; 12] = [
    "get ",
    "range ",
    "observe ",
    "probe ",
    "metrics ",
    "propose ",
    "members ",
    "status of ",
    "alarms of ",
    "auth of ",
    "hash of ",
    "files in ",
];

fn only_reads(effect: &str) -> bool {
    READS.iter().any(|read| effect.starts_with(read))
}

/// The fates to test for a read. It changes nothing, so the other fates equal one of these, or success.
const FATES_OF_READS: [EffectOutcome; 2] = [EffectOutcome::FailBefore, EffectOutcome::CrashBefore];

/// Returns a script for each effect with each fate.
///
/// In a run with more than 200 effects, only one read in eight is taken, unless `CETCD_KIT=whole` is set, as `make sim`
/// does.
fn singles(effects: &[String]) -> Vec<Script> {
    let few = effects.len() <= 200 || std::env::var("CETCD_KIT").is_ok_and(|kit| kit == "whole");
    let taken = |at: &u64, effect: &str| few || at.is_multiple_of(8) || !only_reads(effect);
    let places = (1u64..).zip(effects).filter(|(at, effect)| taken(at, effect));
    let fates = |effect: &str| if only_reads(effect) { &FATES_OF_READS[..] } else { &FATES };
    places.flat_map(|(at, effect)| fates(effect).iter().map(move |fate| Script::from([(at, *fate)]))).collect()
}

/// Returns scripts with two failures: one at an effect that writes, and one soon after it, during the retry.
fn pairs(effects: &[String], fates: &[(EffectOutcome, EffectOutcome)]) -> Vec<Script> {
    let writes = (1u64..).zip(effects).filter(|(_, name)| !only_reads(name));
    let both =
        |at: u64| fates.iter().flat_map(move |(a, b)| (1..=20).map(move |d| Script::from([(at, *a), (at + d, *b)])));
    writes.flat_map(|(at, _)| both(at)).collect()
}

const CRASHES: [(EffectOutcome, EffectOutcome); 2] =
    [(EffectOutcome::CrashAfter, EffectOutcome::CrashAfter), (EffectOutcome::FailAfter, EffectOutcome::CrashBefore)];

#[test]
#[ignore = "second tier"]
fn a_creation_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
fn a_deletion_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_end(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    for what in ["instances", "status", "addresses", "policies and secrets", "members", "routes"] {
        let empty = end[what].as_array().is_some_and(Vec::is_empty)
            || end[what].as_object().is_some_and(serde_json::Map::is_empty);
        assert!(empty, "{what} are left: {}", end[what]);
    }
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
fn a_restart_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_heal(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    all_end_alike(&singles(&effects), &start, &end);
}

/// Checks that a change ends in the same state with any failure of any one effect, and returns that state.
fn change_ends_alike(size: u8, change: &Change) -> Value {
    let start = Life::begin_to_change(size, change);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    all_end_alike(&singles(&effects), &start, &end);
    end
}

#[test]
#[ignore = "second tier"]
fn growth_ends_the_same_whatever_happens_to_any_one_effect() {
    let end = change_ends_alike(1, &Change::Resize(3));
    assert_eq!(end["members"].as_object().unwrap().len(), 3);
}

#[test]
#[ignore = "second tier"]
fn shrinking_ends_the_same_whatever_happens_to_any_one_effect() {
    let end = change_ends_alike(3, &Change::Resize(1));
    assert_eq!(end["members"].as_object().unwrap().len(), 1);
}

#[test]
#[ignore = "second tier"]
fn an_upgrade_ends_the_same_whatever_happens_to_any_one_effect() {
    change_ends_alike(3, &Change::Upgrade);
}

#[test]
#[ignore = "second tier"]
fn an_upgrade_to_a_version_that_never_serves_is_put_back_whatever_happens_to_any_one_effect() {
    let start = {
        let life = Life::made(3);
        life.sim.break_newest_version();
        assert!(block_on(life.sim.client().change(&life.id, &Change::Upgrade)).unwrap());
        life
    };
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    let status = &end["status"]["etcd-kit00000"];
    assert_eq!(status["phase"], "running");
    let versions: Vec<&Value> = status["members"].as_array().unwrap().iter().map(|m| &m["run"]["version"]).collect();
    assert_eq!(versions, ["v3.5.16"; 3]);
    let tasks = end["tasks"].as_array().unwrap();
    let upgrade = tasks.iter().find(|task| task["kind"] == "upgrade_instance").unwrap();
    assert_eq!(upgrade["state"], "failed");
    assert!(upgrade.to_string().contains("all members return to v3.5.16"), "{upgrade}");
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_move_to_another_subnet_ends_the_same_whatever_happens_to_any_one_effect() {
    change_ends_alike(1, &Change::Move(vec![2]));
}

const ON: Change = Change::Auth { enabled: Some(true), password: Some(1) };
const OFF: Change = Change::Auth { enabled: Some(false), password: None };
const PASSWORD: Change = Change::Auth { enabled: None, password: Some(2) };

/// Checks the same for the last of these changes of authentication, with logins by certificate and by password.
fn auth_ends_alike(changes: &[Change], auth: &str, password: Option<&str>) {
    for client_cert_auth in [true, false] {
        let start = Life::begin_to_change_auth(3, client_cert_auth, changes);
        let (effects, end) = undisturbed(&start);
        println!("{} effects", effects.len());
        assert_eq!(end["auth"]["etcd-kit00000"], serde_json::json!({ "auth": auth, "password": password }));
        assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
        all_end_alike(&singles(&effects), &start, &end);
    }
}

#[test]
#[ignore = "second tier"]
fn turning_auth_on_ends_the_same_whatever_happens_to_any_one_effect() {
    auth_ends_alike(&[ON], "on", Some("password-1"));
}

#[test]
#[ignore = "second tier"]
fn turning_auth_off_ends_the_same_whatever_happens_to_any_one_effect() {
    auth_ends_alike(&[ON, OFF], "off", Some("password-1"));
}

#[test]
#[ignore = "second tier"]
fn another_password_ends_the_same_whatever_happens_to_any_one_effect() {
    auth_ends_alike(&[ON, PASSWORD], "on", Some("password-2"));
}

#[test]
fn a_password_given_while_auth_is_off_is_that_of_root_once_it_is_on() {
    auth_ends_alike(&[PASSWORD], "off", None);
    let on = Change::Auth { enabled: Some(true), password: None };
    auth_ends_alike(&[ON, OFF, PASSWORD, on], "on", Some("password-2"));
}

#[test]
#[ignore = "second tier"]
fn opening_to_the_public_ends_the_same_whatever_happens_to_any_one_effect() {
    let end = change_ends_alike(3, &Change::Internet(true));
    let status = &end["status"]["etcd-kit00000"];
    assert_eq!(status["public"]["listen"], "127.99.0.1:30000");
    assert!(end["addresses"].as_array().unwrap().contains(&"127.99.0.1:30000".into()), "{}", end["addresses"]);
}

#[test]
#[ignore = "second tier"]
fn closing_to_the_public_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_change_auth(3, false, &[ON, Change::Internet(true), Change::Internet(false)]);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert!(end["status"]["etcd-kit00000"]["public"].is_null());
    assert!(!end["addresses"].as_array().unwrap().contains(&"127.99.0.1:30000".into()), "{}", end["addresses"]);
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn members_join_and_are_upgraded_with_auth_on_where_only_a_password_lets_in() {
    for change in [Change::Resize(3), Change::Upgrade] {
        let start = Life::begin_to_change_auth(1, false, &[ON, change.clone()]);
        let (effects, end) = undisturbed(&start);
        println!("{} effects", effects.len());
        assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
        all_end_alike(&singles(&effects), &start, &end);
    }
}

#[test]
#[ignore = "second tier"]
fn a_rotation_ends_the_same_whatever_happens_to_any_one_effect() {
    let end = change_ends_alike(3, &Change::Rotate(0));
    let rotation = &end["status"]["etcd-kit00000"]["rotation"];
    assert_eq!((&rotation["trust"], &rotation["settled"]), (&Value::from(2), &Value::from(2)));
}

#[test]
#[ignore = "second tier"]
fn the_renewal_of_all_that_had_ended_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_renew(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    let rotation = &end["status"]["etcd-kit00000"]["rotation"];
    assert_eq!(rotation["trust"], 2, "the ageing CA is rotated automatically, without a pause");
    assert_eq!(rotation["retirement"]["trust"], 1, "the old CA stays trusted");
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_replacement_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_replace(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_recovery_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_recover(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    assert_eq!(end["status"]["etcd-kit00000"]["recovered"], true);
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn the_replacement_of_a_member_that_differs_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = {
        let mut life = Life::made(3);
        life.sim.corrupt_member_keys(&life.id, 1);
        life.schedule.crash();
        life
    };
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn relief_of_space_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_relieve(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_snapshot_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_snapshot(1);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["snapshots"][0]["state"], "done");
    assert_eq!(end["snapshots"][0]["drill"]["passed"], true);
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_restore_ends_the_same_whatever_happens_to_any_one_effect() {
    let start = Life::begin_to_restore(3);
    let (effects, end) = undisturbed(&start);
    println!("{} effects", effects.len());
    assert_eq!(end["status"]["etcd-kit00000"]["phase"], "running");
    all_end_alike(&singles(&effects), &start, &end);
}

#[test]
fn an_answer_lost_after_the_last_write_leaves_no_failure_in_the_status() {
    let start = Life::begin(1);
    let (effects, end) = undisturbed(&start);
    let last = effects.iter().position(|name| name.starts_with("txn /policies/")).unwrap() as u64 + 1;
    let found = start.fork().follow(Script::from([(last, EffectOutcome::FailAfter)]));
    assert_eq!(difference(&found, &end), "");
}

#[test]
#[ignore = "second tier"]
fn a_creation_ends_the_same_after_two_faults_in_a_row() {
    let start = Life::begin(1);
    let (effects, end) = undisturbed(&start);
    all_end_alike(&pairs(&effects, &CRASHES), &start, &end);
}

#[test]
#[ignore = "second tier"]
fn a_deletion_ends_the_same_after_two_faults_in_a_row() {
    let start = Life::begin_to_end(1);
    let (effects, end) = undisturbed(&start);
    all_end_alike(&pairs(&effects, &CRASHES), &start, &end);
}

#[test]
fn the_kit_reaches_every_action() {
    let mut registry = Registry::default();
    let sim = Sim::new(5, PlantedFlaw::None, false);
    sim.enable_automatic_recovery();
    let mut life = Life::begin_in(sim, 3, true);
    life.schedule.metrics().register(&mut registry);
    life.follow(Script::new());
    life.sim.set_failure_mode(FailureMode::Calm);
    life.sim.kill_member(&life.id, 1);
    life.schedule.crash();
    life.follow(Script::new());
    let changes = [Change::Upgrade, Change::Resize(5), Change::Resize(3), ON, PASSWORD, OFF, Change::Rotate(0)];
    for change in changes {
        life.sim.set_failure_mode(FailureMode::Calm);
        assert!(block_on(life.sim.client().change(&life.id, &change)).unwrap());
        life.follow(Script::new());
    }
    life.sim.set_failure_mode(FailureMode::Calm);
    let name = life.sim.good_snapshot_names(&life.id).first().cloned().unwrap();
    assert!(block_on(life.sim.client().change(&life.id, &Change::Restore(name))).unwrap());
    life.follow(Script::new());
    life.sim.lose_data(&life.id, 1);
    life.schedule.crash();
    life.follow(Script::new());
    life.sim.fill_backend(&life.id, 0);
    life.schedule.crash();
    life.follow(Script::new());
    life.sim.corrupt_member_keys(&life.id, 2);
    life.schedule.crash();
    life.follow(Script::new());
    life.sim.freeze_member(&life.id, 2);
    life.schedule.crash();
    life.follow(Script::new());
    for ordinal in [0, 1] {
        life.sim.lose_data(&life.id, ordinal);
    }
    life.schedule.crash();
    life.follow(Script::new());
    life.sim.set_failure_mode(FailureMode::Calm);
    block_on(life.sim.client().delete(&life.id)).unwrap();
    life.follow(Script::new());
    let mut text = String::new();
    encode(&mut text, &registry).unwrap();
    let actions = [
        "place",
        "issue_credentials",
        "deliver_certificates",
        "introduce_authority",
        "switch_authority",
        "withdraw_authority",
        "forget_authority",
        "install_version",
        "bootstrap",
        "latch_cluster",
        "restart_members",
        "add_to_cluster",
        "join_member",
        "promote_member",
        "remove_from_cluster",
        "move_leader",
        "roll_member",
        "drop_member",
        "take_upgrade_snapshot",
        "compact",
        "defragment",
        "disarm_space",
        "enable_auth",
        "set_root_password",
        "disable_auth",
        "quarantine",
        "disarm_corrupt",
        "end_unresponsive",
        "begin_recovery",
        "force_new_cluster",
        "stage_bump",
        "swap_bump",
        "end_recovery",
        "serve_endpoint",
        "start_monitoring",
        "create_backup_policy",
        "begin_restore",
        "fetch_snapshot",
        "back_up_replaced",
        "stage_restore",
        "commit_restore",
        "restore_members",
        "latch_restored",
        "check_restored",
        "keep_last_copy",
        "remove_endpoint",
        "stop_members",
        "remove_members",
        "forget",
    ];
    for action in actions {
        assert!(text.contains(&format!("action=\"{action}\",outcome=\"success\"")), "{action} was not reached");
    }
}
