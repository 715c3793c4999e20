"""etcd as the metadata store: three control planes, and the way there and back."""

import json
from types import SimpleNamespace

import pytest
from support.by_hand import ByHand
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client, etcdctl
from support.life import described, refused
from support.members import made, member_processes
from support.replicas import expect_ordered, leader, paused_amid_a_roll, replicated, takeover, url_of
from support.server import Server, free_port, needs_own_members
from support.waiting import until


@pytest.fixture(scope="module")
def three(version, tmp_path_factory):
    directory = tmp_path_factory.mktemp("replicas")
    with replicated(directory, version) as (servers, store):
        instance, etcd, certificates = made(servers[1], version, directory)
        yield SimpleNamespace(servers=servers, store=store, instance=instance, client=lambda: Client(etcd["Endpoint"], certificates))


def written_and_read(three, rounds):
    apis = [Sdk(server) for server in three.servers]
    for number in range(rounds):
        apis[number % 3].call("ModifyEtcdAttribute", {"InstanceId": three.instance, "Description": f"number {number}"})
        assert described(apis[(number + 1) % 3], three.instance)["Description"] == f"number {number}"


def test_what_one_replica_wrote_the_next_one_reads(three):
    written_and_read(three, 30)


def test_a_key_pair_counts_at_every_replica_at_once(three):
    first, second, _ = three.servers
    pair = cetcd(first, "account", "key", "create", "--output", "json")
    ask = lambda: second.raw().call("DescribeEtcdQuota", secret_id=pair["SecretId"], secret_key=pair["SecretKey"]).code
    assert not ask()
    cetcd(first, "account", "key", "disable", pair["SecretId"])
    assert ask().startswith("AuthFailure")


@pytest.mark.parametrize(("action", "more"), [("ModifyEtcdAttribute", {"Description": "once"}), ("DescribeEtcdCredentials", {})])
def test_a_request_of_signature_v1_cannot_be_repeated_at_another_replica(three, action, more):
    first, second = (server.raw() for server in three.servers[:2])
    form = first.form(action, {"InstanceId": three.instance, **more})
    assert not first.post_form(form).code
    again = second.send("POST", "/", form, {"Host": first.host, "Content-Type": "application/x-www-form-urlencoded"})
    assert "rejected as a replay" in again.message


def test_a_field_of_a_newer_release_survives(three):
    key = f"/instances/{three.instance}"
    with Client(three.store.urls()[0], None) as store:
        store.put(key, json.dumps({**json.loads(store.get(key)), "from_the_future": [1]}))
        written_and_read(three, 2)
        assert json.loads(store.get(key))["from_the_future"] == [1]


def test_another_acts_when_the_leader_is_killed(three):
    takeover(three.servers, three.instance)
    until_idle(Sdk(three.servers[0]), three.instance)


@pytest.mark.variant
def test_a_leader_that_was_paused_does_nothing_when_it_wakes_up(three):
    with paused_amid_a_roll(three.servers, three.instance) as others:
        until_idle(Sdk(others[0]), three.instance)
    expect_ordered(three.servers[0].data_dir / "runtime/journal.log")
    assert leader(three.servers) in others


@pytest.mark.variant
def test_no_request_fails_when_the_store_loses_any_member(three):
    for place in range(3):
        three.store.kill(place)
        written_and_read(three, 4)
        three.store.revive(place)


@pytest.mark.variant
def test_without_a_quorum_of_the_store_clusters_go_on_and_the_api_says_so_and_all_heals(three):
    server = three.servers[0]
    for place in (0, 1):
        three.store.kill(place)
    try:
        assert "metadata store" in str(refused("ServiceUnavailable", lambda: described(Sdk(server), three.instance)))
        # Readiness follows a periodic write test, which may fail later than the request did.
        until("it is not ready", lambda: server.get("/readyz")[0] == 503, 20)
        with three.client() as client:
            client.put("meanwhile", "it serves")
        next(iter(member_processes(server, three.instance).values())).kill()
    finally:
        three.store.revive(0, 1)
    until("the member is back", lambda: len(member_processes(server, three.instance)) == 3)
    until_idle(Sdk(server), three.instance)


def test_a_control_plane_without_the_master_key_is_refused(three, tmp_path):
    arguments = ["serve", "--data-dir", str(tmp_path / "data"), "--listen", f"127.0.0.1:{free_port()}", "--store", url_of(three.store)]
    assert "master key is missing" in cetcd(three.servers[0], *arguments, code=1)
    (tmp_path / "key").write_bytes(bytes(32))
    assert "encrypted with another master key" in cetcd(three.servers[0], *arguments, "--master-key", str(tmp_path / "key"), code=1)


@needs_own_members
@pytest.mark.variant
def test_a_store_moves_to_etcd_and_is_lost_there_and_recovered_and_moves_back(own_server, version, tmp_path):
    server = own_server
    instance, _, _ = made(server, version, tmp_path, 1)

    def heals():
        for process in member_processes(server, instance).values():
            process.kill()
        server.start()
        until("the member is back", lambda: member_processes(server, instance))
        until_idle(Sdk(server), instance)

    with ByHand(tmp_path / "store", version, 1) as store:
        server.stop()
        assert "store migrate" in cetcd(server, "serve", "--store", url_of(store), code=1)
        cetcd(server, "store", "migrate", "--store", url_of(store))
        with Server({"CETCD_STORE_URL": url_of(store), "CETCD_STORE_MASTER_KEY": str(server.data_dir / "master.key")}) as other:
            other.on_exit.callback(other.start().stop)
            assert described(Sdk(other), instance) and "cannot become the control plane leader" in other.log_tail(), "the members are not its own"
        heals()
        until("the leader has made a copy", lambda: list(server.data_dir.glob("runtime/*/cetcd.db")))
        server.stop()
        etcdctl(version, store.urls()[0], None, "del", "--prefix", "")
        assert "has lost the records" in cetcd(server, "serve", code=1)
        cetcd(server, "store", "recover")
        cetcd(server, "store", "migrate", "--store", url_of(store))
        cetcd(server, "store", "migrate", "--to-sqlite")
    heals()
