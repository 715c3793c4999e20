"""Requests and limits of members that run as processes."""

import json
import re
import subprocess
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.members import health, made, member_processes
from support.server import BINARY, NO_RATE_LIMIT, Server
from support.waiting import until

pytestmark = pytest.mark.variant


def test_requests_and_limits_are_set_checked_and_removed(own_server, version, tmp_path):
    instance, _, _ = made(own_server, version, tmp_path, 1)
    shown = cetcd(own_server, "settings", instance, "--requests", "cpu=0.25", "--limits", "cpu=1500m,memory=512Mi", "-o", "json")
    assert shown["Resources"] == {"CpuRequest": "250m", "CpuLimit": "1500m", "MemoryRequest": "512Mi", "MemoryLimit": "512Mi"}
    assert (shown["Cpu"], shown["Mem"]) == (2, 1)
    assert "such as `512Mi`" in cetcd(own_server, "settings", instance, "--limits", "memory=512m", code=3)
    assert "at most once" in cetcd(own_server, "settings", instance, "--limits", "disk=1Gi", code=2)
    assert cetcd(own_server, "settings", instance, "--limits", "", "-o", "json")["Resources"] is None


def member_limits(server):
    done = subprocess.run([BINARY, "doctor", "-o", "json"], env=environment_of(server), capture_output=True, check=False)
    return next(check for check in json.loads(done.stdout) if check["Name"] == "member limits")


def test_limits_that_are_not_enforced_are_reported_everywhere(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_RUNTIME_ENFORCE_LIMITS": "false"}) as server:
        instance, _, _ = made(server.start(), version, tmp_path, 1)
        shown = output_of(server, "settings", instance, "--limits", "memory=512Mi")
        assert re.search(r"Applied +partly", shown)
        assert "runtime.enforce_limits = true" in shown
        assert cetcd(server, "settings", instance, "-o", "json")["LimitsEnforced"] is False

        check = member_limits(server)
        assert check["State"] == "warning"
        assert "runtime.enforce_limits = true" in check["Finding"]

        assert cetcd(server, "settings", instance, "--limits", "", "-o", "json")["LimitsEnforced"] is None
        assert member_limits(server)["State"] == "ok"


def memory_limit(server, instance):
    """The limit that the kernel applies to the instance's only member."""
    (member,) = member_processes(server, instance).values()
    groups = dict(line.split(":", 2)[1:] for line in Path(f"/proc/{member.pid}/cgroup").read_text().splitlines())
    file = f"memory{groups['memory']}/memory.limit_in_bytes" if "memory" in groups else f"{groups['']}/memory.max"
    text = Path(f"/sys/fs/cgroup/{file}").read_text().strip()
    return None if text == "max" or int(text) > 1 << 40 else int(text)


def test_memory_limit_that_never_applied_kills_no_member(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_RUNTIME_ENFORCE_LIMITS": "false"}) as server:
        large, running, certificates = made(server.start(), version, tmp_path / "large", 1, name="large")
        small, _, _ = made(server, version, tmp_path / "small", 1, name="small")
        cetcd(server, "settings", large, "--limits", "memory=64Mi")
        cetcd(server, "settings", small, "--limits", "memory=1Gi")

        # etcd keeps every key in memory.
        keys = [f"{number}{'k' * (1 << 17)}" for number in range(640)]
        with Client(running["Endpoint"], certificates) as client:
            for key in keys:
                client.put(key, "kept", timeout=60)

        def reason():
            return health(Sdk(server), large)["ResourcesLimited"]["Reason"]

        def status():
            return " ".join(cetcd(server, "status", large).split())

        def assert_serves_without_the_limit():
            cetcd(server, "wait", large, "--for", "serving")
            assert memory_limit(server, large) is None
            with Client(running["Endpoint"], certificates) as client:
                assert client.get(keys[-1], timeout=60) == "kept"

        server.stop()
        del server.settings["CETCD_RUNTIME_ENFORCE_LIMITS"]
        server.start()
        until("the status is new", lambda: "turned off" not in reason())
        if "cgroup" in reason() or len(Path("/proc/swaps").read_text().splitlines()) > 1:
            pytest.skip("needs writable cgroups and no swap")

        cetcd(server, "restart", large, "--yes")
        assert_serves_without_the_limit()
        until("the status has the advice", lambda: re.search(r"limit of 64 MiB has never applied.* has used about .* Raise it", status()))
        assert "has never applied" in member_limits(server)["Finding"]
        until("the small one is limited", lambda: memory_limit(server, small) == 1 << 30, 120)

        cetcd(server, "settings", large, "--limits", "memory=64Mi", "--no-wait")
        until("the limit that was set again applies", lambda: "OOM-killed. Its memory limit is 64 MiB" in status(), 120)
        cetcd(server, *re.search(r"`cetcd (cancel .*?)`", status())[1].split())
        assert_serves_without_the_limit()


@pytest.mark.e2e
def test_advice_after_oom_kills_brings_the_data_back(e2e, request, version, tmp_path):
    if not e2e:
        pytest.skip("only in the long form")
    server = request.getfixturevalue("own_server")
    instance, running, certificates = made(server, version, tmp_path, 1)
    is_enforced = cetcd(server, "settings", instance, "--limits", "memory=2Gi", "-o", "json").get("LimitsEnforced")
    if is_enforced is False or len(Path("/proc/swaps").read_text().splitlines()) > 1:
        pytest.skip("needs writable cgroups and no swap")

    # etcd keeps every key in memory, so the member cannot start with a lower limit.
    keys = [f"{number}{'k' * (1 << 17)}" for number in range(640)]
    with Client(running["Endpoint"], certificates) as client:
        for key in keys:
            client.put(key, "kept", timeout=60)
    cetcd(server, "settings", instance, "--limits", "memory=64Mi", "--no-wait")

    def advice():
        status = " ".join(cetcd(server, "status", instance).split())
        return "OOM-killed. Its memory limit is 64 MiB" in status and status

    status = until("the status names the OOM kill", advice, 120)
    assert status.index("OOM-killed") < status.index("Next:"), status
    assert "cetcd recover" not in status
    cetcd(server, *re.search(r"`cetcd (cancel .*?)`", status)[1].split())

    cetcd(server, "wait", instance, "--for", "serving")
    with Client(running["Endpoint"], certificates) as client:
        assert client.get(keys[-1], timeout=60) == "kept"
