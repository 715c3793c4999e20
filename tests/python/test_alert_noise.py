"""Harmless events that must not notify anybody, or not repeatedly."""

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.disk import leave_free, server_with_mount
from support.life import quiet
from support.members import health, problems
from support.progress import caught_up, stored_history
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, needs_own_members
from support.waiting import until
from test_archive_attached import Watched
from test_attach import served
from test_attach_data_loss import kill_all, local_source, put, start_all
from test_production import checks

pytestmark = [pytest.mark.variant, pytest.mark.timeout(600)]


@needs_own_members
def test_free_space_around_the_threshold_alerts_once(version):
    with Receiver() as receiver:
        settings = {
            **NO_RATE_LIMIT,
            "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}",
            "CETCD_ALERTS_AFTER_SECONDS": "0",
            "CETCD_MONITOR_INTERVAL_SECONDS": "1",
        }
        with server_with_mount("2g", settings=settings) as (server, disk):
            instance = cetcd(server, "create", "orders", "--size", "1", "--version", version).strip()
            api = Sdk(server)
            quiet(api, instance)

            # The reason rounds the free space up to 64 MiB.
            for free, shown in [(250, 256), (262, 320)] * 2:
                leave_free(disk, free << 20)
                reason = f"less than {shown} MiB"
                until(reason, lambda reason=reason: reason in health(api, instance).get("HostDiskLeft", {}).get("Reason", ""))
                until("one alert fires", lambda: receiver.heard("HostDiskLeft") == ["firing"])
            assert "clears at 320 MiB" in checks(server)["disk space"]["Finding"]

            leave_free(disk, 400 << 20)
            until("it resolves", lambda: receiver.heard("HostDiskLeft") == ["firing", "resolved"])


def test_compacted_and_restarted_cluster_warns_only_after_a_gap(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served() as server:
        # A doubled revision would renew the fingerprint.
        put(source, "key", 12)
        subject = Watched(server, source, tmp_path)

        def history():
            return stored_history(server, subject.id)

        def write_compact_and_restart(is_archived):
            with subject.client() as client:
                client.put("key", "overwritten")
                revision = client.put("key", "last")
            if is_archived:
                caught_up(server, subject.id, "archive", revision=revision)
            source.etcdctl("compact", "--physical", str(revision))
            kill_all(source)
            if is_archived:
                until("the outage is noticed", lambda: "ClusterAccessible" in problems(subject.api, subject.id), 60)
            start_all(source)
            return revision

        until("the watch is recorded", lambda: history().get("stretch"), 60)
        revision = write_compact_and_restart(is_archived=True)
        caught_up(server, subject.id, "fingerprint", revision=revision)
        until("no snapshot is held", lambda: not history().get("unconfirmed"), 60)
        assert "HistoryConfirmed" not in health(subject.api, subject.id)

        server.kill()
        write_compact_and_restart(is_archived=False)
        server.start()
        until("the doubt is reported", lambda: "HistoryConfirmed" in problems(subject.api, subject.id), 180)
