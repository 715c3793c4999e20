"""Restoring an instance that uses passwords without client certificates into a new instance."""

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.life import described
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
    waiting = error.rsplit("`cetcd auth password ", 1)[1].split("`")[0]
    cetcd(server, "auth", "password", waiting, CETCD_ROOT_PASSWORD=PASSWORD)
    check(waiting)
    not_in_plain(server, PASSWORD)
