"""An import says what arrived and what did not, and leaves nothing if etcd cannot use the file."""

import gzip
import random
import re
import shutil
import struct
import subprocess
import zlib
from types import SimpleNamespace

import pytest
from support.command import cetcd, output_of
from support.etcd import Client
from support.imports import Source, filled, imported, keys_of, warnings
from support.waiting import until
from test_import import REFUSED, expect_nothing

pytestmark = pytest.mark.timeout(300)
PAGE = 4096
OPENSHIFT = "mkdir b r; echo x >r/pod.yaml; tar czf b/static_kuberesources_1.tar.gz r; cp saved.db b/snapshot_1.db; tar czf in b"


@pytest.fixture(scope="module")
def source(version, tmp_path_factory):
    directory = tmp_path_factory.mktemp("contents")
    with filled(directory, version, random.Random(0)) as cluster, Client(cluster.url, None) as client:
        for number in range(30):
            client.put(f"wide/{number}", "x" * 1000)
        snapshot, (revision, keys) = cluster.save(directory / "saved.db"), keys_of(version, cluster.url)
    return SimpleNamespace(snapshot=snapshot, database=cluster.database, revision=revision, keys=len(keys))


def made_by(command, source, folder):
    """Runs a command that writes `in`, in a new folder with `saved.db` and a sparse `member/snap/db`."""
    (folder / "member/snap").mkdir(parents=True)
    shutil.copy(source.snapshot, folder)
    subprocess.run(["cp", "--sparse=always", source.database, folder / "member/snap"], check=True)
    subprocess.run(["sh", "-ec", f"truncate -s +1M member/snap/db; {command}"], cwd=folder, check=True)
    return folder / "in"


def try_import(server, path, code=0):
    return output_of(server, "import", str(path), "--new", "new", "--size", "1", "--timeout", "100", code=code)


def branches(data):
    """The offset and the number of children of each branch page."""
    for at in range(2 * PAGE, len(data), PAGE):
        number, flags, count = struct.unpack_from("<QHH", data, at)
        if (number, flags) == (at // PAGE, 1):
            yield at, count


def test_archives_of_other_tools_are_read(patient_server, source, tmp_path):
    commands = [
        OPENSHIFT,
        "mkdir snap; cp saved.db snap/etcd-1.db; python3 -m zipfile -c in snap",
        *(f"tar --format=posix --sparse --sparse-version={format_} -czf in member/snap" for format_ in ("0.0", "0.1", "1.0")),
        "python3 -c \"import lzma; open('in', 'wb').write(lzma.compress(open('saved.db', 'rb').read()))\"",
        "mkdir -p in/default; mv member in/default",
        *(["zstd -q saved.db -o in"] if shutil.which("zstd") else []),
    ]
    (tmp_path / "zlib").write_bytes(zlib.compress(source.snapshot.read_bytes()))
    for path in [tmp_path / "zlib", *(made_by(command, source, tmp_path / str(at)) for at, command in enumerate(commands))]:
        assert "wide/29" in cetcd(patient_server, "analyze", "--file", str(path), "--prefix", "wide/29"), path


def test_output_names_the_keys_the_revision_and_the_skipped_files(own_server, source, tmp_path):
    printed = try_import(own_server, made_by(OPENSHIFT, source, tmp_path))
    assert f"{source.keys} keys" in printed and f"revision {source.revision}" in printed
    assert re.findall("Not imported: (.*)", printed) == ["b/static_kuberesources_1.tar.gz"]


def test_database_with_a_gap_in_its_revisions_is_refused(own_server, source, tmp_path):
    data = bytearray(source.database.read_bytes())
    # As in a torn copy, the tree is valid but skips a leaf.
    for at, count in list(branches(data)):
        position, size, child = struct.unpack_from("<IIQ", data, at + 16 * count)
        struct.pack_into("<IIQ", data, at + 16 * (count - 1), position + 16, size, child)
        struct.pack_into("<H", data, at + 10, count - 1)
    (tmp_path / "db").write_bytes(data)
    printed = try_import(own_server, tmp_path / "db", REFUSED)
    assert "gap" in printed and "copied while etcd was writing" in printed
    expect_nothing(own_server)


@pytest.mark.variant
def test_zeros_after_the_database_are_refused(own_server, source, tmp_path):
    (tmp_path / "in").write_bytes(gzip.compress(source.database.read_bytes()) + gzip.compress(bytes(1 << 20)) * 80)
    assert "far beyond" in try_import(own_server, tmp_path / "in", REFUSED)
    expect_nothing(own_server)


def test_writes_that_only_the_wal_has_are_kept_or_given_up_by_name(own_server, version, tmp_path):
    with Source(tmp_path, version) as cluster, Client(cluster.url, None) as client:
        client.put("committed", "yes")
        committed = cluster.save(tmp_path / "saved.db").read_bytes()[:-32]
        for number in range(12):
            client.put(f"late/{number}", "yes")
    cluster.database.write_bytes(committed)
    archive = shutil.make_archive(tmp_path / "packed", "gztar", cluster.data_dir)
    for path in (cluster.data_dir, cluster.database, archive):
        refusal = try_import(own_server, path, REFUSED)
        assert all(words in refusal for words in ("12 entries ahead", "`etcd --data-dir COPY`", "--accept-loss")), refusal
    expect_nothing(own_server)

    shutil.copytree(cluster.data_dir, tmp_path / "copy/source")
    with Source(tmp_path / "copy", version) as copy:
        complete = copy.save(tmp_path / "complete.db")
    assert imported(own_server, complete)["Imported"]["Keys"] == 13

    result = imported(own_server, cluster.data_dir, "--accept-loss")
    assert warnings(result) == {"MayLackLastWrites", "WalAhead"}
    assert "12 entries ahead" in str(result) and "old keys may be missing" in str(result)
    assert (result["Imported"]["Keys"], result["Imported"]["FilesLeftOut"]) == (1, [])


@pytest.mark.parametrize("victim", ["tool", "member"])
@pytest.mark.variant
def test_file_that_crashes_etcd_fails_and_leaves_nothing(own_server, source, victim, tmp_path):
    data = bytearray(source.database.read_bytes())
    if victim == "tool":
        # The keys of a branch no longer match its leaves.
        for at, _ in list(branches(data)):
            data[at + 32 + struct.unpack_from("<I", data, at + 32)[0]] = 0x7F
    else:
        # The ID in a lease record has the wrong protobuf type.
        data = data.replace(b"\x12\x34\x08\xb4\x24", b"\x12\x34\x0a\x01\x24")
    (tmp_path / "db").write_bytes(data)
    printed = try_import(own_server, tmp_path / "db", 1)
    assert "cannot use the imported file" in printed and ("freepages" if victim == "tool" else "proto") in printed, printed
    assert "goroutine" not in printed and "+0x" not in printed, printed
    until("the instance is gone", lambda: cetcd(own_server, "list", "--output", "json") == [])
    expect_nothing(own_server)
