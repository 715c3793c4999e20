"""Restoring an instance that uses passwords without client certificates."""

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import etcdctl
from support.life import described, id_of
from support.members import health, problems
from support.store import forget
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
    check(restore("kept"))

    # A deletion by 0.8.0 has kept no password.
    server.stop()
    forget(server, f"/kept-passwords/{source.instance}")
    server.start()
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


def refuses_strangers(api, version, instance):
    return "user name is empty" in etcdctl(version, described(api, instance)["Endpoint"], None, "get", "key", check=False).stderr


@pytest.mark.timeout(240)
def test_copy_from_before_auth_enable_needs_the_password(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    source = Cluster(server, version, tmp_path, "plain")
    taken(api, source.instance, "open")
    source.change(EnableAuth=True, Password=PASSWORD)

    copy, output = restore_new(server, source, "open")
    assert refuses_strangers(api, version, copy)
    assert "cetcd turned it on before it opened the endpoint" in output, output
    assert not problems(api, copy)
    etcdctl(version, described(api, copy)["Endpoint"], None, "--user", f"root:{PASSWORD}", "get", "key")


@pytest.mark.variant
@pytest.mark.timeout(400)
def test_no_restore_ends_without_the_authentication_of_its_source(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    source = Cluster(server, version, tmp_path, "plain")
    taken(api, source.instance, "open")
    source.change(EnableAuth=True, Password=PASSWORD)
    taken(api, source.instance, "closed")

    def restore_in_place(instance, *flags):
        return output_of(server, "snapshot", "restore", instance, "open", "--replace", *flags)

    copy, output = restore_new(server, source, "closed")
    assert "authentication" not in output and "AuthKept" not in health(api, copy)
    for flags in ([], ["--restore-users"]):
        assert "authentication" not in restore_in_place(source.instance, *flags)
        source.guarded_by(PASSWORD)

    # The passwords of a deleted instance are gone, so root gets a random one.
    cetcd(server, "delete", source.instance)
    copy, output = restore_new(server, source, "open")
    assert refuses_strangers(api, version, copy) and "`cetcd auth password copy-open`" in output, output
    cetcd(server, "auth", "password", copy, CETCD_ROOT_PASSWORD=PASSWORD)
    endpoint = described(api, copy)["Endpoint"]
    etcdctl(version, endpoint, None, "--user", f"root:{PASSWORD}", "get", "key")

    # The owner of this copy turns authentication off, and later on with etcdctl.
    cetcd(server, "auth", "disable", copy)
    taken(api, copy, "open")
    restore_in_place(copy)
    assert not refuses_strangers(api, version, copy)
    etcdctl(version, endpoint, None, "auth", "enable")
    for flags in ([], ["--restore-users"]):
        restore_in_place(copy, *flags)
        assert refuses_strangers(api, version, copy) and "AuthKept" not in problems(api, copy)
