"""Importing a snapshot into members that are pods."""

from support.bed import members, needs_bed
from support.clients import Sdk
from support.imports import expect_same_keys, filled, imported, keys_of, warnings
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import one

pytestmark = needs_bed


def test_snapshot_with_authentication_is_imported_into_a_pod(pod_server, version, chance, tmp_path):
    with filled(tmp_path, version, chance) as source:
        keys = keys_of(version, source.url)
        for words in ("user add root:secret", "role add root", "user grant-role root root", "auth enable"):
            source.ctl(*words.split())
        snapshot = source.save(tmp_path / "snapshot.db", "--user", "root:secret")
    api, result = Sdk(pod_server), imported(pod_server, snapshot, "--vpc", "vpc-abcd1234")
    assert warnings(result) == {"AuthEnabled"} and len(members(result["InstanceId"])) == 1
    expect_same_keys(api, result, keys, tmp_path)
    until("the restore test has passed", lambda: one(api, result["InstanceId"], "imported")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)
