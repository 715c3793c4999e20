"""Restoring an instance that uses passwords without client certificates."""

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import etcdctl
from support.life import described, id_of
from support.members import health, problems
from test_auth import Cluster, not_in_plain
from test_backups import taken

PASSWORD = "password-in-the-snapshot"


@pytest.mark.variant
@pytest.mark.timeout(240)
def test_copy_uses_a_stored_supplied_or_later_root_password(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    source = Cluster(server, version, tmp_path, "plain")
    source.ctl("put", "key", "kept")
    source.change(EnableAuth=True, Password=PASSWORD)
    taken(api, source.instance, "s")
    source.change(Password="changed-after-the-snapshot")

    def restore(name, *flags, **options):
        return cetcd(server, "snapshot", "restore", source.instance, "s", "--new", name, "--timeout", "60", *flags, **options).strip()

    def check(copy):
        until_idle(api, copy)
        read = etcdctl(version, described(api, copy)["Endpoint"], None, "--user", f"root:{PASSWORD}", "get", "key", "--print-value-only")
        assert read.stdout == "kept\n"

    check(restore("stored"))
    cetcd(server, "delete", source.instance)
    check(restore("supplied", "--password-stdin", stdin=PASSWORD))

    error = restore("later", code=1, CETCD_ROOT_PASSWORD="wrong")
    assert "timed out" not in error, error
    assert "`cetcd auth password later`" in error, error
    cetcd(server, "auth", "password", "later", CETCD_ROOT_PASSWORD=PASSWORD)
    check(id_of(api, "later"))
    not_in_plain(server, PASSWORD)


def restore_new(server, source, snapshot):
    """Returns the new instance and everything that the command printed."""
    output = output_of(server, "snapshot", "restore", source.instance, snapshot, "--new", f"copy-{snapshot}", "--size", "1")
    return output.split()[-1], output


@pytest.mark.timeout(240)
def test_copy_from_before_auth_enable_is_reported(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    source = Cluster(server, version, tmp_path, "plain")
    taken(api, source.instance, "open")
    source.change(EnableAuth=True, Password=PASSWORD)

    copy, output = restore_new(server, source, "open")
    assert "anyone who can reach the endpoint" in output and "`cetcd auth enable copy-open`" in output, output
    assert not health(api, copy)["AuthKept"]["Holds"]
    cetcd(server, "auth", "enable", copy, CETCD_ROOT_PASSWORD=PASSWORD)
    assert "AuthKept" not in problems(api, copy)
    assert etcdctl(version, described(api, copy)["Endpoint"], None, "get", "key", check=False).returncode


@pytest.mark.variant
@pytest.mark.timeout(400)
def test_only_restores_that_end_without_auth_are_reported(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    source = Cluster(server, version, tmp_path, "plain")
    taken(api, source.instance, "open")
    source.change(EnableAuth=True, Password=PASSWORD)
    taken(api, source.instance, "closed")

    def restore_in_place(instance):
        return output_of(server, "snapshot", "restore", instance, "open", "--replace")

    copy, output = restore_new(server, source, "closed")
    assert "authentication" not in output and "AuthKept" not in health(api, copy)
    # cetcd turns authentication on again before it opens the endpoint.
    assert "authentication" not in restore_in_place(source.instance)
    source.guarded_by(PASSWORD)

    cetcd(server, "delete", source.instance)
    copy, output = restore_new(server, source, "open")
    assert "authentication off" in output
    cetcd(server, "auth", "disable", copy)
    assert "AuthKept" not in problems(api, copy)

    # The owner of this copy turns authentication on with etcdctl.
    taken(api, copy, "open")
    cetcd(server, "auth", "password", copy, CETCD_ROOT_PASSWORD=PASSWORD)
    for command in (["user", "add", f"root:{PASSWORD}"], ["auth", "enable"]):
        etcdctl(version, described(api, copy)["Endpoint"], None, *command)
    assert "authentication off" in restore_in_place(copy)
