"""The cost of reading keys with `cetcd kv`, in requests and in memory."""

import base64
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support.callers import call
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.members import made
from support.server import BINARY, NO_RATE_LIMIT, server_fixture

pytestmark = pytest.mark.variant

FOLDERS = 97
# Prints the peak memory of a command in MiB. A child starts with its parent's peak, so the parent must be small.
MEASURE = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024, file=sys.stderr)
"""

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module")
def shop(server, version, tmp_path_factory):
    instance, described, files = made(server, version, tmp_path_factory.mktemp("shop"), 1, name="shop")
    with Client(described["Endpoint"], files) as client:
        client.id = instance
        yield client


def fill(client, prefix, count):
    """Writes keys in folders, and returns them in key order."""
    keys = [f"{prefix}team-{number % FOLDERS}/web-{number:07}" for number in range(count)]
    for start in range(0, count, 128):
        client.put_leased(keys[start : start + 128], 0)
    return sorted(keys)


def counted(server, *arguments):
    """Runs a command, and returns its output and the number of its API requests."""

    def requests():
        return sum(map(float, re.findall(r"^cetcd_api_requests_total\{.*\} (\S+)$", server.get("/metrics")[1], re.MULTILINE)))

    before = requests()
    output = cetcd(server, *arguments)
    return output, requests() - before


def peak_mib(pid):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) // 1024


def test_one_key_takes_one_lookup(server, shop):
    for instance in ("shop", shop.id):
        # The second request is the dry run that chooses the route.
        assert counted(server, "kv", "put", instance, "/one", instance)[1] == 3
        assert counted(server, "kv", "get", instance, "/one") == (instance, 2)


def test_ten_times_the_keys_take_no_more_requests(server, shop):
    for count in (2000, 20_000):
        prefix = f"/{count}/"
        keys = fill(shop, prefix, count)
        folders = sorted({key.rsplit("/", 1)[0] + "/" for key in keys})
        for flags, expected in ((["-r"], keys), ([], folders)):
            listed, requests = counted(server, "kv", "ls", "shop", prefix, *flags)
            assert (listed.split(), requests) == (expected, 2)
            assert cetcd(server, "kv", "ls", "shop", prefix, *flags, "--address", "private") == listed
            assert [one["Key"] for one in cetcd(server, "kv", "ls", "shop", prefix, *flags, "-o", "json")] == expected

        exported, requests = counted(server, "kv", "export", "shop", prefix)
        assert [one["Key"] for one in json.loads(exported)] == keys
        assert requests <= 4

    assert "More keys match" in output_of(server, "kv", "ls", "shop", "/2000/", "--limit", str(FOLDERS - 1))
    assert "More keys match" not in output_of(server, "kv", "ls", "shop", "/2000/", "--limit", str(FOLDERS))


def test_parameters_of_packed_pages_are_checked(server, shop):
    a, b = ({"Start": base64.b64encode(key).decode()} for key in (b"a", b"b"))
    for request, named in [
        ({"Packed": True}, "Ranges"),
        ({"Packed": True, "Ranges": [a, b]}, "one range"),
        ({"Ranges": [a], "FolderOffset": 0}, "FolderOffset"),
        ({"Ranges": [a], "RangeLimit": 1001}, "RangeLimit"),
    ]:
        assert named in call(server, server.credentials(), "DescribeEtcdKeys", InstanceId=shop.id, **request).message


@pytest.mark.timeout(1800)
def test_memory_does_not_grow_with_a_million_keys(server, shop, tmp_path):
    def measure(command, prefix, keys):
        """The peak memory of the command, after checking that it printed every key."""
        with (tmp_path / "output").open("w+b") as output:
            done = subprocess.run(
                [sys.executable, "-c", MEASURE, str(BINARY), "kv", *command, "shop", prefix],
                stdout=output,
                stderr=subprocess.PIPE,
                text=True,
                env=environment_of(server),
                check=False,
            )
            assert done.returncode == 0, done.stderr
            output.seek(0)
            assert sum(b"/web-" in line for line in output) == keys
        return int(done.stderr.split()[-1])

    commands = (["ls", "-r"], ["ls", "-r", "-o", "yaml"], ["export"])
    fill(shop, "/some/", 200_000)
    fill(shop, "/many/", 1_000_000)
    for_some = [measure(command, "/some/", 200_000) for command in commands]
    of_server = peak_mib(server.process.pid)

    for command, before in zip(commands, for_some, strict=True):
        assert measure(command, "/many/", 1_000_000) < before + 32, command
    assert peak_mib(server.process.pid) < of_server + 128
    assert len(cetcd(server, "kv", "ls", "shop", "/many/").split()) == FOLDERS
