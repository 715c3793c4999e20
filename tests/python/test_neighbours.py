"""What others on the same machine do: carry our marker, stop the endpoint process, take all of its connections."""

import os
import shutil
import signal
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.clients import Sdk
from support.etcd import Client
from support.life import quiet
from support.members import health, made, member_processes
from support.server import ROOT, needs_own_members
from support.waiting import until

NOBODY = 65534


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    instance, etcd, certificates = made(server, version, tmp_path_factory.mktemp("neighbours"), 1)
    quiet(Sdk(server), instance)  # the restore test of a first backup would be among the processes
    return server, instance, etcd["Endpoint"], certificates


@contextmanager
def carrying(marker, command=("sleep", "600"), **others):
    """A process that carries the marker of a folder, and is none of ours."""
    process = subprocess.Popen(command, env={"PATH": os.environ["PATH"], "CETCD_MEMBER": str(marker)}, cwd="/",
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **others)
    try:
        yield process
        assert process.poll() is None, "it is a stranger's process, and was ended"
    finally:
        process.kill()
        process.wait()


def writes(endpoint, certificates):
    try:
        with Client(endpoint, certificates) as client:
            client.put("neighbours", str(time.monotonic()), 1)
        return True
    except Exception:  # noqa: BLE001  whatever it is, nobody is served
        return False


@needs_own_members
def test_a_strangers_process_with_a_members_marker_does_not_keep_it_down(cluster):
    server, instance, endpoint, certificates = cluster
    member, = member_processes(server, instance).values()
    folder = server.data_dir / "runtime/members" / instance / "0"
    endpoint_folder = server.data_dir / "runtime/endpoint"
    users = [{}, {"user": NOBODY}] if os.geteuid() == 0 else [{}]
    with carrying(folder, **users[0]), carrying(folder, **users[-1]), carrying(endpoint_folder):
        member.kill()
        until("the member is started again", lambda: [p for p in member_processes(server, instance).values() if p.pid != member.pid])
        until("clients are served", lambda: writes(endpoint, certificates), 30)
        assert "ignoring a process that has" in server.log.read_text()


@needs_own_members
@pytest.mark.variant
def test_scripts_end_what_serve_started_and_no_strangers_process(cluster):
    server, instance, _, _ = cluster
    folder = server.data_dir / "runtime/members" / instance / "0"
    with carrying(folder), carrying(folder, ["tail", "-f", f"{folder}/log/etcd.log"]):
        found = subprocess.run(["bash", "-c", f". {ROOT}/scripts/lib.sh; cetcd_processes {server.data_dir}"],
                               capture_output=True, text=True, check=True).stdout.split("\n")
    ours = {f"{process.pid} {'serve' if process.kind == 'serve' else 'member'}" for process in server.processes()}
    assert set(filter(None, found)) == ours


@pytest.mark.variant
def test_scripts_end_the_member_of_a_restore_test_that_a_killed_serve_left(tmp_path):
    folder = tmp_path / "drills/drill-left"
    folder.mkdir(parents=True)
    (folder / "lock").touch()
    with subprocess.Popen(["etcd", "-f", folder / "lock"], executable=shutil.which("tail"), env={"CETCD_DRILL": str(folder)}) as left:
        try:
            until("it shows its environment", lambda: Path(f"/proc/{left.pid}/environ").read_bytes())
            found = subprocess.check_output(["bash", "-c", f". {ROOT}/scripts/lib.sh; cetcd_processes {tmp_path}"], text=True)
        finally:
            left.kill()
    assert found == f"{left.pid} member\n"


def test_make_down_refuses_the_clusters_of_another_checkout(tmp_path):
    here, there = tmp_path / "here", tmp_path / "there"
    for checkout in (here, there):
        shutil.copytree(ROOT / "scripts", checkout / "scripts")
        (checkout / ".cetcd").mkdir()
        (checkout / ".cetcd/.made-by-make-up").write_text(f"{checkout}\n")
    refused = subprocess.run([here / "scripts/down"], capture_output=True, text=True,
                             env=os.environ | {"CETCD_DATA_DIR": str(there / ".cetcd")})
    assert refused.returncode == 1 and "unset CETCD_DATA_DIR" in refused.stderr, refused
    assert (here / ".cetcd").exists() and (there / ".cetcd").exists()


@pytest.mark.variant
def test_an_endpoint_process_that_is_stopped_is_replaced_and_reported(cluster):
    server, instance, endpoint, certificates = cluster
    until("clients are served", lambda: writes(endpoint, certificates))  # one try has a second only
    stopped, = server.processes("endpoint")
    stopped.kill(signal.SIGSTOP)
    begun = time.monotonic()
    api = Sdk(server)

    def raised():
        told = api.extension("DescribeEtcdEvents", {"InstanceId": instance, "Filters": [{"Name": "type", "Values": ["ConditionRaised"]}]})
        return any("no response" in event["Reason"] for event in told["Events"] or [])

    # The condition says it for about a second. Its event is written with it, and stays.
    until("the condition says it", lambda: not health(api, instance)["EndpointServing"]["Holds"] or raised(), 20, 0.05)
    until("clients are served again", lambda: writes(endpoint, certificates), 30, 0.05)
    print(f"clients were served again {time.monotonic() - begun:.1f} s after the endpoint process was stopped")
    assert [process.pid for process in server.processes("endpoint")] != [stopped.pid]
    until("the condition holds again", lambda: health(api, instance)["EndpointServing"]["Holds"], 20)
    assert raised(), api.extension("DescribeEtcdEvents", {"InstanceId": instance})


@pytest.mark.variant
def test_one_address_that_takes_all_connections_keeps_no_other_out(own_server, version, tmp_path):
    """Neither by connections that it never uses, nor is the other way: what was connected before goes on."""
    server = own_server
    server.stop()
    server.settings["CETCD_LIMITS_CONNECTIONS_PER_INSTANCE"] = "64"
    server.start()
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    host, port = etcd["Endpoint"].removeprefix("https://").split(":")
    with Client(etcd["Endpoint"], certificates) as before:
        before.put("before", "1")
        greedy = [socket.create_connection((host, int(port)), source_address=("127.0.0.1", 0)) for _ in range(100)]
        try:
            api = Sdk(server)
            until("the condition says it", lambda: not health(api, instance)["ConnectionsLeft"]["Holds"], 20)
            until("another client gets in", lambda: writes(etcd["Endpoint"], certificates), 20)
            before.put("before", "2")
        finally:
            for connection in greedy:
                connection.close()
