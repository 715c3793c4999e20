"""Requests and limits of members that run as processes."""

import pytest
from support.command import cetcd
from support.members import made

pytestmark = pytest.mark.variant


def test_requests_and_limits_are_set_checked_and_removed(own_server, version, tmp_path):
    instance, _, _ = made(own_server, version, tmp_path, 1)
    shown = cetcd(own_server, "settings", instance, "--requests", "cpu=0.25", "--limits", "cpu=1500m,memory=512Mi", "-o", "json")
    assert shown["Resources"] == {"CpuRequest": "250m", "CpuLimit": "1500m", "MemoryRequest": "512Mi", "MemoryLimit": "512Mi"}
    assert (shown["Cpu"], shown["Mem"]) == (2, 1)
    assert "such as `512Mi`" in cetcd(own_server, "settings", instance, "--limits", "memory=512m", code=3)
    assert "at most once" in cetcd(own_server, "settings", instance, "--limits", "disk=1Gi", code=2)
    assert cetcd(own_server, "settings", instance, "--limits", "", "-o", "json")["Resources"] is None
