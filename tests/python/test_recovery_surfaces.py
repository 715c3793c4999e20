"""In each state of an instance's backups, the API, the CLI, the console and the resource give the same answer.

`CASES` has the states and their answers. `SURFACES` has one check for each place that gives an answer."""

import contextlib
import json
import re
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import pytest
from support import archive
from support.clients import ApiError, Sdk
from support.command import cetcd, environment_of
from support.console import place_to_visit
from support.etcd import Client
from support.life import described, quiet, wait_until_gone
from support.light_bed import needs_light_bed
from support.members import made, member_processes, wipe
from support.owned import hand_over, resource_server
from support.server import BINARY, ROOT, VERSIONS, installed_versions, needs_own_members
from support.terminal import on_screen
from support.waiting import until
from test_other_sdks import prepared

pytestmark = [*needs_light_bed, needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]

ARCHIVE = "the archive"


class Subject:
    """An instance without a backup policy, and the steps that change its backups. It starts at revision 1."""

    def __init__(self, server, resources, version, directory, name):
        self.server, self.resources, self.version, self.directory, self.name = server, resources, version, directory, name
        self.api, self.cleanup, self.is_archived = Sdk(server), contextlib.ExitStack(), False
        self.id = self.endpoint = self.certificates = None

    def create(self, version=None):
        self.id, etcd, self.certificates = made(self.server, version or self.version, self.directory, 1, name=self.name)
        self.endpoint = etcd["Endpoint"]
        self.cleanup.callback(self.delete)
        quiet(self.api, self.id)
        return self

    def write(self):
        with Client(self.endpoint, self.certificates) as client:
            revision = client.put("key", "value")
        if self.is_archived:
            archive.archived(self.server, self.id, revision)
        return self

    def snapshot(self, name):
        cetcd(self.server, "snapshot", "create", self.id, name)
        return self

    def enable_archive(self):
        archive.enable(self.server, self.id)
        self.is_archived = True
        return self

    def disable_archive(self):
        cetcd(self.server, "archive", "disable", self.id)
        until("the archiver has exited", lambda: not self.server.processes("archiver"), 60)
        self.is_archived = False
        return self

    def lose(self):
        for member in member_processes(self.server, self.id).values():
            wipe(member)
            member.kill()
            wipe(member)
        until("the loss is confirmed", lambda: self.api.extension("DescribeEtcdHealth", {"InstanceId": self.id})["DataLost"], 90)
        return self.await_last_upload("failing")

    def delete(self, **options):
        if described(self.api, self.id):
            self.server.request_deletion(self.id, **options)
            wait_until_gone(self.api, self.id)
            self.await_last_upload("disabled")
        return self

    def await_last_upload(self, state):
        """The archiver cuts a last segment when it notices that the member is gone. Its upload is briefly an omission."""
        if self.is_archived:
            archive.wait(self.server, self.id, "the last upload", lambda found: (found["State"], found["SpoolBytes"]) == (state, 0))
        return self

    @contextlib.contextmanager
    def stopped(self):
        """A service that starts lists the storage, so its records soon have the damage that was done meanwhile."""
        assert self.server.stop() == 0
        yield
        self.server.start()

    def recovery(self, **options):
        return self.api.extension("DescribeEtcdRecovery", {"InstanceId": self.id, **options})


def archive_newer(subject, version=None):
    """The snapshot `older` has revision 2, and the archive has revision 3."""
    return subject.create(version).enable_archive().write().snapshot("older").write()


def gap(subject):
    """Removes all segments that were stored for revision 4. The one with that revision in its name may have only a mark."""

    def segments():
        return set(subject.server.data_dir.glob(f"backups/archive/{subject.id}/*/log/0*"))

    archive_newer(subject)
    earlier = segments()
    subject.write()
    removed = segments() - earlier
    subject.write().lose()
    with subject.stopped():
        for segment in removed:
            segment.unlink(missing_ok=True)


def unreadable(subject):
    archive_newer(subject).lose()
    folder = subject.server.data_dir / "backups/archive"
    with subject.stopped():
        aside = folder.rename(subject.directory / "archive")
        folder.touch()
    subject.cleanup.callback(aside.rename, folder)
    subject.cleanup.callback(folder.unlink)


def missing_version(subject):
    versions = installed_versions()
    older = [version for version in versions[: versions.index(subject.version)] if not version.startswith("v3.3.")]
    if not older:
        pytest.skip("no older etcd version is installed")
    link = Path(subject.server.settings["CETCD_ETCD_VERSIONS_DIR"]) / older[-1]
    with subject.stopped():
        link.symlink_to(VERSIONS / older[-1])
    # A final snapshot would have the write that only the archive must have.
    archive_newer(subject, older[-1]).delete(SkipBackup=True)
    with subject.stopped():
        link.unlink()


@dataclass(frozen=True)
class Case:
    """`newest` is a snapshot's name or ARCHIVE, with a revision."""

    arrange: Callable[[Subject], object]
    state: str
    newest: tuple[str, int] | None
    omissions: tuple[str, ...] = ()
    needs_acceptance: bool = False


CASES = {
    "nothing": Case(lambda it: it.create().write(), "serving", None),
    "snapshot-only": Case(lambda it: it.create().write().snapshot("only"), "serving", ("only", 2)),
    "archive-only": Case(lambda it: it.create().enable_archive().write(), "serving", (ARCHIVE, 2)),
    "archive-newer": Case(archive_newer, "serving", (ARCHIVE, 3)),
    "snapshot-newer": Case(lambda it: archive_newer(it).disable_archive().write().snapshot("newer"), "serving", ("newer", 4)),
    "gap": Case(gap, "lost", (ARCHIVE, 3), ("gap",), needs_acceptance=True),
    "unreadable": Case(unreadable, "lost", ("older", 2), ("unreadable",), needs_acceptance=True),
    "missing-version": Case(missing_version, "deleted", ("older", 2), ("version_missing",), needs_acceptance=True),
    "lost": Case(lambda it: archive_newer(it).lose(), "lost", (ARCHIVE, 3)),
    "deleted": Case(lambda it: archive_newer(it).delete(), "deleted", (ARCHIVE, 3)),
}


def data_of(point):
    return point and (point["SnapshotName"] or ARCHIVE, point["Revision"])


def answer_of(response):
    """The fields of a Case, without `arrange`."""
    kinds = tuple(omission["Kind"] for omission in response["Omissions"])
    return response["State"], data_of(response["Newest"]), data_of(response["Latest"]), kinds, response["NeedsAcceptLoss"]


def expected(case):
    return case.state, case.newest, case.newest, case.omissions, case.needs_acceptance


def plain(text):
    """Without line breaks, backticks and times. The end of a serving instance's archive moves on while it is idle."""
    return " ".join(re.sub(r"\d{4}-\d\d-\d\d(T[\d:.]+Z| [\d:.]+ (UTC|[+-]\d\d:\d\d))", "TIME", text).replace("`", "").split())


def says(text, sentences):
    for sentence in sentences:
        assert plain(sentence) in plain(text)


def messages(response):
    return [omission["Message"] for omission in response["Omissions"]]


# The ways in which the server, the CLI and the console name data.
NAMES = [
    r"revision (?P<revision>\d+) of TIME, in the (?:snapshot (?P<name>[\w-]+)|archive)",
    r"(?:the snapshot (?P<name>[\w-]+) \(|the archive at )revision (?P<revision>\d+)",
    r"(?:Snapshot (?P<name>[\w-]+)|Archive), revision (?P<revision>\d+)",
]


def data_named_in(text):
    """The data that a text names, if any. Fails if it names different data."""
    named = {(found["name"] or ARCHIVE, int(found["revision"])) for pattern in NAMES for found in re.finditer(pattern, plain(text))}
    assert len(named) <= 1, text
    return next(iter(named), None)


def check_api(subject, case, _):
    for response in (subject.recovery(), subject.recovery(Refresh=True)):
        assert answer_of(response) == expected(case)
        assert data_named_in(response["Summary"]) == case.newest


def check_api_lists(subject, case, _):
    def newest_time():
        return (point := subject.recovery()["Newest"]) and datetime.fromisoformat(point["Time"]).replace(microsecond=0)

    action = "DescribeEtcdDeletedInstances" if case.state == "deleted" else "DescribeEtcdHealthSummary"
    before = newest_time()
    (listed,) = [one["LastBackupAt"] for one in subject.api.extension(action, {})["Instances"] if one["InstanceId"] == subject.id]
    if case.newest:
        assert before <= datetime.fromisoformat(listed).replace(microsecond=0) <= newest_time()
    else:
        assert listed is None


def check_api_dry_run(subject, case, _):
    def refusal(**options):
        target = {"Name": "copy", "Size": 1, "EtcdVersion": subject.version}
        request = {"InstanceId": subject.id, "Latest": True, "NewInstance": target, "DryRun": True, **options}
        with pytest.raises(ApiError) as caught:
            subject.api.extension("RestoreEtcdSnapshot", request)
        return None if caught.value.code == "DryRunOperation" else caught.value

    if case.needs_acceptance:
        assert getattr(refusal(), "code", None) == "OperationDenied"
        says(str(refusal()), ["AcceptLoss", *messages(subject.recovery())])
    assert refusal(AcceptLoss=case.needs_acceptance) is None


def check_cli_status(subject, case, _):
    if case.state != "deleted":
        response = subject.recovery()
        briefly = {"No usable backup yet.": "no backup yet", "No usable backup.": "no usable backup"}
        summary = briefly.get(response["Summary"], response["Summary"])
        if case.newest and response["State"] == "serving":
            # While the instance serves, its line of backups replaces the summary.
            summary = ("any moment of" if response["Archiving"] else "of archive, up to") if case.newest[0] == ARCHIVE else " ago, "
        status = run(subject, "status", subject.id).stdout
        says(status, [summary, *messages(response)])
        assert not case.newest or not any(words in status for words in briefly.values()), status


def check_cli_delete_prompt(subject, case, _):
    if case.state != "deleted":
        prompt = on_screen(subject.server, "delete", subject.id, "--no-final-snapshot", columns=500, answers=[""], code=1).text
        if case.newest is None:
            assert "There is no backup to restore from" in prompt
        elif case.newest[0] == ARCHIVE:
            assert data_named_in(prompt) == case.newest, prompt
        else:
            assert f"The last good backup is {case.newest[0]}," in prompt
        assert subject.is_archived or "stays restorable" not in prompt
        says(prompt, messages(subject.recovery()))


def check_cli_dry_run(subject, case, _):
    command = ["restore", subject.id, "--at", "latest", "--new", "copy", "--size", "1", "--version", subject.version, "--dry-run"]
    done = run(subject, *command)
    if case.needs_acceptance:
        assert done.returncode != 0, done.stdout
        says(done.stdout, ["--accept-loss", *messages(subject.recovery())])
        done = run(subject, *command, "--accept-loss")
    assert done.returncode == 0, done.stdout
    assert data_named_in(done.stdout) == case.newest, done.stdout
    assert ("starts with a new snapshot" in done.stdout) == (case.newest is None), done.stdout


def check_console(subject, case, browser):
    print(json.dumps({"id": subject.id, "name": subject.name, "isDeleted": case.state == "deleted"}), file=browser.stdin, flush=True)
    done = json.loads(browser.stdout.readline())
    assert "error" not in done, done["error"]
    response = subject.recovery()
    for view, shown in done["views"].items():
        assert data_named_in(shown["newest"]) == case.newest, (view, shown)
        assert case.newest or shown["newest"] == response["Summary"], (view, shown)
        assert len(shown["omissions"]) == len(case.omissions), (view, shown)
        says(" ".join(shown["omissions"]), messages(response))
    assert done["views"]["restore"]["asks"] == case.needs_acceptance


def check_resource(subject, case, _):
    """A resource takes the instance over, so this check comes last."""
    if case.state != "deleted":
        hand_over(subject.server, subject.resources, subject.id, subject.name, {"version": subject.version, "size": 1})
        subject.cleanup.callback(subject.resources, "delete", "etcdinstance", subject.name, "--timeout=90s")
        until("the resource has the state", lambda: subject.resources.recovery(subject.name)["state"] == case.state, 60)
        shown = subject.resources.recovery(subject.name)
        newest = shown.get("newest")
        assert (newest and (newest.get("snapshot") or ARCHIVE, newest["revision"])) == case.newest, shown
        assert list(map(plain, shown.get("omissions", []))) == list(map(plain, messages(subject.recovery()))), shown
        assert shown.get("needsAcceptLoss", False) == case.needs_acceptance, shown


API = [check_api, check_api_lists, check_api_dry_run]
SURFACES = [*API, check_cli_status, check_cli_delete_prompt, check_cli_dry_run, check_console, check_resource]


def run(subject, *arguments):
    """Runs a command whose exit code is part of the answer."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "stdin": subprocess.DEVNULL, "text": True, "timeout": 120}
    return subprocess.run([BINARY, *arguments], env=environment_of(subject.server), check=False, **options)


@pytest.fixture(scope="module")
def service(kube, version, tmp_path_factory):
    """The server and its resources."""
    versions = tmp_path_factory.mktemp("versions")
    (versions / version).symlink_to(VERSIONS / version)
    with resource_server(kube, version, {"CETCD_ETCD_DOWNLOAD": "false", "CETCD_ETCD_VERSIONS_DIR": str(versions)}) as started:
        yield started


@pytest.fixture(scope="module")
def browser(service):
    server, _ = service
    tools = {"NODE_PATH": prepared("console"), "CETCD_TEST_CHROMIUM": prepared("chromium")}
    with place_to_visit(server) as host:
        environment = {**server.client_environment(), **tools, "CETCD_TEST_ENDPOINT": host}
        command = ["node", ROOT / "tests/console/recovery-screens.js"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as process:
            yield process


@pytest.mark.parametrize("name", CASES)
def test_every_surface_gives_the_same_answer(name, service, version, browser, tmp_path):
    case, subject, wrong = CASES[name], Subject(*service, version, tmp_path, name), []
    with subject.cleanup:
        case.arrange(subject)
        # The records follow the storage with a delay. If they never do, `check_api` shows the difference.
        with contextlib.suppress(AssertionError):
            until("the records are up to date", lambda: answer_of(subject.recovery()) == expected(case))
        for check in SURFACES:
            try:
                check(subject, case, browser)
            except AssertionError as error:
                wrong.append(f"{check.__name__}: {error}")
    assert not wrong, "\n\n".join([*wrong, subject.server.log_tail(40)])
