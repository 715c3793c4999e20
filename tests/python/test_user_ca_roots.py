"""A user's CA that moves from one root to another."""

import pytest
from support.clients import Sdk
from support.etcd import etcdctl
from support.life import refused
from support.user_ca import YEAR, Certificate
from test_user_ca import connects, create, rotate


@pytest.mark.timeout(200)
@pytest.mark.variant
def test_clients_of_both_roots_work_until_one_is_dropped_explicitly(own_server, version, tmp_path):
    api = Sdk(own_server)
    old_root, new_root = (Certificate(tmp_path / name, seconds=10 * YEAR) for name in ("old-root", "new-root"))
    team = Certificate(tmp_path / "team", old_root)
    instance, endpoint = create(own_server, version, team)
    old, old_client = team.parameter(), team.client("old")
    team.issuer = new_root
    team.renew(2 * YEAR)
    new, new_client = team.parameter(), team.client("new")

    rotate(api, instance, ClientCa={**new, "Certificate": new["Certificate"] + old["Certificate"], "Root": new["Root"] + old["Root"]})
    assert connects(endpoint, old_client), "this client follows only the first path"
    for credentials in (old_client, new_client):
        etcdctl(version, endpoint, credentials, "put", "key", "value")

    message = str(refused("OperationDenied", lambda: rotate(api, instance, ClientCa=new)))
    assert "old-root" in message and "--overlap 0" in message
    rotate(api, instance, ClientCa=new, OverlapSeconds=0)
    assert connects(endpoint, new_client) and not connects(endpoint, old_client, 1.0)
