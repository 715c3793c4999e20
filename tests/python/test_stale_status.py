"""While no control plane leads, nothing reports an instance as healthy."""

import contextlib
import json
import os
import subprocess

from support.by_hand import ByHand
from support.clients import Sdk
from support.command import cetcd, environment_of
from support.life import described
from support.members import health, made, member_processes
from support.replicas import url_of
from support.server import BINARY, Server, needs_own_members
from support.waiting import until


def service_check(server):
    done = subprocess.run([BINARY, "doctor", "-o", "json"], capture_output=True, text=True, check=False, env=environment_of(server))
    return next(check for check in json.loads(done.stdout) if check["Name"] == "service")


@needs_own_members
def test_without_a_leader_nothing_looks_healthy(version, tmp_path):
    (tmp_path / "master.key").write_bytes(os.urandom(32))
    with ByHand(tmp_path / "store", version, 1) as store, contextlib.ExitStack() as ends:
        settings = {
            "CETCD_STORE_URL": url_of(store),
            "CETCD_STORE_MASTER_KEY": str(tmp_path / "master.key"),
            "CETCD_BACKUP_URL": f"file://{tmp_path}/backups",
        }
        # The members are processes of the first server, so the second never leads.
        host, follower = Server(settings), Server(settings)
        ends.enter_context(host)
        instance, _, _ = made(host.start(), version, tmp_path, 1, name="orders")
        ends.enter_context(follower)
        ends.callback(follower.stop)
        api = Sdk(follower.start())
        cetcd(follower, "wait", "orders", "--for", "healthy", "--timeout", "60")

        host.kill()
        for process in member_processes(host, instance).values():
            process.kill()
        try:
            until("the instance is not shown as running", lambda: described(api, instance)["Status"] == "abnormal")
            assert [member["Status"] for member in described(api, instance)["Members"]] == ["Unknown"]
            conditions = health(api, instance)
            assert not conditions["MembersObserved"]["Holds"] and "Quorum" not in conditions
            for command in (["status"], ["status", "orders"], ["get", "orders"]):
                shown = cetcd(follower, *command)
                assert "no control plane has been the leader" in shown and " is healthy" not in shown and "Running" not in shown
            assert "0/1" in cetcd(follower, "list") and "the state of the members is unknown" in cetcd(follower, "list")
            assert "no control plane" in cetcd(follower, "wait", "orders", "--for", "healthy", "--timeout", "1", code=1)
            check = service_check(follower)
            assert check["State"] == "failed" and "no control plane" in check["Finding"]
            assert "\ncetcd_leader 0" in follower.get("/metrics")[1]
        finally:
            host.start()
        cetcd(follower, "wait", "orders", "--for", "healthy", "--timeout", "60")
        assert described(api, instance)["Status"] == "running" and member_processes(host, instance)
        assert service_check(follower)["State"] == "ok"

        store.kill(0)
        try:
            assert "metadata store" in cetcd(follower, "wait", "orders", "--for", "healthy", "--timeout", "1", code=3)
        finally:
            store.revive(0)
        until("the store answers again", lambda: not host.raw().call("DescribeEtcdQuota").code, 60)
