"""A prepaid instance whose lease has ended, where that keeps clients out; and what instances have used."""

import csv
import io
from datetime import UTC, datetime, timedelta

from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.life import described
from support.members import health, made
from support.server import server_fixture
from support.store import edit
from support.waiting import until

PREPAID = {"ChargeType": "PREPAID", "ChargePrepaid": {"Period": 1, "RenewFlag": "NOTIFY_AND_MANUAL_RENEW"}}


strict_server = server_fixture({"CETCD_CHARGING_ON_EXPIRY": "isolate"})


def end_lease(server, instance):
    """As if a month had passed: the record says that it was paid for until the first of January."""
    assert server.stop() == 0
    edit(server, f"/instances/{instance}", lambda record: record["spec"]["charge"].update(paid_until="2026-01-01T00:00:00Z"))
    server.start()


def test_clients_are_let_in_again_once_an_instance_whose_lease_has_ended_is_renewed(strict_server, version, tmp_path):
    server, api = strict_server, Sdk(strict_server)
    instance, etcd, certificates = made(server, version, tmp_path, 1, **PREPAID)

    def is_let_in():
        return etcdctl(version, etcd["Endpoint"], certificates, "put", "a", "1", check=False).returncode == 0

    assert is_let_in()
    end_lease(server, instance)
    until("the instance to be isolated", lambda: described(api, instance)["Status"] == "isolated" and not is_let_in())
    told = health(api, instance)["LeaseRuns"]
    assert not told["Holds"] and "2026-01-01" in told["Reason"]
    assert "renew" in cetcd(server, "resize", instance, "3", code=3).lower()

    cetcd(server, "renew", instance, "--months", "2")
    until("clients to be let in", lambda: described(api, instance)["Status"] == "running" and is_let_in())

    rows = list(csv.DictReader(io.StringIO(cetcd(server, "usage", "--csv"))))
    assert all(row["InstanceId"] == instance and row["InstanceName"] == etcd["Name"] for row in rows), rows


def test_billing_changes_keep_the_paid_time(strict_server, version, tmp_path):
    server, api = strict_server, Sdk(strict_server)
    manual, automatic = "NOTIFY_AND_MANUAL_RENEW", "NOTIFY_AND_AUTO_RENEW"
    instance, _, _ = made(server, version, tmp_path, 1, ChargeType="PREPAID", ChargePrepaid={"Period": 12, "RenewFlag": manual})

    def expiry():
        return api.extension("DescribeEtcdCharge", {"InstanceId": instance})["ExpiresAt"]

    def modify(**params):
        api.call("ModifyEtcdConfiguration", {"InstanceId": instance, **params})
        return expiry()

    paid = expiry()
    assert modify(PrepaidConfig={"Period": 1, "RenewFlag": automatic}) == paid
    assert modify(ChargeType="POSTPAID_BY_HOUR") is None
    assert modify(ChargeType="PREPAID", PrepaidConfig={"Period": 1, "RenewFlag": automatic}) > paid

    def as_stored_by_an_earlier_release(record):
        """Monthly, renewed automatically once, and without `paid_until`."""
        record["created_at"] = f"{datetime.now(UTC) - timedelta(days=34):%Y-%m-%dT%H:%M:%SZ}"
        del record["spec"]["charge"]["paid_until"]

    assert server.stop() == 0
    edit(server, f"/instances/{instance}", as_stored_by_an_earlier_release)
    server.start()
    paid = expiry()
    assert datetime.fromisoformat(paid) > datetime.now(UTC) + timedelta(days=20)
    assert modify(PrepaidConfig={"Period": 1, "RenewFlag": manual}) == paid
