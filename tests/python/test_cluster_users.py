"""Users and roles of a cluster, managed by the command line: each client may do what its role allows, and no more."""

import pytest
from support.command import cetcd
from support.etcd import etcdctl
from support.members import made
from support.waiting import until


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster-users")
    instance, etcd, _ = made(server, version, folder, 1)
    cetcd(server, "auth", "enable", instance, "--password-stdin", stdin="correct-horse\n")
    yield instance, etcd["Endpoint"], folder
    cetcd(server, "delete", instance)


def issued(server, instance, folder, *user):
    """A certificate of its own for a program, under the names that `etcdctl` is given."""
    place = folder / "-".join(("issued", *user[1:]))
    cetcd(server, "credentials", "issue", instance, *user, "--write", str(place), "--accept-bypass")
    for name, written in (("ca.pem", "ca.crt"), ("client.pem", "client.crt")):
        (place / name).write_text((place / written).read_text())
    return place


def test_a_user_may_do_what_its_role_allows_by_password_and_by_certificate(server, version, cluster):
    instance, endpoint, folder = cluster
    cetcd(server, "auth", "role", "set", instance, "app", "--prefix", "readwrite=/app/", "--key", "read=/shared")
    cetcd(server, "auth", "user", "set", instance, "ann", "--role", "app", "--password-stdin", stdin="hunter2\n")
    nameless, named = issued(server, instance, folder), issued(server, instance, folder, "--user", "ann")

    def refused(*arguments):
        return "permission denied" in etcdctl(version, endpoint, *arguments, check=False).stderr

    for certificates, login in ((nameless, ("--user", "ann:hunter2")), (named, ())):
        assert etcdctl(version, endpoint, certificates, *login, "put", "/app/one", "1").stdout == "OK\n"
        assert not refused(certificates, *login, "get", "/shared")
        assert refused(certificates, *login, "put", "/shared", "2")

    listed = cetcd(server, "auth", "user", "list", instance, "--output", "json")
    assert {user["Name"]: user["Roles"] for user in listed} == {"ann": ["app"], "root": ["root"]}
    assert "readwrite /app/*, read /shared" in cetcd(server, "auth", "role", "list", instance)
    cetcd(server, "auth", "role", "delete", instance, "app")
    until("its rights to end", lambda: refused(named, "get", "/app/one"))
    cetcd(server, "auth", "user", "delete", instance, "ann")
    assert [user["Name"] for user in cetcd(server, "auth", "user", "list", instance, "--output", "json")] == ["root"]


def test_what_the_service_needs_itself_stays(server, cluster):
    instance = cluster[0]
    assert "root" in cetcd(server, "auth", "user", "delete", instance, "root", code=3)
    assert "role `none` does not exist" in cetcd(server, "auth", "user", "set", instance, "bob", "--role", "none", code=4)
