"""Commands on the service's host use its settings and accept names. Deleted and adopted instances can be restored."""

import shutil
import subprocess

import pytest
from support.clients import Sdk
from support.command import cetcd, environment_of
from support.etcd import Client
from support.life import credentials_of, described, quiet
from support.members import made
from support.minio import Minio
from support.server import BINARY, Server
from support.waiting import until

NO_METADATA = {"AWS_EC2_METADATA_DISABLED": "true"}


@pytest.fixture(scope="module")
def minio():
    with Minio() as started:
        yield started


def checks(server):
    done = subprocess.run([BINARY, "doctor"], capture_output=True, text=True, check=False, env=environment_of(server, **NO_METADATA))
    return {line[:12].strip(): line[12:].strip() for line in done.stdout.splitlines()}, done.stderr


@pytest.mark.parametrize("source", ["file", "variables", "aws-variables"])
@pytest.mark.variant
def test_host_commands_use_the_settings_of_the_service(minio, version, tmp_path, source):
    given = minio.settings(prefix=source)
    url, key, secret = (given[f"CETCD_BACKUP_{name}"] for name in ("URL", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
    aws = {"CETCD_BACKUP_URL": url, "AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, **NO_METADATA}
    server = Server({"file": NO_METADATA, "variables": given, "aws-variables": aws}[source])
    if source == "file":
        section = f'[backup]\nurl = "{url}"\naccess_key_id = "{key}"\nsecret_access_key = "{secret}"\n'
        server.config.write_text(f"{server.config.read_text()}\n{section}")
    with server:
        server.on_exit.callback(lambda: server.running() or server.start())
        instance, _, _ = made(server.start(), version, tmp_path, 1, name="orders")
        cetcd(server, "snapshot", "create", instance, "one")
        cetcd(server, "snapshot", "verify", instance, "one", **NO_METADATA)
        found, warnings = checks(server)
        assert found["backups"].startswith("ok") and not warnings
        assert server.stop() == 0
        cetcd(server, "snapshot", "download", "orders", "one", "--to", str(tmp_path / "one.db"), **NO_METADATA)
        assert (tmp_path / "one.db").stat().st_size > 0
        files = [path for path in server.data_dir.rglob("*") if path.is_file() and "members" not in path.parts]
        assert [path for path in files if secret.encode() in path.read_bytes()] == []

        for record in server.data_dir.rglob("settings.sealed"):
            record.write_bytes(record.read_bytes()[:-1])
        assert "settings.sealed: it is damaged" in checks(server)[1]
        server.start()
        assert not checks(server)[1]


def with_a_snapshot(server, version, directory):
    instance, etcd, files = made(server, version, directory, 1, name="orders", DiskSize=33)
    quiet(Sdk(server), instance)
    with Client(etcd["Endpoint"], files) as client:
        client.put("kept", "still here")
    cetcd(server, "snapshot", "create", instance, "last")
    return instance


def assert_restored_like_the_original(server, new, directory):
    api = Sdk(server)
    etcd = described(api, new)
    assert (len(etcd["Members"]), cetcd(server, "settings", new, "-o", "json")["DiskSize"]) == (1, 33)
    with Client(etcd["Endpoint"], credentials_of(api, new, directory / "new")) as client:
        assert client.get("kept") == "still here"


def test_a_deleted_instance_is_restored_by_its_last_name(own_server, version, tmp_path):
    server = own_server
    instance = with_a_snapshot(server, version, tmp_path)
    cetcd(server, "settings", instance, "--name", "renamed")
    cetcd(server, "delete", instance, "--no-final-snapshot")
    new = cetcd(server, "snapshot", "restore", instance, "last", "--new", "again").strip()
    assert_restored_like_the_original(server, new, tmp_path)
    assert cetcd(server, "snapshot", "list", "renamed", "-o", "name").split() == ["last"]
    cetcd(server, "snapshot", "verify", "renamed", "last")
    assert "no instance is named orders" in cetcd(server, "snapshot", "verify", "orders", "last", code=1)

    cetcd(server, "snapshot", "create", new, "second")
    cetcd(server, "settings", new, "--name", "renamed")
    cetcd(server, "snapshot", "verify", "renamed", "second")
    cetcd(server, "delete", new)
    for command in (["verify", "renamed", "last"], ["list", "renamed"]):
        refusal = cetcd(server, "snapshot", *command, code=1)
        assert instance in refusal and new in refusal


@pytest.mark.variant
def test_an_adopted_instance_is_restored_with_its_own_settings(own_server, version, tmp_path):
    instance = with_a_snapshot(own_server, version, tmp_path)
    (tmp_path / "key").write_bytes((own_server.data_dir / "master.key").read_bytes())
    with Server({"CETCD_STORE_MASTER_KEY": str(tmp_path / "key")}) as other:
        other.start()
        shutil.copytree(own_server.data_dir / "backups" / instance, other.data_dir / "backups" / instance)
        assert cetcd(other, "snapshot", "adopt", instance).split() == ["last"]
        until("the service lists the snapshot", lambda: not other.raw().call("DescribeEtcdBackups", {"InstanceId": instance}).code)
        assert "archive enable" not in cetcd(other, "archive", "status", instance)
        new = cetcd(other, "snapshot", "restore", instance, "last", "--new", "again").strip()
        assert_restored_like_the_original(other, new, tmp_path)
        cetcd(other, "snapshot", "verify", "orders", "last")
