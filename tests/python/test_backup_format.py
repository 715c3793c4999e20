"""The reader in docs/reference/snapshot-format.md, which shares no code with cetcd."""

import json
import re
import subprocess
import sys
import tarfile

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import quiet
from support.members import made
from support.server import ROOT
from test_backups import fill
from test_other_sdks import prepared

PAGE = (ROOT / "docs/reference/snapshot-format.md").read_text()
(READER,) = re.findall(r"^```python\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)


def read(key, manifest, output):
    prepared("zstd")
    return subprocess.run([sys.executable, "-c", READER, key, manifest, output], capture_output=True, text=True, check=False)


def test_reader_returns_the_snapshot_and_notices_a_lost_end(own_server, version, tmp_path):
    server = own_server
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    quiet(Sdk(server), instance)
    fill(etcd["Endpoint"], certificates, 1)
    cetcd(server, "snapshot", "create", instance, "one")
    cetcd(server, "snapshot", "download", instance, "one", "--to", str(tmp_path / "expected.db"))
    key, folder = server.data_dir / "master.key", server.data_dir / "backups" / instance
    (manifest,) = folder.glob("manifests/*")

    assert read(key, manifest, tmp_path / "read.db").stderr == ""
    assert (tmp_path / "read.db").read_bytes() == (tmp_path / "expected.db").read_bytes()

    fields = json.loads(manifest.read_text().splitlines()[0])
    names = [f"contents.{name}" for name in fields.pop("contents")] + list(fields)
    assert [name for name in names if f"`{name}`" not in PAGE] == []

    data = folder / "data" / manifest.name
    data.write_bytes(data.read_bytes()[: 40 + 65536 + 16])
    assert "MAC check failed" in read(key, manifest, tmp_path / "cut.db").stderr


@pytest.mark.variant
@pytest.mark.parametrize("release", ["0.1", "cac095d1", "1114dc76"])
def test_reader_opens_the_snapshots_and_bases_of_a_release(release, tmp_path):
    with tarfile.open(ROOT / f"tests/python/fixtures/release-{release}.tar.xz") as archive:
        wanted = (one for one in archive if "backups/" in one.name or one.name.endswith("master.key"))
        archive.extractall(tmp_path, wanted)
    key, manifests = next(tmp_path.rglob("master.key")), list(tmp_path.rglob("manifests/*"))
    assert manifests

    for number, manifest in enumerate(manifests):
        folder = manifest.parent.parent
        (folder / "key").write_bytes(next(tmp_path.rglob(f"backups/{folder.name}/key")).read_bytes())
        done = read(key, manifest, tmp_path / f"{number}.db")
        assert done.returncode == 0, done.stderr


def test_both_languages_have_the_same_reader():
    assert READER in (ROOT / "docs/reference/snapshot-format.zh-CN.md").read_text()
