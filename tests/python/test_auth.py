"""etcd's own authentication by the SDK: on, another password, off, in every way to be let in; with it on, day two; kills of serve amid it."""

import time

import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.files import below
from support.life import described, refused, unscheduled_snapshots
from support.server import installed_versions
from support.auth_cluster import Cluster, MODES
from support.waiting import until


def not_in_plain(server, *secrets):
    """No secret lies anywhere in what the service keeps and logs. What etcd itself keeps is its own."""
    kept = [path for path in below(server.data_dir) if path.is_file() and "runtime" not in path.relative_to(server.data_dir).parts]
    assert {"cetcd.db", "audit.log"} <= {path.name for path in kept}, kept
    for path in [*kept, server.log]:
        try:
            content = path.read_bytes()
        except FileNotFoundError:
            continue  # a temporary file that has been renamed since the listing
        for secret in secrets:
            assert secret.encode() not in content, f"{path} holds {secret}"


@pytest.mark.e2e
@pytest.mark.timeout(600)
@pytest.mark.parametrize("mode", MODES)
def test_auth_is_turned_on_and_off_and_the_password_changed(own_server, version, tmp_path, mode, e2e):
    server, size = own_server, 3 if e2e else 1
    cluster = Cluster(server, version, tmp_path, mode, size)
    denied = refused("OperationDenied", lambda: cluster.ask(EnableAuth=True, Name="not taken"))
    assert "Password" in str(denied) and described(Sdk(server), cluster.instance)["Name"] != "not taken"
    cluster.no_change(EnableAuth=False)
    # Kept for later.
    cluster.change(Password="first-of-all")
    assert cluster.open()
    cluster.change(EnableAuth=True)
    cluster.guarded_by("first-of-all")
    cluster.no_change(EnableAuth=True, Password="first-of-all")
    cluster.change(Password="second-of-all")
    cluster.guarded_by("second-of-all", former="first-of-all")
    assert cluster.healthy() is True
    # A service that starts anew knows the password before it looks.
    assert server.stop() == 0
    server.start()
    until("the instance is well after a restart", lambda: cluster.healthy() is True, 30)
    # SDK examples send `false` with every request.
    assert "DisableEtcdAuth" in str(refused("OperationDenied", lambda: cluster.ask(EnableAuth=False, Name="not taken")))
    cluster.guarded_by("second-of-all", former="first-of-all")
    cluster.turn_off()
    cluster.change(Password="third-of-all")
    assert cluster.open()
    cluster.change(EnableAuth=True)
    cluster.guarded_by("third-of-all", former="second-of-all")
    not_in_plain(server, "first-of-all", "second-of-all", "third-of-all")


@pytest.mark.e2e
@pytest.mark.timeout(600)
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.variant
def test_day_two_goes_on_with_auth_on(own_server, tmp_path, mode, e2e):
    if mode == "tls" and not e2e:
        pytest.skip("as `plain`, but for the way there: in the long form only")
    old, new = ([v for v in installed_versions() if v.startswith(line)] for line in ("v3.4.", "v3.5."))
    if not (old and new):
        pytest.skip("no etcd 3.4 and 3.5 here: scripts/versions --all")
    server, api = own_server, Sdk(own_server)
    cluster = Cluster(server, old[-1], tmp_path, mode)
    cluster.change(EnableAuth=True, Password="of-day-two")
    cluster.ctl("put", "kept", "since before", user="root:of-day-two")

    def follow(action, **params):
        api.call(action, {"InstanceId": cluster.instance, **params})
        until_idle(api, cluster.instance)
        assert cluster.ctl("get", "kept", "--print-value-only", user="root:of-day-two").stdout.strip() == "since before"
        cluster.guarded_by("of-day-two")

    follow("ResizeEtcdInstance", Size=3)
    cluster.version = new[0]
    follow("UpgradeEtcdInstance", EtcdVersion=new[0])
    snapshots = unscheduled_snapshots(api, cluster.instance)
    assert [snapshot["Name"].startswith(f"before-{new[0]}-") and snapshot["Size"] > 0 for snapshot in snapshots] == [True], snapshots
    if new[-1] != new[0]:
        # A later patch tells its status to root only, and lets nobody log in at a learner.
        cluster.version = new[-1]
        follow("UpgradeEtcdInstance", EtcdVersion=new[-1])
    follow("ModifyEtcdAttribute", Password="of-day-two", Name="the same password")
    follow("ModifyEtcdConfiguration", AutoCompactionSettings={"AutoCompactionMode": "revision", "AutoCompactionRetention": "1000"})
    for size in (1, 3):
        follow("ResizeEtcdInstance", Size=size)
    assert {task["LifeState"] for task in tasks_of(api, cluster.instance)} == {"done"}
    until("all is well", lambda: cluster.healthy() is True, 30)
    cluster.turn_off()
    assert cluster.open()


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_what_somebody_does_by_hand_is_put_right_only_where_the_owner_asked_for_it(own_server, version, tmp_path):
    cluster = Cluster(own_server, version, tmp_path, "plain")
    for words in (("user", "add", "root:by-hand"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
        cluster.ctl(*words)
    # Nobody asked the service for it: it stays, and the service says what it lacks.
    until("the owner is told what is missing", lambda: "ModifyEtcdAttribute" in str(cluster.healthy()), 30)
    assert cluster.lets_in("root:by-hand")
    refused("OperationDenied", lambda: cluster.ask(EnableAuth=False))
    refused("OperationDenied", lambda: cluster.ask(Password="a wrong one"))
    wait = [{"Name": "resourceId", "Values": [cluster.instance]}, {"Name": "taskType", "Values": ["modify_attribute"]}]
    api = Sdk(own_server)

    cluster.ask(Password="by-hand")
    until_idle(api, cluster.instance)
    states = sorted(task["LifeState"] for task in api.call("DescribeEtcdTasks", {"Filters": wait})["Tasks"])
    assert states == ["done"], states
    cluster.guarded_by("by-hand")
    until("it is well", lambda: cluster.healthy() is True, 10)
    cluster.change(EnableAuth=True, Password="by-the-api")
    cluster.guarded_by("by-the-api", former="by-hand")
    cluster.ctl("auth", "disable", user="root:by-the-api")
    until("auth is on again", cluster.auth_is_on, 60)
    cluster.guarded_by("by-the-api")


@pytest.mark.e2e
@pytest.mark.timeout(900)
@pytest.mark.parametrize("mode", ["certificates", "plain"])
@pytest.mark.variant
def test_changes_of_auth_survive_kill_9_of_serve_at_any_moment(own_server, version, tmp_path, chance, mode, e2e):
    server = own_server
    cluster = Cluster(server, version, tmp_path, mode, 3)
    password, former = "before", "wrong"
    cluster.change(EnableAuth=True, Password=password)
    for turn in range(10 if e2e else 2):
        for params in ({"Password": f"of-turn-{turn}"}, {"EnableAuth": False}, {"EnableAuth": True, "Password": f"again-{turn}"}):
            moment = chance.random() * 0.4
            if params.get("EnableAuth") is False:
                Sdk(server).extension("DisableEtcdAuth", {"InstanceId": cluster.instance})
            else:
                cluster.ask(**params)
            time.sleep(moment)
            server.kill()
            server.start()
            until_idle(Sdk(server), cluster.instance)
            if "Password" in params:
                password, former = params["Password"], password
            if params.get("EnableAuth", True):
                cluster.guarded_by(password, former)
            else:
                assert cluster.open()
            print(f"{params} with a kill after {moment * 1000:.0f} ms")
    assert {task["LifeState"] for task in tasks_of(Sdk(server), cluster.instance)} == {"done"}
    assert cluster.healthy() is True
