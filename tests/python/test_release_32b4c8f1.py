"""The WAL archives that release 32b4c8f1 wrote stay readable: two timelines, both kinds of segment, and a deleted instance."""

import json
from pathlib import Path

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd
from support.earlier import VERSION, Earlier
from support.imports import keys_of
from support.life import credentials_of
from support.release_32b4c8f1 import FACTS, SETTINGS, segments
from support.server import VERSIONS, needs_own_members
from support.store import edit
from support.waiting import until

pytestmark = needs_own_members
ARCHIVE = Path(__file__).parent / "fixtures/release-32b4c8f1.tar.xz"
MOMENTS = ["first-merged", "second-merged", "second-unmerged", "deleted-merged", "deleted-unmerged"]
CENTURY = 36500


def moments_of(server):
    return json.loads((server.home / FACTS).read_text())


def preserve_archives(server):
    """Keeps the service from expiring the archives, and from merging the deleted instance's segments.

    It does both when it starts. The API accepts a retention of a year at most, and only owned timelines are merged."""
    moments = moments_of(server)
    restored, deleted = (moments[name]["instance"] for name in ("first-merged", "deleted-merged"))
    edit(server, f"/instances/{restored}", lambda record: record["spec"].update(archive_days=CENTURY))
    edit(server, f"/archives/{deleted}", lambda record: record.update(retention_days=CENTURY, owned=[]))


@pytest.fixture(scope="module")
def server():
    """The built server on the release's data directory, as after a reboot."""
    if not (VERSIONS / VERSION / "etcd").exists():
        pytest.skip(f"needs etcd {VERSION}; run scripts/versions {VERSION}")
    with Earlier(ARCHIVE, SETTINGS) as server:
        preserve_archives(server)
        server.start()
        until("the running instance's segments are merged", lambda: is_merged(server, moments_of(server)["second-unmerged"]), 120)
        yield server


def is_merged(server, moment):
    """Whether the segment with the moment's last write is a merged one."""
    stored = segments(server, moment["instance"], moment["timeline"])
    return next(segment for segment in stored if segment.last_revision >= moment["revision"]).is_merged


def test_fixture_has_merged_and_unmerged_segments():
    with Earlier(ARCHIVE, SETTINGS) as unpacked:
        kinds = {name: is_merged(unpacked, moment) for name, moment in moments_of(unpacked).items()}
    assert kinds == {name: name.endswith("-merged") for name in MOMENTS}


def test_archives_have_two_timelines_and_a_deleted_instance(server):
    first, second, deleted = (moments_of(server)[name] for name in ("first-merged", "second-merged", "deleted-merged"))

    def timelines(moment):
        return [span["Timeline"] for span in archive.describe(server, moment["instance"])["Spans"]]

    assert first["timeline"] != second["timeline"] and timelines(first)[:2] == [first["timeline"], second["timeline"]]
    assert timelines(deleted) == [deleted["timeline"]]
    assert [one["InstanceId"] for one in cetcd(server, "list", "-o", "json")] == [first["instance"]]


@pytest.mark.parametrize("name", MOMENTS)
def test_moment_restores_to_the_recorded_keys(server, name, tmp_path):
    moment = moments_of(server)[name]
    # A time must select its timeline without help.
    point = ["--at", moment["time"]] if name.endswith("-merged") else ["--revision", str(moment["revision"])]
    cetcd(server, "snapshot", "restore", moment["instance"], *point, "--new", name, "--size", "1", "--version", VERSION)
    etcd = cetcd(server, "get", name, "-o", "json")
    _, keys = keys_of(VERSION, etcd["Endpoint"], credentials_of(Sdk(server), etcd["InstanceId"], tmp_path))
    cetcd(server, "delete", name, "--no-final-snapshot")
    assert keys == moment["keys"]
    assert is_merged(server, moment) == (name != "deleted-unmerged")


def test_history_lists_the_changes_of_both_timelines(server):
    moments = moments_of(server)
    expected = []
    for name in ("first-merged", "second-merged", "second-unmerged"):
        timeline, revision = moments[name]["timeline"], moments[name]["revision"]
        expected += [
            (timeline, revision - 3, "/shared", f"/shared at {name}"),
            (timeline, revision - 2, f"/{name}/kept", f"/{name}/kept at {name}"),
            (timeline, revision - 1, f"/{name}/deleted", f"/{name}/deleted at {name}"),
            (timeline, revision, f"/{name}/deleted", None),
            (timeline, revision + 1, "/shared", f"/shared after {name}"),
        ]

    def history():
        found = cetcd(server, "history", "restored", "--prefix", "/", "--values", "-o", "json")
        return not any("latest changes" in warning for warning in found["Coverage"]["Warnings"]) and found

    changes = reversed(until("the history is indexed", history, 120)["Changes"])
    assert [(one["Timeline"], one["Revision"], one["Key"], one["Value"] and one["Value"]["Content"]) for one in changes] == expected


def test_every_stored_object_passes_verification(server):
    cetcd(server, "archive", "verify", "restored")
