"""Takes and lists the snapshots of an instance, and gives it data for them."""

import random

from .etcd import Client
from .waiting import until


def backups(api, instance, **filters):
    wanted = [{"Name": name, "Values": [value]} for name, value in filters.items()]
    return api.extension("DescribeEtcdBackups", {"InstanceId": instance, "Filters": wanted, "Limit": 100})["Backups"]


def one(api, instance, name):
    found = backups(api, instance, name=name)
    return found[0] if found else None


def taken(api, instance, name, patience=120):
    """A snapshot that was asked for through the SDK and is there."""
    api.call("CreateEtcdSnapshot", {"InstanceId": instance, "SnapshotName": name})

    def done():
        backup = one(api, instance, name)
        assert backup["State"] != "failed", backup
        return backup["State"] == "done" and backup

    return until(f"the snapshot {name} is there", done, patience, 0.1)


def fill(endpoint, certificates, megabytes):
    """Random values, which do not compress, of 500 kB each."""
    chance = random.Random(7)
    with Client(endpoint, certificates) as client:
        for number in range(2 * megabytes):
            client.put(f"bulk/{number:05}", chance.randbytes(250_000).hex(), 30)
