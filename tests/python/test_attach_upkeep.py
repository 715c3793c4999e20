"""The automatic defragmentation of an attached cluster, which needs its owner's consent."""

import pytest
from support.changes import window_in
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import health
from support.upkeep import MB, delete_and_compact, leader_of, source_and_server, statuses, steps, write_megabytes
from support.waiting import until


def reason(api, instance, kind):
    return health(api, instance).get(kind, {}).get("Reason", "")


def test_consent_lets_cetcd_defragment_the_leader_after_a_transfer(version, tmp_path):
    with source_and_server(tmp_path, version) as (source, server):
        write_megabytes(source, "/old/", 110)
        delete_and_compact(source, "/old/")
        # Only the leader stays fragmented, which saves the pauses between members.
        leader = leader_of(source)
        source.etcdctl("defrag", endpoints=[url for number, url in enumerate(source.urls) if number != leader])
        before = source.state()

        api = Sdk(server)
        attach = ["attach", "prod", "--endpoints", ",".join(source.urls)]
        instance = cetcd(server, *attach, "--no-archive").strip()
        twin = cetcd(server, "attach", "twin", "--endpoints", source.urls[0], "--no-archive", "--yes").strip()
        assert "is off" in output_of(server, "settings", "prod", "--window", window_in(-1))
        until("the fragmentation is reported", lambda: "fragmented" in reason(api, instance, "Fragmentation"))

        assert "another instance is attached" in output_of(server, "settings", "prod", "--auto-defrag", "on")
        until("the status names the obstacle", lambda: "another instance is attached" in reason(api, instance, "Fragmentation"))
        assert steps(api, instance) == []

        cetcd(server, "delete", twin, "--yes")
        until("the upkeep is done", lambda: len(steps(api, instance)) == 2, 90)
        (transfer, _), defragmentation = steps(api, instance)
        assert (transfer, defragmentation) == ("LeaderMoved", ("Defragmented", f"{instance}-etcd-{leader}"))
        assert leader_of(source) != leader and source.state() == before
        assert max(one["dbSize"] for one in statuses(source)) < 10 * MB
        assert "ModifyEtcdMaintenance" in [record["Action"] for record in cetcd(server, "audit", "list", "--output", "json")]

        assert output_of(server, "defrag", "prod").count(" before, ") == 3
        assert cetcd(server, "settings", "prod", "--output", "json")["AutoDefrag"] is True
        assert "Automatic defragmentation is off" in output_of(server, *attach, "--update", "--accept-new-cluster")
        assert cetcd(server, "settings", "prod", "--output", "json")["AutoDefrag"] is False


@pytest.mark.variant
def test_status_names_etcds_option_if_history_fills_the_quota(version, tmp_path):
    with source_and_server(tmp_path, version, f"--quota-backend-bytes={20 * MB}") as (source, server):
        # Small values, because etcd rewrites whole pages and so grows in large steps.
        while min(one["dbSizeInUse"] for one in statuses(source)) < 15 * MB:
            for _ in range(8):
                source.etcdctl("put", "big", stdin="x" * (MB // 10))
        api = Sdk(server)
        instance = cetcd(server, "attach", "prod", "--endpoints", ",".join(source.urls), "--no-archive").strip()
        cetcd(server, "settings", "prod", "--auto-defrag", "on", "--window", window_in(-1))

        until("the option is named", lambda: "--auto-compaction-retention" in reason(api, instance, "QuotaLeft"))
        assert source.etcdctl("get", "big", "--rev=2", "--keys-only").stdout.strip() == "big"
