"""Kubernetes' controllers during the automatic defragmentation of their etcd."""

import pytest
from support.apiserver import apiserver
from support.changes import window_in
from support.clients import Sdk
from support.command import cetcd
from support.light_bed import needs_light_bed
from support.snapshots import one
from support.upkeep import MB, delete_and_compact, source_and_server, statuses, steps, write_megabytes
from support.waiting import RESTORE_TEST_TIMEOUT, until

pytestmark = [*needs_light_bed, pytest.mark.variant]


@pytest.mark.timeout(1500)
def test_controller_manager_keeps_its_lease_through_the_upkeep(version, tmp_path):
    with source_and_server(tmp_path / "source", version) as (source, server):
        write_megabytes(source, "/live/", 500)
        write_megabytes(source, "/old/", 600)
        delete_and_compact(source, "/old/")
        assert min(member["dbSizeInUse"] for member in statuses(source)) >= 500 * MB

        api = Sdk(server)
        instance = cetcd(server, "attach", "prod", "--endpoints", ",".join(source.urls), "--no-archive").strip()
        until("the first snapshot is tested", lambda: one(api, instance, "attached")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)

        flags = [f"--etcd-servers={','.join(source.urls)}"]
        with apiserver(tmp_path, version, "kube-system", flags, elects_leader=True) as (kubectl, _):

            def lease():
                return (kubectl.get("lease", "kube-controller-manager") or {}).get("spec", {})

            until("the controller manager leads", lambda: lease().get("holderIdentity"), 120)
            before = lease()

            cetcd(server, "settings", "prod", "--auto-defrag", "on", "--window", window_in(-1))
            until("every member is defragmented", lambda: len(steps(api, instance)) == 4, 600)
            assert [kind for kind, _ in steps(api, instance)] == ["Defragmented", "Defragmented", "LeaderMoved", "Defragmented"]

            # A controller manager that misses its deadline exits, and nothing starts it again.
            last = lease()["renewTime"]
            until("the lease is still renewed", lambda: lease()["renewTime"] != last)
            after = lease()
            assert (after["holderIdentity"], after["acquireTime"]) == (before["holderIdentity"], before["acquireTime"])
        assert max(member["dbSize"] for member in statuses(source)) < 600 * MB
