"""Printed commands, pasted into a shell, reach the instance and the key that the user addressed."""

import json
import re
import subprocess

import pytest
from support.command import cetcd, environment_of, output_of
from support.server import BINARY, NO_RATE_LIMIT, server_fixture
from support.terminal import on_screen

NAME = "a$(touch ran) 'b"
SHANGHAI = ("--region", "ap-shanghai")

server = server_fixture(NO_RATE_LIMIT, scope="module")
second_server = server_fixture(NO_RATE_LIMIT, scope="module")


class Place:
    """An instance named NAME, and the flags and variables that select its service and region."""

    def __init__(self, server, flags=(), **variables):
        self.server, self.flags, self.variables = server, flags, variables

    def run(self, *arguments, **more):
        return output_of(self.server, *self.flags, *arguments, **self.variables, **more)

    def value(self, key):
        return cetcd(self.server, *self.flags, "kv", "get", "--", NAME, key, **self.variables).rstrip("\n")

    def described(self):
        return cetcd(self.server, *self.flags, "get", NAME, "-o", "json", **self.variables)


@pytest.fixture(scope="module")
def places(server, second_server, version):
    """Three instances with one name. A command without flags and variables reaches `default`."""
    there = {"CETCD_DATA_DIR": str(second_server.data_dir)}
    for context, variables in (("second", there), ("first", {})):
        cetcd(server, "context", "add", context, **variables)
    cetcd(server, "context", "use", "first")

    unset = {"CETCD_DATA_DIR": None}
    found = {
        "default": Place(server, **unset),
        "region": Place(server, SHANGHAI, **unset),
        "context": Place(server, ("--context", "second"), **unset),
    }
    for place in found.values():
        place.run("create", NAME, "--size", "1", "--version", version)
    yield found | {
        "data-dir": Place(server, ("--data-dir", str(second_server.data_dir)), **unset),
        "region-variable": Place(server, TENCENTCLOUD_REGION="ap-shanghai", **unset),
        "context-variable": Place(server, CETCD_CONTEXT="second", **unset),
        "data-dir-variable": Place(server, **there),
    }

    # The server's own clean-up knows only the default region.
    for instance in cetcd(server, *SHANGHAI, "list", "-o", "name").split():
        cetcd(server, *SHANGHAI, "delete", instance, "--unprotect", "--discard-data")


def paste(server, command):
    """Runs it in a shell that has none of the variables."""
    environment = environment_of(server, CETCD_DATA_DIR=None)
    environment["PATH"] = f"{BINARY.parent}:{environment['PATH']}"
    done = subprocess.run(
        ["bash", "-c", command],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        cwd=server.home,
        stdin=subprocess.DEVNULL,
        env=environment,
    )
    assert done.returncode == 0, f"{command}: {done.stderr}"
    assert not (server.home / "ran").exists(), command
    return done.stdout


def after(label, text):
    return re.search(rf"{label}:?\s+(cetcd .*)", text)[1]


def inline(subcommand, text):
    return re.search(rf"`(cetcd [^`]*{subcommand} [^`]*)`", text)[1]


@pytest.mark.parametrize("selected", ["region", "context", "data-dir", "region-variable", "context-variable", "data-dir-variable"])
def test_undo_changes_only_the_addressed_key(server, places, selected):
    place, default = places[selected], places["default"]
    key = f"/{selected} {place.described()['InstanceId']} `cetcd x` $(touch ran) it's"
    for each in (place, default):
        each.run("kv", "put", NAME, key, "old")
    revision = json.loads(place.run("kv", "get", NAME, key, "-o", "json"))[0]["ModRevision"]
    for each in (place, default):
        each.run("kv", "put", NAME, key, "new")

    preview = place.run("undo", NAME, key, "--to", str(revision), "--dry-run")
    paste(server, after("run", preview))
    assert (place.value(key), default.value(key)) == ("old", "new")


@pytest.mark.parametrize("selected", ["region", "context"])
def test_undo_of_an_import_and_of_a_deletion(server, places, selected):
    place, default = places[selected], places["default"]
    for each in (default, place):
        each.run("kv", "put", NAME, "/in/key", "old")
        imported = each.run("kv", "import", NAME, "-", stdin=json.dumps({"/in/key": "new"}))
    paste(server, after("run", imported))
    assert (place.value("/in/key"), default.value("/in/key")) == ("old", "new")

    deleted = on_screen(server, *place.flags, "kv", "del", NAME, "/in/key", columns=500, **place.variables).text
    paste(server, after("back", deleted))
    assert (place.value("/in/key"), default.value("/in/key")) == ("old", "new")


@pytest.mark.parametrize("selected", ["region", "context"])
def test_hint_and_step_of_a_refusal(server, places, selected):
    place, default = places[selected], places["default"]
    paste(server, inline("resume", place.run("pause", NAME, "--note", "test")))
    assert "paused" not in place.run("status", NAME)

    for each in (place, default):
        each.run("protect", NAME)
    paste(server, inline("protect", place.run("delete", NAME, code=3)))
    assert [each.described()["DeletionProtection"] for each in (place, default)] == [False, True]


@pytest.mark.parametrize("selected", ["region", "context"])
def test_command_in_a_message_of_the_server(server, places, selected):
    place, default = places[selected], places["default"]
    for each in (place, default):
        each.run("settings", NAME, "--delete-backups", "on")

    paste(server, inline("settings", place.run("delete", NAME, "--unprotect", "--dry-run")))
    outcomes = [each.run("delete", NAME, "--unprotect", "--dry-run") for each in (place, default)]
    assert "A final snapshot is taken first" in outcomes[0] and "nothing can be restored" in outcomes[1]


def test_commands_after_a_creation_and_a_deletion(server, places, version):
    place = places["region"]
    created = place.run("create", "short lived", "--size", "1", "--version", version)
    paste(server, after("Next", created))

    paste(server, after(r"Z", place.run("delete", "short lived")).replace("NAME", "again"))
    assert place.run("kv", "get", "again", "hello") == "world"


def test_long_name_is_cut_and_starts_no_command(places):
    refusal = places["region"].run("get", "`cetcd x " * 100, code=4)
    assert len(refusal) < 500 and refusal.count("`cetcd") == 1, refusal
