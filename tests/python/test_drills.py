"""Drills: lives with disasters, in which the owner follows only cetcd's advice. `make drill` runs more seeds."""

import json
import os
import re
import subprocess

import pytest
from drill.actions import LEFT_OUT, SENT_AT_THE_START, SENT_BY
from drill.advice import remedies
from drill.model import Access, Model, View
from drill.plan import PAIRS, SETUPS, Plan, name_of
from drill.reports import resolved_alerts
from drill.run import STEP_CLASSES, run
from support.server import BINARY, ROOT, needs_own_members

pytestmark = [needs_own_members, pytest.mark.timeout(1500)]

FAULTS = {
    "rolled_back_data": "hosted 1: write back-up delete-keys back-up roll-back lose-host",
    "accepted_loss": "hosted 1: write back-up image write back-up accept-loss lose-host",
    "detached_after_a_wipe": "attached 1: write back-up wipe-source:detached",
    "wipe_with_writes_past_the_backup": "attached 1 s3: cli:killed lease lease end-lease all-clear write wipe-source",
    "abandoned_host": "hosted 1: write back-up old-host-returns",
    "archive_ahead_of_a_migration": "migrating 3 archive: write image write lose-source:outdated",
    "site_lost_during_a_migration": "migrating 1: write back-up lose-site",
    "database_behind_its_log": "hosted 1: write outdate-database",
    "read_only_bucket": "hosted 1 archive s3: write lose-host:read-only",
    "empty_segment": "hosted 1 archive: write damage-segment:empty lose-members",
    "unmounted_storage": "hosted 1 archive: write storage:away write all-clear write lose-host",
    "clone_with_its_own_storage": "hosted 1 archive: write back-up image boot-copy:own-url",
    "older_image_beside_the_host": "hosted 1: image write back-up boot-copy",
    "clone_beside_the_host": "hosted 1 archive: write image boot-copy power-cut lose-host",
    "moved_host": "hosted 1: write move-host write back-up lose-host claim-storage",
    "move_with_overlap": "hosted 1 archive: write move-with-overlap write lose-host",
    "late_writes_of_the_old_host": "hosted 1 archive: write back-up move-with-overlap:late",
    "copied_volume": "hosted 1 archive: write back-up copy-files write discard-copies lose-host",
    "reverted_twice": "hosted 1: image write back-up revert-host write write write back-up revert-host write back-up lose-members",
    "image_from_before_a_restore": "hosted 1: write image back-up delete-keys roll-back write back-up outdate-host",
    "deletion_during_a_restore": "hosted 1: grant back-up dismiss grant cross:restore:delete:check_etcd",
    "import_across_a_restore": "hosted 1 archive: import-keys back-up cross:import:restore:2",
    "undo_of_a_cut_import": "hosted 1 archive: import-keys:service-killed",
    "password_changed_with_etcdctl": "hosted 1 password: write change-password back-up",
    "changed_password_without_hashes": "hosted 1 v3.4.23: grant back-up delete-keys change-password roll-back",
    "member_that_never_starts": "hosted 3: block-member",
    "deletion_on_a_full_disk": "hosted 1: write back-up disk:full write delete-instance all-clear",
    "deletion_under_a_late_clock": "hosted 1: write back-up clock:behind write delete-instance all-clear",
    "wal_without_its_database": "hosted 1 archive: write back-up lose-database",
    "final_snapshot_after_a_week": "hosted 1: clock:right write back-up write delete-instance:a-week",
    "database_ahead_of_its_wal": "hosted 3: write image write outdate-wal",
    "wrong_clock_after_a_deletion": "hosted 1: clock:right write delete-instance:wrong-clock",
    "recovery_on_a_small_disk": "hosted 3: write image write disk:small lose-quorum:outdated all-clear",
    "permission_of_the_role_root": "hosted 1: grant grant-root back-up delete-keys grant-root:revoked roll-back",
    "quarantines_of_neighbours": "hosted 1: storage:away delete-neighbours all-clear",
    "neighbours_on_a_small_disk": "hosted 1: disk:small delete-neighbours all-clear",
    "snapshot_of_a_copy": "hosted 1: write copy",
    "name_of_a_deleted_user": "hosted 1: grant dismiss grant:again",
    "certificate_before_authentication": "hosted 1: issue-early",
    "user_deleted_after_a_rollback": "hosted 1: grant image write back-up outdate-members:dismiss",
    "user_deleted_after_the_last_backup": "hosted 1: grant back-up dismiss lose-members",
    "watch_after_an_accepted_loss": "attached 1: write image write back-up accept-loss",
    "watch_after_a_restore_without_a_bump": "hosted 1 v3.4.23: write back-up delete-keys roll-back",
}
STEPS = {name.replace("_", "-") for actor in STEP_CLASSES for name in vars(actor) if not name.startswith("_")}


def chosen_plans():
    if steps := os.environ.get("CETCD_TEST_DRILL_STEPS"):
        return {"steps" + f"-{number}" * bool(number): Plan.parse(line) for number, line in enumerate(steps.splitlines())}
    seeds = []
    for part in os.environ.get("CETCD_TEST_DRILL_SEEDS", "0,1,6").split(","):
        first, _, end = part.partition("..")
        seeds += range(int(first), int(end or int(first) + 1))
    return {f"seed-{seed}": Plan.of_seed(seed) for seed in seeds}


PLANS = chosen_plans()


@pytest.mark.variant
@pytest.mark.parametrize("name", PLANS)
def test_advice_leads_to_the_newest_data(name, tmp_path, version):
    run(PLANS[name], name, tmp_path, version)


@pytest.mark.variant
@pytest.mark.parametrize("name", FAULTS)
def test_known_fault_stays_fixed(name, tmp_path, version):
    run(Plan.parse(FAULTS[name]), name, tmp_path, version)


def test_seeds_reach_every_kind_step_and_crossing_and_can_be_repeated():
    plans = [Plan.of_seed(seed) for seed in range(4000)]
    steps = {step for plan in plans for step in plan.steps}
    assert len({(plan.kind, plan.size, "archive" in plan.options) for plan in plans[: len(SETUPS)]}) == 12
    assert set(map(name_of, steps)) == STEPS
    assert steps >= {f"cross:{first}:{second}" for first, second in PAIRS}
    assert [Plan.parse(str(plan)) for plan in plans] == plans


def test_each_changing_action_is_drilled_simulated_or_excused():
    schema = json.loads(subprocess.run([BINARY, "api", "schema"], capture_output=True, check=True).stdout)
    changing = {name for name, action in schema["x-actions"].items() if action["x-changes"]}
    sources = "".join(file.read_text() for file in (ROOT / "crates/sim/src").rglob("*.rs"))
    simulated = set(re.findall(r"\b(\w+)Request\b", sources))
    drilled = SENT_BY.keys() | SENT_AT_THE_START

    assert not changing - drilled - simulated - LEFT_OUT.keys(), "add a step, or list the action with its reason in drill/actions.py"
    assert drilled <= changing
    assert LEFT_OUT.keys() <= changing - drilled
    assert set(SENT_BY.values()) <= STEPS


def test_model_refuses_older_rejected_and_invented_data():
    model = Model()
    for revision, value in enumerate(["old", "saved", "unsaved", "rejected"], 2):
        model.advance({"key": value}, revision)
        if value != "unsaved":
            model.now.copies.add(f"backup-{revision}")
    model.return_to(model.history[-2])
    assert not model.acceptable(View({"key": "saved"}, 9))
    model.members_have(None)
    accepted = [value for value in ("old", "saved", "unsaved", "rejected", "invented") if model.acceptable(View({"key": value}, 9))]
    assert accepted == ["saved", "unsaved"]


def test_model_excuses_only_writes_that_no_copy_has():
    model = Model()
    model.acknowledge(1, 2)
    model.mark().copies.add("backup")
    model.acknowledge(2, 3)
    model.mark()

    def accepted():
        return [writes for writes in ([], [1], [2], [1, 2]) if model.acceptable(View({}, 9, dict.fromkeys(writes, 2), last_write=2))]

    assert accepted() == [[1, 2]]
    model.members_have(None)
    assert accepted() == [[1], [1, 2]]


def test_deleted_user_may_return_only_in_a_copy_that_names_it():
    model = Model()
    model.access = Access(users=frozenset({"dismissed"}))
    backup = model.mark()
    model.access = Access(users=frozenset({"hired"}), deleted_users=frozenset({"dismissed"}))
    newest = model.mark()
    view = View({}, 9, users=frozenset({"dismissed"}))

    assert model.user_objections(backup, view, {"dismissed"}) == []
    assert model.user_objections(backup, view, set()) == ["the deleted user dismissed is back"]
    assert model.user_objections(newest, view, {"dismissed"}) == ["the user hired is missing", "the deleted user dismissed is back"]


@pytest.mark.parametrize(
    ("notifications", "resolved"),
    [
        ("firing:warning resolved:warning firing:warning", {"Alert"}),
        ("firing:warning firing:critical resolved:warning", set()),
        ("firing:warning resolved:warning firing:critical", set()),
        ("resolved:warning firing:warning", set()),
    ],
)
def test_change_of_severity_is_no_resolution(notifications, resolved):
    parts = [one.split(":") for one in notifications.split()]
    alerts = [{"status": status, "labels": {"alertname": "Alert", "condition": "Quorum", "severity": level}} for status, level in parts]
    assert resolved_alerts(alerts) == resolved


def test_only_complete_remedies_are_followed():
    text = (
        "See `cetcd logs a`. Run `cetcd restore ID OLD --new NAME` or `cetcd restore ID --at latest --new NAME`.\n  Next: cetcd recover a"
    )
    assert remedies(text, "a", "b", "/data") == [("restore", "a", "--at", "latest", "--new", "b"), ("recover", "a")]
