"""One account cannot use the buckets or all the public ports of the others."""

import random

import pytest
from support.command import cetcd
from support.server import Server
from support.waiting import until
from test_access import CREATION, As, code_of, refused
from test_policy_checks import ACCOUNT, root_of


def other_account(server):
    """Returns a new account's number and key pair."""
    team = cetcd(server, "account", "create", "team", "--output", "json")
    pair = (team["SecretId"], team["SecretKey"])
    until("the account is known", lambda: code_of(As(server, *pair).listed) == "OK", 10, 0.1)
    return team["Account"], pair


def restart(server, **settings):
    server.stop()
    server.settings.update(settings)
    server.start()


def backups_in(bucket):
    return {"BackupInterval": 86400, "MaxBackupCount": 1, "CosBucketName": bucket}


def test_account_may_name_only_the_buckets_allowed_for_it(own_server, version):
    account, pair = other_account(own_server)

    def create(bucket):
        advanced = {"BackupSettings": backups_in(bucket)}
        As(own_server, *pair).cetcd("CreateEtcdInstance", EtcdVersion=version, AdvancedSettings=advanced, DryRun=True, **CREATION)

    assert f"`{account}=team-a`" in refused("OperationDenied", create, "team-a")
    restart(own_server, CETCD_BACKUP_ALLOWED_BUCKETS=f"{account}=team-*,{ACCOUNT}=payroll")
    refused("DryRunOperation", create, "team-a")
    refused("OperationDenied", create, "payroll")


def test_bucket_in_use_stays_allowed_for_its_account_only(own_server, version):
    instance = root_of(own_server).cetcd("CreateEtcdInstance", EtcdVersion=version, **CREATION)["InstanceId"]

    def write_policy(action, name, bucket):
        root_of(own_server).cetcd(action, InstanceId=instance, SnapshotPolicyName=name, BackupSettings=backups_in(bucket))

    write_policy("CreateEtcdSnapshotPolicy", "first", "in-use")
    restart(own_server, CETCD_BACKUP_ALLOWED_BUCKETS=f"{ACCOUNT}=")
    write_policy("ModifyEtcdSnapshotPolicy", "first", "in-use")
    write_policy("CreateEtcdSnapshotPolicy", "second", "in-use")
    refused("OperationDenied", write_policy, "CreateEtcdSnapshotPolicy", "third", "unused")
    refused("OperationDenied", write_policy, "ModifyEtcdSnapshotPolicy", "first", "unused")
    team = As(own_server, *other_account(own_server)[1])
    advanced = {"BackupSettings": backups_in("in-use")}
    refused("OperationDenied", team.cetcd, "CreateEtcdInstance", EtcdVersion=version, AdvancedSettings=advanced, DryRun=True, **CREATION)


@pytest.fixture
def two_ports():
    """A server with two public ports, on a loopback address of its own."""
    address = f"127.{random.SystemRandom().randrange(251, 255)}.{random.SystemRandom().randrange(256)}.2"
    with Server(
        {"CETCD_INTERNET_ADDRESS": address, "CETCD_INTERNET_PORTS": "32000-32001", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}
    ) as server:
        yield server.start()


def test_one_account_cannot_take_all_public_ports(two_ports, version):
    def create(caller, **more):
        caller.cetcd("CreateEtcdInstance", EtcdVersion=version, AllowedNetworks=["127.0.0.1/32"], **CREATION, **more)

    root = root_of(two_ports)
    create(root)
    refused("DryRunOperation", create, root, DryRun=True)
    team = As(two_ports, *other_account(two_ports)[1])
    assert "limits.public_ports_per_account" in refused("LimitExceeded", create, root, DryRun=True)
    refused("DryRunOperation", create, team, DryRun=True)
    restart(two_ports, CETCD_LIMITS_PUBLIC_PORTS_PER_ACCOUNT="0")
    refused("DryRunOperation", create, root_of(two_ports), DryRun=True)
