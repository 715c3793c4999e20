"""Releasing an instance whose members are processes."""

import base64
import contextlib
import json
import re
import shlex
import ssl
import subprocess
import urllib.request
from pathlib import Path

import pytest
from support import processes
from support.changes import SteadyWriter
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl
from support.guides import commands
from support.life import creation, described, refused, wait_until_running
from support.members import made, member_processes
from support.waiting import until


def settings_of(unit):
    """The settings of a systemd unit. Of a repeated one, the last counts."""
    return dict(line.split("=", 1) for line in unit.read_text().replace("\\\n", "").splitlines() if "=" in line)


@contextlib.contextmanager
def owner_of(server, log):
    """Gives a function that starts a unit as systemd would. At the end, stops the members that cetcd no longer stops."""
    started = []

    def start(unit):
        settings = settings_of(unit)
        if "ExecStartPre" in settings:
            subprocess.run(shlex.split(settings["ExecStartPre"].removeprefix("-")), check=True)
        with open(log, "ab") as output:
            command, folder = shlex.split(settings["ExecStart"]), settings.get("WorkingDirectory")
            started.append(subprocess.Popen(command, cwd=folder, env={}, stdin=subprocess.DEVNULL, stdout=output, stderr=output))
        return started[-1]

    try:
        yield start
    finally:
        for process in started:
            process.kill()
            process.wait()
        if server.running():
            server.kill()
        processes.end_all(server.data_dir)


def addresses(server, instance):
    return {member.flag("listen-client-urls") for member in member_processes(server, instance).values()}


def knows_version(url, certificates):
    """A new cluster has the version 3.0 until its leader has heard from all members."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    context.load_cert_chain(certificates / "client.pem", certificates / "client.key")
    with urllib.request.urlopen(f"{url}/version", timeout=10, context=context) as response:
        return json.load(response)["etcdcluster"] not in ("not_decided", "3.0.0")


def test_released_members_compact_unless_the_owner_keeps_all_history(own_server, version):
    instance = cetcd(own_server, "create", "orders", "--size", "1", "--version", version, "-o", "json")["InstanceId"]

    def retentions():
        files = Sdk(own_server).extension("ReleaseEtcdInstance", {"InstanceId": instance})["Files"]
        texts = [base64.b64decode(file["Content"]).decode() for file in files if file["Path"].endswith(("/flags", "-etcd-0.service"))]
        return re.findall(r"--auto-compaction-retention=(\w+)", "\n".join(texts))

    assert retentions() == ["1h", "1h"]
    for kept, expected in (("all", []), ("2h", ["2h", "2h"])):
        cetcd(own_server, "settings", instance, "--keep-history", kept)
        assert retentions() == expected


@pytest.mark.timeout(240)
def test_released_members_keep_serving_and_restart_from_the_files(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, name="orders")
    endpoint, written = etcd["Endpoint"], server.home / "orders-release"
    members, reserved = member_processes(server, instance), {etcd["Endpoint"], *addresses(server, instance)}
    # Only then does a snapshot record its etcd version, which the import at the end relies on.
    until("the cluster has decided its version", lambda: all(knows_version(url, certificates) for url in reserved))
    dry_run, release = (shlex.split(line)[1:] for line in commands("docs/guides/release.md", "Release"))

    # Each of these leaves the instance managed.
    cetcd(server, *dry_run)
    assert not written.exists()
    (tmp_path / "file").write_text("")
    assert "not empty" in cetcd(server, "release", instance, "--write", str(tmp_path), code=1)
    assert "--write" in cetcd(server, "release", instance, "--write", str(tmp_path / "file/below"), code=1)
    assert api.extension("ReleaseEtcdInstance", {"InstanceId": instance})["Files"]
    refused("OperationDenied", lambda: api.extension("ReleaseEtcdInstance", {"InstanceId": instance, "Checksum": "0" * 64}))
    assert json.loads(server.get("/release-snapshot")[1])["Response"]["Error"]["Code"] == "AuthFailure.TokenFailure"
    api.extension("EnableEtcdInstanceDeletionProtection", {"InstanceId": instance})
    assert "protected" in cetcd(server, *release, code=3)
    api.extension("DisableEtcdInstanceDeletionProtection", {"InstanceId": instance})
    assert described(api, instance)["Status"] == "running"

    with owner_of(server, tmp_path / "owner.log") as start:
        with SteadyWriter([endpoint], certificates) as writer:
            assert "PRIVATE KEY" not in (printed := output_of(server, *release, "--output=json")) and "Files" not in printed
            assert cetcd(server, "list", "--output", "json") == []
            assert all(path.stat().st_mode & 0o077 == 0 for path in [written, *written.rglob("*")])
            until("the download is audited", lambda: '"Snapshot":true' in (server.data_dir / "audit.log").read_text())
            server.kill()
            server.start()
            writer.wait_for(20)
            assert member_processes(server, instance) == members
            assert server.stop() == 0

            subprocess.run(["sh", written / "renew.sh"], check=True)
            for name, member in members.items():
                member.kill(15)
                until(f"{name} has exited", lambda name=name: name not in member_processes(server, instance))
                start(written / f"systemd/{name}.service")
                with Client(member.flag("listen-client-urls"), certificates) as client:
                    until(f"{name} serves again", client.answers)
                restarted = member_processes(server, instance)[name]
                assert restarted.argv[1:] == tuple((written / name / "flags").read_text().splitlines())
                assert Path(restarted.flag("cert-file")).read_text() == (written / name / "tls/server.crt").read_text()
                writer.wait_for(20)

            # Like systemd, start the gateway again until cetcd's endpoint process has freed the address.
            unit, gateway = written / f"systemd/{instance}-endpoint.service", None

            def gateway_serves():
                nonlocal gateway
                if gateway is None or gateway.poll() is not None:
                    gateway = start(unit)
                routes = json.loads((server.data_dir / "runtime/endpoint/status.json").read_text())["routes"]
                with Client(endpoint, certificates) as client:
                    return instance not in routes and client.answers() and gateway.poll() is None

            until("the gateway has taken over the endpoint", gateway_serves)
            for proxy in server.processes("endpoint"):
                proxy.kill()
            writer.wait_for(20)
        writer.nothing_lost()

        renewed = ["--cacert", written / "client/ca.crt", "--cert", written / "client/client.crt", "--key", written / "client/client.key"]
        etcdctl(version, endpoint, None, *map(str, renewed), "put", "renewed", "yes")

        # With every member down, cetcd neither starts one nor gives its address to another instance.
        gateway.kill()
        for member in member_processes(server, instance).values():
            member.kill()
        until("all members have exited", lambda: not member_processes(server, instance))
        server.start()
        copy = cetcd(server, "import", str(written / "snapshot.db"), "--new", "copy", "--size", "1").strip()
        assert not reserved & {described(Sdk(server), copy)["Endpoint"], *addresses(server, copy)}
        assert "steady/" in cetcd(server, "ctl", copy, "--", "get", "steady/", "--prefix", "--limit", "1")
        cetcd(server, "delete", copy)
        assert not member_processes(server, instance)
        assert all((Path(member.flag("data-dir")) / "member/snap/db").exists() for member in members.values())


@pytest.mark.timeout(120)
@pytest.mark.variant
def test_store_from_before_the_release_leaves_the_member_alone(own_server, version, tmp_path):
    server = own_server
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    members = member_processes(server, instance)
    cetcd(server, "store", "backup", str(tmp_path / "before.db"))
    with owner_of(server, tmp_path / "owner.log"):
        cetcd(server, "release", instance, "--write", str(tmp_path / "released"))
        assert server.stop() == 0
        for file in server.data_dir.glob("cetcd.db*"):
            file.unlink()
        assert "released after the copy" in output_of(server, "store", "restore", str(tmp_path / "before.db"))
        server.start()
        until("the old records are dropped", lambda: cetcd(server, "list", "--output", "json") == [])
        assert member_processes(server, instance) == members
        with Client(etcd["Endpoint"], certificates) as client:
            client.put("key", "value")


@pytest.mark.timeout(120)
@pytest.mark.variant
def test_released_instance_is_attached_again(own_server, version, tmp_path):
    instance, etcd, _ = made(own_server, version, tmp_path, 1)
    with owner_of(own_server, tmp_path / "owner.log"):
        cetcd(own_server, "release", instance, "--write", str(tmp_path / "released"))
        files = tmp_path / "released/client"
        flags = [f"--cacert={files}/ca.crt", f"--cert={files}/client.crt", f"--key={files}/client.key"]
        assert "Took the snapshot" in output_of(own_server, "attach", "again", "--endpoints", etcd["Endpoint"], *flags)


@pytest.mark.timeout(120)
@pytest.mark.parametrize("https", [True, False])
@pytest.mark.variant
def test_health_check_passes_on_a_password_only_instance(own_server, https, version, tmp_path):
    api, security = Sdk(own_server), {"SecuritySettings": {"Https": https, "ClientCertAuth": False}}
    instance = api.call("CreateEtcdInstance", creation(version, 1, AdvancedSettings=security))["InstanceId"]
    wait_until_running(api, instance)
    cetcd(own_server, "auth", "enable", instance, "--password-stdin", stdin="A-root-password-1\n")
    with owner_of(own_server, tmp_path / "owner.log"):
        cetcd(own_server, "release", instance, "--write", str(tmp_path / "released"))
        (check,) = (line for line in (tmp_path / "released/README.md").read_text().splitlines() if line.rstrip("'").endswith("health"))
        subprocess.run(["sh", "-c", check], cwd=tmp_path / "released", check=True)
