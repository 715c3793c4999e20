"""The jobs that write keys."""

import json
from typing import Any

from support.programs import prepared

from .by_hand import encoded, run
from .data import PREFIX, batches
from .job import CLI, CONSOLE, HAND, SDK, Job, NotOffered, Timed, ratio
from .reads import CONSOLE_KEYS
from .site import Site

# The limits of SetEtcdKey.
API_BATCH_KEYS, API_VALUE_BYTES = 2000, 64 << 10
OBJECTS = 20_000
SCRIPT = "a script"


def put(site: Site, way: str, timed: Timed) -> None:
    key, value = "/notes/" + site.name("note"), next(iter(site.pairs.values()))[:API_VALUE_BYTES]
    if way == HAND:
        timed(lambda: site.etcd.ctl("put", key, value))
    elif way == CLI:
        timed(lambda: site.cetcd("kv", "put", "shop", key, value))
    elif way == SDK:
        timed(lambda: site.call("SetEtcdKey", InstanceId=site.id, Key=encoded(key), Content=encoded(value), Unconditional=True))
    else:
        timed(site.console("put", id=site.id, key=key, value=value))
    assert site.etcd.read(key).get(key) == value, f"{key} does not have the value"


def delete(site: Site, way: str, timed: Timed) -> None:
    site.fill()
    site.is_full = False
    if way == HAND:
        timed(lambda: site.etcd.ctl("del", "--prefix", PREFIX))
    elif way == CLI:
        timed(lambda: site.cetcd("kv", "del", "shop", PREFIX, "--prefix", "--yes"))
    elif way == SDK:
        timed(lambda: site.call("DeleteEtcdKey", InstanceId=site.id, Key=encoded(PREFIX), AsPrefix=True, Unconditional=True))
    else:
        timed(site.console("del", id=site.id))
    assert not site.etcd.read(), "keys are left"


def import_through_sdk(site: Site) -> None:
    import_id = next(site.numbers)
    for batch in batches(site.pairs, API_BATCH_KEYS):
        first, *others = ({"Key": encoded(key), "Content": encoded(value), "ModRevision": 0} for key, value in batch)
        site.call("SetEtcdKey", InstanceId=site.id, ImportId=import_id, OtherKeys=others, **first)


def import_keys(site: Site, way: str, timed: Timed) -> None:
    has_large_value = max(map(len, site.pairs.values())) > API_VALUE_BYTES
    if (way in (SDK, CONSOLE) and has_large_value) or (way == CONSOLE and len(site.pairs) > CONSOLE_KEYS):
        raise NotOffered

    site.empty()
    file = site.folder() / "keys.json"
    file.write_text(json.dumps([{"Key": key, "Value": value} for key, value in site.pairs.items()]))
    if way == HAND:
        timed(lambda: site.etcd.run_script(site.pairs))
    elif way == CLI:
        timed(lambda: site.cetcd("kv", "import", "shop", file, "--yes"))
    elif way == SDK:
        timed(lambda: import_through_sdk(site))
    else:
        timed(site.console("import", id=site.id, file=str(file)))
    site.check_full()


def undo_through_sdk(site: Site) -> None:
    request = {"InstanceId": site.id, "Prefix": PREFIX, "OnlyDeleted": True}

    def call_until_ready(action: str) -> Any:
        return site.poll(action, lambda: None if (reply := site.call(action, **request))["Preparing"] else reply)

    preview = call_until_ready("DescribeEtcdUndo")
    request |= {name: preview[name] for name in ("Revision", "PreviewRevision", "Timeline") if preview.get(name)}
    while after := call_until_ready("UndoEtcdKeys").get("Next"):
        request["After"] = after


def undo(site: Site, way: str, timed: Timed) -> None:
    site.fill()
    site.empty()
    site.await_archive(site.id, site.etcd.revision())
    if way == HAND:
        timed(lambda: site.etcd.run_script(site.pairs))
    elif way == CLI:
        timed(lambda: site.cetcd("undo", "shop", "--prefix", PREFIX, "--deleted", "--yes"))
    elif way == SDK:
        timed(lambda: undo_through_sdk(site))
    else:
        timed(site.console("undo", id=site.id))
    site.check_full()


def undo_objects(site: Site, way: str, timed: Timed) -> None:
    """Kubernetes needs a revision for each object, so the baseline writes them one by one."""
    namespace = site.name("team")
    prefix = f"/registry/configmaps/{namespace}/"
    command = [prepared("go-clients"), "fill", site.etcd.url, *site.etcd.files(), namespace, OBJECTS]
    if way == HAND:
        timed(lambda: run(*command))
    else:
        run(*command)
        written = site.etcd.read(prefix)
        site.etcd.ctl("del", "--prefix", prefix)
        site.await_archive(site.id, site.etcd.revision())
        timed(lambda: site.cetcd("undo", "shop", "--prefix", prefix, "--deleted", "--yes"))
        assert site.etcd.read(prefix) == written, "the objects differ from the deleted ones"

    found = site.etcd.json("get", "--prefix", prefix, "--keys-only").get("kvs", [])
    revisions = {pair["mod_revision"] for pair in found}
    assert len(revisions) == OBJECTS, f"{len(found)} of {OBJECTS} objects were written, in {len(revisions)} revisions"


JOBS = [
    Job("put", "`kv put`", put, "`etcdctl put`", ratio(1, negligible=0), prepare=Site.fill, rounds=(3, 9)),
    Job("import", "`kv import`", import_keys, SCRIPT, ratio(1.5), all_ways_up_to=10_000),
    Job("undo", "`undo --deleted`", undo, SCRIPT, ratio(2), all_ways_up_to=10_000),
    Job("del", "`kv del --prefix`", delete, "`etcdctl del --prefix`", all_ways_up_to=10_000),
]
# It comes last, because the instance then looks like a Kubernetes cluster's.
UNDO_OBJECTS = Job(
    "undo-objects",
    f"`undo --deleted` of {OBJECTS:,} Kubernetes objects",
    undo_objects,
    "32 Go clients",
    ratio(2),
    ways=(HAND, CLI),
    is_sized=False,
)
