"""A forced recovery uses no revision twice, or says that it may."""

import shutil

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.disk import leave_free, server_with_mount
from support.etcd import Client, WatchCancelled
from support.life import quiet
from support.members import client_url, made, member_processes, problems, wipe
from support.server import NO_RATE_LIMIT, VERSIONS, Server, needs_own_members
from support.waiting import until

pytestmark = needs_own_members


def lose_quorum(server, instance, certificates):
    """Leaves one member, which has the key `/kept` and has missed 20 later writes. Returns the revision of the last one."""
    survivor, *others = member_processes(server, instance).values()
    server.stop()
    with Client(client_url(survivor), certificates, connect_ms=5000) as client:
        client.put("/kept", "before")
        client.get("/kept")
    survivor.kill()

    with Client(client_url(others[0]), certificates, connect_ms=5000) as client:
        until("the others have a leader", client.answers, 30)
        seen = max(client.put(f"/watched/lost-{number}", "lost") for number in range(20))
    for process in others:
        process.kill()
        wipe(process)

    api, plan = Sdk(server.start()), {"InstanceId": instance, "DryRun": True}
    until("a survivor is found", lambda: api.extension("RecoverEtcdInstance", plan)["Recoverable"], 60)
    return seen


def test_watch_from_before_a_recovery_gets_a_compaction_error(own_server, version, tmp_path):
    server = own_server
    instance, etcd, certificates = made(server, version, tmp_path)
    seen = lose_quorum(server, instance, certificates)

    said = output_of(server, "recover", instance, "--yes")
    with Client(etcd["Endpoint"], certificates, connect_ms=5000) as client:
        written = [client.put(f"/watched/new-{number}", "new") for number in range(26)]
        assert min(written) > seen and client.get("/kept") == "before"
        with pytest.raises(WatchCancelled):
            next(client.watch("/watched/", seen + 1, []))
    assert "The revision jumped to" in said and "must restart" not in said, said
    until("the instance is healthy", lambda: not problems(Sdk(server), instance), 60)


@pytest.mark.variant
def test_revision_jumps_on_a_small_disk(version, tmp_path):
    with server_with_mount("2g", settings=NO_RATE_LIMIT) as (server, disk):
        instance, etcd, certificates = made(server, version, tmp_path)
        quiet(Sdk(server), instance)
        seen = lose_quorum(server, instance, certificates)
        leave_free(disk, 190 << 20)

        cetcd(server, "recover", instance, "--yes", "--no-wait")
        with Client(etcd["Endpoint"], certificates, connect_ms=5000) as client:
            until("the endpoint opens", client.answers, 90)
            assert client.put("/watched/new", "new") > seen

        leave_free(disk, 1 << 30)
        until("the new members have joined", lambda: not problems(Sdk(server), instance), 120)


@pytest.mark.variant
def test_archive_and_backups_continue_after_the_bump(own_server, version, tmp_path):
    server = own_server
    instance, _, certificates = made(server, version, tmp_path)
    quiet(Sdk(server), instance)
    cetcd(server, "archive", "enable", instance)
    cetcd(server, "auth", "enable", instance, CETCD_ROOT_PASSWORD="a long enough password")
    lose_quorum(server, instance, certificates)
    api = Sdk(server)

    assert "The revision jumped to" in output_of(server, "recover", instance, "--skip-archive", "--yes")
    cetcd(server, "kv", "put", instance, "/kept", "after")
    cetcd(server, "snapshot", "create", instance, "after")
    until("the replaced data is deleted", lambda: not list(server.data_dir.glob(f"runtime/replaced/{instance}/*")), 60)
    until("the instance is healthy", lambda: not problems(api, instance), 60)

    cetcd(server, "delete", instance, "--no-final-snapshot")
    cetcd(server, "restore", instance, "--at", "latest", "--new", "copy", "--size", "1")
    assert cetcd(server, "kv", "get", "copy", "/kept").strip() == "after"


@pytest.mark.variant
def test_failed_bump_opens_the_cluster_and_says_so(version, tmp_path):
    versions = tmp_path / "versions"
    shutil.copytree(VERSIONS / version, versions / version)
    settings = {"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_ETCD_DOWNLOAD": "false", "CETCD_ETCD_SEARCH_PATH": "false"}
    with Server({**NO_RATE_LIMIT, **settings}, remote=False) as server:
        instance, etcd, certificates = made(server.start(), version, tmp_path)
        quiet(Sdk(server), instance)
        tool = versions / version / "etcdutl"
        real = tool.rename(tool.with_name("real"))
        tool.write_text(f'#!/bin/sh\ncase "$*" in *--bump-revision=*) echo "Error: broken tool"; exit 1;; esac\nexec {real} "$@"\n')
        tool.chmod(0o755)
        lose_quorum(server, instance, certificates)

        said = output_of(server, "recover", instance, "--yes")
        assert "clients with watches must restart" in said.lower() and "broken tool" in said, said
        until_idle(Sdk(server), instance)
        with Client(etcd["Endpoint"], certificates, connect_ms=5000) as client:
            assert client.get("/kept") == "before"
        assert not list(server.data_dir.rglob("data.making"))
