"""The jobs that create, back up, change and delete an instance."""

import json
import shutil

from support.life import creation
from support.server import VERSIONS, installed_versions

from .by_hand import Etcd, PlainCluster, pairs_of, run
from .data import PREFIX
from .job import CLI, HAND, SDK, Job, Timed, longer_by
from .site import Site


def check_members(etcd: Etcd, count: int) -> None:
    voters = [member for member in etcd.json("member", "list")["members"] if member.get("name") and not member.get("isLearner")]
    assert len(voters) == count, f"the cluster has {len(voters)} voters"


def check_new_cluster(etcd: Etcd) -> None:
    check_members(etcd, 3)
    etcd.ctl("put", "first", "write")
    assert etcd.read("first") == {"first": "write"}


def create(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        cluster = site.plain_cluster()
        timed(lambda: cluster.create(3))
        return check_new_cluster(cluster.etcd())

    name, created = site.name("new"), site.watch_instances()
    if way == CLI:
        timed(lambda: site.cetcd("create", name, "--version", site.version))
    elif way == SDK:
        timed(lambda: site.await_tasks(site.call("CreateEtcdInstance", **creation(site.version, name=name))["InstanceId"]))
    else:
        timed(site.console("create", name=name, version=site.version))
    (instance,) = created()
    check_new_cluster(site.connect(instance))


def create_with_archive(site: Site, way: str, timed: Timed) -> None:
    site.watch_instances()
    flags = ["--no-archive"] if way == HAND else []
    instance = timed(lambda: site.cetcd("create", site.name("new"), "--version", site.version, *flags)).strip()
    state = site.call("DescribeEtcdArchive", InstanceId=instance)["State"]
    assert (state == "archiving") == (way == CLI), f"the archive is {state}"
    check_new_cluster(site.connect(instance))


def backup(site: Site, way: str, timed: Timed) -> None:
    name, revision = site.name("snapshot"), site.etcd.revision()
    if way == HAND:
        file = site.folder() / name
        timed(lambda: site.etcd.ctl("snapshot", "save", file))
        saved = json.loads(run(VERSIONS / site.version / "etcdutl", "snapshot", "status", file, "-w", "json"))
        assert saved["revision"] == revision, saved
        return

    def finished() -> dict | None:
        backups = site.call("DescribeEtcdBackups", InstanceId=site.id)["Backups"]
        return next((one for one in backups if one["Name"] == name and one["State"] in ("done", "failed")), None)

    def through_sdk() -> None:
        site.call("CreateEtcdSnapshot", InstanceId=site.id, SnapshotName=name)
        site.poll("the snapshot is taken", finished)

    if way == CLI:
        timed(lambda: site.cetcd("backup", "shop", name))
    elif way == SDK:
        timed(through_sdk)
    else:
        timed(site.console("backup", id=site.id, name=name))
    stored = finished()
    assert stored and (stored["State"], stored["Revision"]) == ("done", revision), stored


def restore(site: Site, way: str, timed: Timed) -> None:
    site.fill()
    snapshot, name = site.name("snapshot"), site.name("copy")
    if way == HAND:
        file, cluster = site.folder() / snapshot, site.plain_cluster()
        site.etcd.ctl("snapshot", "save", file)
        timed(lambda: cluster.restore(file))
        return site.check_pairs(cluster.etcd().read())

    site.cetcd("backup", "shop", snapshot)
    created = site.watch_instances()
    if way == CLI:
        timed(lambda: site.cetcd("restore", "shop", snapshot, "--new", name))
    elif way == SDK:
        request = {"InstanceId": site.id, "SnapshotName": snapshot, "NewInstance": {"Name": name}}
        timed(lambda: site.await_tasks(site.call("RestoreEtcdSnapshot", **request)["InstanceId"]))
    else:
        timed(site.console("restore", id=site.id, snapshot=snapshot))
    (instance,) = created()
    site.check_pairs(site.connect(instance).read())


def diff(site: Site, way: str, timed: Timed) -> None:
    """Compares the instance before and after the deletion of all its keys."""
    site.fill()
    before, after = site.name("snapshot"), site.name("snapshot")
    revision = site.etcd.revision()
    if way == CLI:
        site.cetcd("backup", "shop", before)
    site.empty()

    def by_hand() -> list[str]:
        old, new = (pairs_of(site.etcd.ctl("get", "--prefix", PREFIX, f"--rev={at}", "-w", "json")) for at in (revision, 0))
        return [key for key in old | new if old.get(key) != new.get(key)]

    if way == CLI:
        site.cetcd("backup", "shop", after)
        found = timed(lambda: site.cetcd("snapshot", "diff", "shop", before, after, "-o", "name")).split()
    else:
        found = timed(by_hand)
    assert found == list(site.pairs), f"{len(found)} keys differ, expected {len(site.pairs)}"


def small_plain_cluster(site: Site, version: str) -> PlainCluster:
    """One member with the keys, for this sample."""
    cluster = site.plain_cluster(version)
    cluster.create(1)
    cluster.etcd().fill(site.pairs)
    return cluster


def small_instance(site: Site, version: str) -> tuple[str, str, Etcd]:
    """Like `small_plain_cluster`. Returns the name, the ID and the client."""
    site.watch_instances()
    name = site.name("small")
    instance = site.create(name, 1, version)
    etcd = site.connect(instance)
    etcd.fill(site.pairs)
    site.await_archive(instance, etcd.revision())
    return name, instance, etcd


def change(site: Site, action: str, instance: str, **parameters: object) -> None:
    site.call(action, InstanceId=instance, **parameters)
    site.await_tasks(instance)


def resize(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        cluster = small_plain_cluster(site, site.version)
        timed(cluster.grow)
        etcd = cluster.etcd(2)
    else:
        name, instance, etcd = small_instance(site, site.version)
        if way == CLI:
            timed(lambda: site.cetcd("resize", name, 3))
        elif way == SDK:
            timed(lambda: change(site, "ResizeEtcdInstance", instance, Size=3))
        else:
            timed(site.console("resize", id=instance, name=name))
    check_members(etcd, 3)
    site.check_pairs(etcd.read())


def upgrade(site: Site, way: str, timed: Timed) -> None:
    versions = installed_versions()
    older = versions[: versions.index(site.version)]
    assert older, f"it needs an etcd older than {site.version}: run scripts/versions --basic"
    if way == HAND:
        cluster = small_plain_cluster(site, older[-1])

        def by_hand() -> None:
            cluster.etcd().ctl("snapshot", "save", cluster.folder / "before-upgrade")
            cluster.upgrade(site.version)

        timed(by_hand)
        etcd = cluster.etcd()
    else:
        name, instance, etcd = small_instance(site, older[-1])
        if way == CLI:
            timed(lambda: site.cetcd("upgrade", name, site.version, "--yes"))
        elif way == SDK:
            timed(lambda: change(site, "UpgradeEtcdInstance", instance, EtcdVersion=site.version))
        else:
            timed(site.console("upgrade", id=instance, name=name, version=site.version))
    (member,) = etcd.json("endpoint", "status")
    assert f"v{member['Status']['version']}" == site.version, member
    site.check_pairs(etcd.read())


def delete(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        cluster = small_plain_cluster(site, site.version)

        def by_hand() -> None:
            cluster.etcd().ctl("snapshot", "save", cluster.folder / "final")
            cluster.stop(0)
            shutil.rmtree(cluster.folder / "node-0")

        timed(by_hand)
        assert (cluster.folder / "final").stat().st_size > sum(map(len, site.pairs.values()))
        return

    name, instance, etcd = small_instance(site, site.version)
    revision = etcd.revision()

    def through_sdk() -> None:
        site.call("DeleteEtcdInstance", InstanceId=instance)
        site.poll("the instance is deleted", lambda: instance not in site.instances())

    if way == CLI:
        timed(lambda: site.cetcd("delete", name, "--yes"))
    elif way == SDK:
        timed(through_sdk)
    else:
        timed(site.console("delete", id=instance, name=name))
    assert instance not in site.instances(), "the instance is still listed"
    backups = site.call("DescribeEtcdBackups", InstanceId=instance)["Backups"]
    assert any((one["State"], one.get("Revision")) == ("done", revision) for one in backups), f"no final snapshot: {backups}"


CREATIONS = [
    Job("create", "`create`", create, "starting etcd", is_sized=False),
    Job(
        "create-archive",
        "`create` with the archive",
        create_with_archive,
        "without it",
        longer_by(1),
        (HAND, CLI),
        rounds=(3, 3),
        is_sized=False,
    ),
]
BACKUPS = [
    Job("backup", "`backup`", backup, "`etcdctl snapshot save`", prepare=Site.fill, all_ways_up_to=10_000),
    Job("restore", "`restore --new`", restore, "`etcdutl snapshot restore`", all_ways_up_to=10_000),
    Job("diff", "`snapshot diff`", diff, "`etcdctl get` at two revisions", ways=(HAND, CLI)),
]
CHANGES = [
    Job("resize", "`resize` from 1 to 3 members", resize, "`etcdctl member add` and `promote`", all_ways_up_to=0),
    Job("upgrade", "`upgrade` of 1 member", upgrade, "a snapshot and a restart", all_ways_up_to=0),
    Job("delete", "`delete` of 1 member", delete, "a snapshot, `kill` and `rm`", all_ways_up_to=10_000),
]
