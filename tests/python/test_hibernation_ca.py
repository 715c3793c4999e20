"""A user's CA that expires while its instance is hibernated."""

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.life import described
from support.members import health
from support.user_ca import YEAR, Certificate
from support.waiting import until
from test_user_ca import create


@pytest.mark.variant
@pytest.mark.timeout(200)
@pytest.mark.waits(25)
def test_expired_ca_is_replaced_in_hibernation(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    team = Certificate(tmp_path / "team", Certificate(tmp_path / "root", seconds=10 * YEAR), seconds=30)
    instance, endpoint = create(server, version, team)
    client = team.client("app")
    etcdctl(version, endpoint, client, "put", "key", "kept")
    cetcd(server, "hibernate", instance, "--skip-backup")

    until("the CA expires", lambda: "clients cannot connect" in health(api, instance).get("ClientCaValid", {}).get("Reason", ""), 90)
    advice = f"cetcd credentials rotate {instance}"
    assert advice in cetcd(server, "status", instance)
    assert advice in cetcd(server, "wake", instance, "--no-wait", code=3)
    team.renew(YEAR)
    cetcd(server, "credentials", "rotate", instance, "--client-ca", str(team.folder))
    assert described(api, instance)["Status"] == "hibernated"
    cetcd(server, "wake", instance)
    assert etcdctl(version, endpoint, client, "get", "key", "--print-value-only").stdout == "kept\n"
