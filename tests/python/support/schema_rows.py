"""The edits of an `EtcdInstance` that `test_pods_schema.py` makes. Every field of the resource needs one."""

import copy
from functools import reduce

from .life import SUBNETS

NAME = "orders"
AFFINITY = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]
        }
    }
}
TOLERATION = {"key": "dedicated", "operator": "Exists"}
BASE = {
    "size": 3,
    "diskSizeGB": 20,
    "subnetIds": list(SUBNETS),
    "resources": {"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"cpu": "1", "memory": "768Mi"}},
    "pods": {},
    "compaction": {"mode": "periodic", "retention": "1h"},
    "tuning": {
        "maxRequestBytes": 1572864,
        "maxTxnOps": 128,
        "snapshotCount": 10000,
        "heartbeatIntervalMs": 100,
        "electionTimeoutMs": 1000,
        "leaseCheckpoints": False,
    },
    "options": {},
    "auth": {"enabled": False},
    "tls": {"caSecret": "first-ca", "overlapSeconds": 0},
    "backup": {"intervalSeconds": 3600, "keepLast": 10, "keepHourly": 0, "keepDaily": 0, "keepWeekly": 0},
    "archive": {"enabled": True, "optional": False, "retentionDays": 7, "maxSizeMiB": 0},
    "maintenanceWindow": "",
    "hibernate": False,
    "deletionPolicy": "Retain",
}
# Each row is applied to BASE and then reverted. A path that is not a leaf replaces all fields below it.
EDITS = {
    "requests": {"resources.requests": {"cpu": "60m", "memory": "96Mi"}},
    "limits": {"resources.limits": {"cpu": "2", "memory": "1Gi"}},
    "whole-resources": {"resources": {"cpu": 1, "memoryGiB": 1}},
    "size": {"size": 5},
    "subnets": {"subnetIds": list(SUBNETS[:2])},
    "pod-metadata": {"pods.labels": {"team": "shop"}, "pods.annotations": {"example.com/note": "kept"}},
    "tolerations": {"pods.tolerations": [TOLERATION]},
    "placement": {
        "pods.nodeSelector": {"kubernetes.io/os": "linux"},
        "pods.affinity": AFFINITY,
        "pods.priorityClassName": "strict-test",
        "pods.imagePullSecrets": [{"name": "registry"}],
    },
    "compaction": {"compaction": {"mode": "revision", "retention": "100000"}},
    "request-limits": {"tuning.maxRequestBytes": 2097152, "tuning.maxTxnOps": 500},
    "timeouts": {"tuning.heartbeatIntervalMs": 200, "tuning.electionTimeoutMs": 2000},
    "snapshot-count": {"tuning.snapshotCount": 5000},
    "lease-checkpoints": {"tuning.leaseCheckpoints": True},
    "options": {"options": {"tls-min-version": "TLS1.3"}},
    "auth": {"auth": {"enabled": True, "rootPasswordSecret": {"name": "root", "key": "first"}}},
    "ca": {"tls": {"caSecret": "second-ca", "overlapSeconds": 1}},
    "backup": {
        "backup": {
            "intervalSeconds": 86400,
            "timeOfDay": "02:30 Asia/Shanghai",
            "keepLast": 5,
            "keepHourly": 3,
            "keepDaily": 2,
            "keepWeekly": 1,
        }
    },
    "archive-limits": {"archive.optional": True, "archive.retentionDays": 3, "archive.maxSizeMiB": 4096},
    "archive": {"archive": {"enabled": False}},
    "secret-annotations": {"connectionSecret": {"annotations": {"example.com/note": "kept"}}},
    "window": {"maintenanceWindow": "02:00-05:00"},
    "deletion-policy": {"deletionPolicy": "Delete"},
}
POINTS = [{"latest": True, "acceptLoss": True}, {"time": "2020-01-01T00:00:00Z"}, {"revision": 2, "timeline": "old"}]
SOURCES = [{"backup": "monday"}, {"snapshot": "monday"}, *({"pointInTime": point} for point in POINTS)]
BOOTSTRAPS = [SOURCES[0], {"instanceId": "etcd-abcd1234", **SOURCES[1]}, *({"instance": NAME, **source} for source in SOURCES[2:])]
RESTORES = [{"token": "outdated", "skipBackup": True, "restoreUsers": False, **source} for source in SOURCES]
IMMUTABLE = {"vpcId": "vpc-abcd1234", "clientAuth": "none"}
# These have tests of their own.
SPECIAL = [
    {"version": "", "downgradeTo": ""},
    {"diskSizeGB": 30},
    {"hibernate": True},
    {"storageClass": "disk"},
    {"serviceAnnotations": {}},
    {"tls.enabled": False},
    {"users": []},
    IMMUTABLE,
    *({"bootstrap": one} for one in BOOTSTRAPS),
    *({"restore": one} for one in RESTORES),
]


def edited(spec, row):
    spec = copy.deepcopy(spec)
    for path, value in row.items():
        *parents, last = path.split(".")
        reduce(dict.get, parents, spec)[last] = value
    return spec


def fields_without_a_row(schema):
    """The paths of the fields in the schema of `spec` that no row changes."""

    def leaves(schema, path=()):
        children = schema.get("properties", {}).items()
        return [leaf for name, child in children for leaf in leaves(child, (*path, name))] or [path]

    def value_at(spec, path):
        return reduce(lambda value, name: (value or {}).get(name), path, spec)

    specs = [edited(BASE, row) for row in [*EDITS.values(), *SPECIAL]]
    return [path for path in leaves(schema) if all(value_at(spec, path) in (None, value_at(BASE, path)) for spec in specs)]
