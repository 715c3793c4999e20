"""Drills: lives with disasters, in which the owner follows only cetcd's advice. `make drill` runs more seeds."""

import os

import pytest
from drill.advice import remedies
from drill.changes import Changes
from drill.disasters import Disasters
from drill.model import Model
from drill.plan import SETUPS, Plan
from drill.run import run
from support.server import needs_own_members

pytestmark = [needs_own_members, pytest.mark.timeout(1500)]

FAULTS = {
    "rolled_back_data": "hosted 1: write back-up delete-keys back-up roll-back lose-host",
    "accepted_loss": "hosted 1: write back-up image write back-up accept-loss lose-host",
    "detached_after_a_wipe": "attached 1: write back-up wipe-source:detached",
    "abandoned_host": "hosted 1: write back-up old-host-returns",
    "archive_ahead_of_a_migration": "migrating 3 archive: write image write lose-source:outdated",
    "site_lost_during_a_migration": "migrating 1: write back-up lose-site",
    "database_behind_its_log": "hosted 1: write outdate-database",
    "read_only_bucket": "hosted 1 archive s3: write lose-host:read-only",
    "empty_segment": "hosted 1 archive: write damage-segment:empty lose-members",
    "unmounted_storage": "hosted 1 archive: write storage-outage write lose-host",
    "clone_with_its_own_storage": "hosted 1 archive: write back-up image boot-copy:own-url",
    "older_image_beside_the_host": "hosted 1: image write back-up boot-copy",
    "clone_beside_the_host": "hosted 1 archive: write image boot-copy power-cut lose-host",
    "moved_host": "hosted 1: write move-host write back-up lose-host claim-storage",
    "move_with_overlap": "hosted 1 archive: write move-with-overlap write lose-host",
    "late_writes_of_the_old_host": "hosted 1 archive: write back-up move-with-overlap:late",
    "copied_volume": "hosted 1 archive: write back-up copy-files write discard-copies lose-host",
    "reverted_twice": "hosted 1: image write back-up revert-host write write write back-up revert-host write back-up lose-members",
    "image_from_before_a_restore": "hosted 1: write image back-up delete-keys roll-back write back-up outdate-host",
}


def chosen_plans():
    if steps := os.environ.get("CETCD_TEST_DRILL_STEPS"):
        return {"steps": Plan.parse(steps)}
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


def test_seeds_reach_every_kind_and_step_and_can_be_repeated():
    plans = [Plan.of_seed(seed) for seed in range(1000)]
    assert len({(plan.kind, plan.size, plan.archive) for plan in plans[: len(SETUPS)]}) == 12
    used = {step.rstrip("&").partition(":")[0].replace("-", "_") for plan in plans for step in plan.steps}
    assert used == {name for name in (*vars(Changes), *vars(Disasters)) if not name.startswith("_")}
    assert [Plan.parse(str(plan)) for plan in plans] == plans


def test_model_refuses_older_rejected_and_invented_data():
    model = Model()
    for revision, value in enumerate(["old", "saved", "unsaved", "rejected"], 2):
        model.advance({"key": value}, revision)
        if value != "unsaved":
            model.now.copies.add(f"backup-{revision}")
    model.return_to(model.history[-2])
    assert not model.acceptable({"key": "saved"})
    model.members_have(None)
    accepted = [value for value in ("old", "saved", "unsaved", "rejected", "invented") if model.acceptable({"key": value})]
    assert accepted == ["saved", "unsaved"]


def test_only_complete_remedies_are_followed():
    text = (
        "See `cetcd logs a`. Run `cetcd restore ID OLD --new NAME` or `cetcd restore ID --at latest --new NAME`.\n  Next: cetcd recover a"
    )
    assert remedies(text, "a", "b", "/data") == [("restore", "a", "--at", "latest", "--new", "b"), ("recover", "a")]
