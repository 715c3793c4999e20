"""An upgrade to 3.6 from a patch below etcd's recommendation is accepted with a warning."""

import json

import pytest
from support.command import cetcd, output_of
from support.server import installed_versions


def test_upgrade_from_3_5_30_to_3_6_warns_and_succeeds(own_server):
    targets = [version for version in installed_versions() if version.startswith("v3.6.")]
    if not targets or "v3.5.30" not in installed_versions():
        pytest.skip("needs etcd 3.5.30 and 3.6; run scripts/versions --all")
    cetcd(own_server, "create", "orders", "--size", "1", "--version", "v3.5.30")
    assert "GHSA-6vch-q96h-7gc3" in output_of(own_server, "status", "orders", "-o", "json")
    manifest = json.dumps({"Name": "orders", "EtcdVersion": targets[-1]})
    assert "recommends v3.5.32" in cetcd(own_server, "diff", "-f", "-", stdin=manifest, code=6)
    assert "recommends v3.5.32" in output_of(own_server, "upgrade", "orders", targets[-1])
    assert cetcd(own_server, "get", "orders", "-o", "json")["Version"] == targets[-1]
