"""Real faults, as a person on call sees them: in the console's list, above the instance's views, and in `cetcd status`.

Each must show what is wrong, its cause and the next command, in both languages, soon after the API first reports it.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import time

import grpc
import pytest
from support.command import cetcd
from support.disk import server_with_mount
from support.etcd import Client
from support.figures import target
from support.members import made, member_processes, wipe
from support.server import ROOT, VERSIONS, needs_own_members
from support.store import edit
from support.waiting import until
from test_charging import PREPAID, end_lease
from test_healing import a_follower
from test_other_sdks import prepared

pytestmark = [pytest.mark.variant, needs_own_members]

WITHIN = 5  # seconds
LANGUAGES = ("en-US", "zh-CN")


def has_words(text, words):
    # The console capitalizes the start of a sentence.
    return all(word in text or word[0].upper() + word[1:] in text for word in words)


def broken_patch(version):
    return version.rsplit(".", 1)[0] + ".99"


@pytest.fixture(scope="module")
def server(version, tmp_path_factory):
    versions = tmp_path_factory.mktemp("versions")
    (versions / version).symlink_to(VERSIONS / version)
    (versions / broken_patch(version)).mkdir()
    (versions / broken_patch(version) / "etcd").symlink_to("/bin/false")
    settings = {"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_CHARGING_ON_EXPIRY": "isolate", "CETCD_LIMITS_INSTANCES_PER_REGION": "10"}
    with server_with_mount("4g", settings=settings, required=False) as (server, _):
        yield server


class Night:
    """An instance that is well, with every screen open."""

    def __init__(self, server, version, browser):
        self.server, self.version, self.browser = server, version, browser

    def ask(self, what, **request):
        print(json.dumps({"what": what, **request}), file=self.browser.stdin, flush=True)
        done = json.loads(self.browser.stdout.readline())
        assert "error" not in done, f"{done['error']}\n{cetcd(self.server, 'status')}"
        return done.get("answer")

    def begin(self, name, size=1, **more):
        self.name = name
        self.instance, self.etcd, self.certificates = made(self.server, self.version, self.server.home / name, size, name=name, **more)
        self.ask("open", id=self.instance)
        return self.instance

    def is_known(self, condition):
        with contextlib.closing(self.server.raw()) as raw:
            conditions = raw.call("DescribeEtcdHealth", {"InstanceId": self.instance}).response["Conditions"]
        return any(one["Type"] == condition and not one["Holds"] for one in conditions)

    def status(self, language):
        """The instance's row of `cetcd status`, and what stands below the table about it."""
        return "\n".join(re.findall(rf"^.*{self.name}.*(?:\n  \$.*)?", cetcd(self.server, "status", "--language", language), re.M))

    def status_with(self, language, words):
        """Waits for `words`, as the browser does. A member that is starved of CPU time may briefly show another problem."""
        deadline = time.monotonic() + 60
        text = self.status(language)
        while not has_words(text, words) and time.monotonic() < deadline:
            text = self.status(language)
        return text

    def shows(self, condition, trouble, cause, command):
        """`trouble` and `cause` have a text for each language."""
        until(f"not {condition}", lambda: self.is_known(condition), 120, 0.1)
        known = time.monotonic()
        words = {language: (trouble[place], cause[place], command) for place, language in enumerate(LANGUAGES)}
        seen = self.ask("read", id=self.instance, words=words)
        seen += [("cetcd status", language, self.status_with(language, words[language])) for language in LANGUAGES]
        took = time.monotonic() - known
        self.ask("pictures", name=self.name)
        print(f"{self.name}: on all {len(seen)} screens after {took:.1f} s")
        for screen, language, text in seen:
            assert has_words(text, words[language]), f"{screen} in {language}: {text}"
        target(f"{self.name} is shown on every screen", took, WITHIN)


@pytest.fixture(scope="module")
def night(server, version):
    environment = {**server.client_environment(), "NODE_PATH": prepared("console"), "CETCD_TEST_CHROMIUM": prepared("chromium")}
    with subprocess.Popen(["node", ROOT / "tests/console/night.js"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as browser:
        yield Night(server, version, browser)


def test_an_expired_lease(server, night):
    instance = night.begin("expired-lease", **PREPAID)
    end_lease(server, instance)
    night.shows("LeaseRuns", ("needs renewing", "需要续费"), ("expired at 2026-01-01", "已于 2026-01-01"), f"cetcd renew {instance}")


@contextlib.contextmanager
def failing_backup(server, instance, folder):
    """Makes a backup due and replaces `folder` with a file, so that the backup fails."""
    [policy] = cetcd(server, "backup-policy", "list", instance, "-o", "json")
    assert server.stop() == 0
    # The first slot is random, so it may have passed already.
    edit(server, f"/policies/{instance}/{policy['Name']}", lambda record: record.update(created_at="2026-01-01T00:00:00Z", last_slot=None))
    folder.mkdir(parents=True, exist_ok=True)
    aside = folder.rename(server.data_dir / "aside")
    folder.touch()
    try:
        server.start()
        until("a try has failed", lambda: "Not a directory" in str(cetcd(server, "snapshot", "list", instance, "-o", "json")))
        yield
    finally:
        folder.unlink()
        aside.rename(folder)


def test_a_failed_backup(server, night):
    instance = night.begin("failed-backup")
    with failing_backup(server, instance, server.data_dir / "backups" / instance):
        night.shows("BackupsRecent", ("a backup failed", "备份失败"), ("Not a directory",) * 2, f"cetcd snapshot list {instance}")


def test_failing_storage_is_shown_instead_of_the_failed_backup(server, night):
    instance = night.begin("failing-storage")
    with failing_backup(server, instance, server.data_dir / "backups"):
        night.shows("BackupStorageUsable", ("backup storage is failing", "备份存储不可用"), ("Not a directory",) * 2, "cetcd doctor")
    # The storage is shared, so its failure would hide the faults of later tests. The server probes it on startup.
    assert server.stop() == 0
    server.start()
    until("the storage probe passes", lambda: not night.is_known("BackupStorageUsable"), 120)


def test_a_failed_upgrade(server, night, version):
    instance, target = night.begin("failed-upgrade"), broken_patch(version)
    cetcd(server, "upgrade", instance, target, "--no-wait")
    night.shows("UpgradeSucceeded", ("upgrade or downgrade failed", "升级或降级失败"), (f"did not become healthy on {target}", f"无法以 {target}"), f"cetcd logs {instance}")


def test_a_frozen_follower(server, night):
    instance = night.begin("frozen-follower", 3)
    follower = a_follower(server, instance, night.certificates)
    ordinal = follower.flag("name")[-1]
    follower.kill(signal.SIGSTOP)
    try:
        night.shows("MembersHealthy", ("1 of 3 members is down", "3 个成员中有 1 个不可用"), (f"member {ordinal} ", f"成员 {ordinal} "), f"cetcd logs {instance}")
    finally:
        follower.kill(signal.SIGCONT)


def test_a_lost_quorum(server, night):
    instance = night.begin("lost-quorum", 3)
    lost = list(member_processes(server, instance).values())[:2]
    for step in (lambda member: member.kill(signal.SIGSTOP), wipe, lambda member: member.kill(signal.SIGKILL)):
        for member in lost:
            step(member)
    night.shows("Quorum", ("has lost quorum", "失去法定人数"), ("of 3 voting members", "3 个投票成员中"), f"cetcd recover {instance}")


def test_a_full_quota(night):
    instance = night.begin("full-quota", DiskSize=1)
    with Client(night.etcd["Endpoint"], night.certificates) as client, pytest.raises(grpc.RpcError, match="space exceeded"):
        for number in range(1000):
            client.put(str(number), "x" * 1_400_000, 30)
    night.shows("SpaceLeft", ("quota is exhausted", "配额已用尽"), ("writes are rejected", "无法写入"), f"cetcd settings {instance} --disk-size")


def test_screens_full_of_trouble_can_be_used_by_everyone(night):
    night.ask("check")


def test_a_full_disk(server, night):
    if not server.data_dir.is_mount():
        pytest.skip("mounting a disk that can be filled takes root")
    night.begin("full-disk")
    disk = os.statvfs(server.data_dir)
    # What is left goes into a file, to the last byte.
    used = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
    subprocess.run(["mount", "-o", f"remount,size={used + 2**25}", server.data_dir], check=True)
    with pytest.raises(OSError, match="No space"):
        (server.data_dir / "filler").write_bytes(bytes(2**28))
    try:
        night.shows("HostDiskLeft", ("disk on the host", "主机磁盘空间不足"), (str(server.data_dir),) * 2, "cetcd doctor")
    finally:
        subprocess.run(["mount", "-o", "remount,size=4g", server.data_dir], check=True)
