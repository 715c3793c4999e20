"""`cetcd snapshot create --at` stores a moment of the archive as an ordinary snapshot."""

import json
import os
import subprocess

import pytest
from support.command import cetcd
from support.guides import commands
from support.members import problems
from support.moments import Archived
from support.server import VERSIONS, free_port, needs_own_members
from support.source import Source
from support.waiting import until

pytestmark = needs_own_members
BUMP = 1_000_000_000


def listed(subject):
    return {one["Name"]: one for one in cetcd(subject.server, "snapshot", "list", subject.id, "-o", "json")}


def test_downloaded_moment_restores_with_etcdutl(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path / "certificates")
    revision = subject.put("/a", "good")
    time = subject.time()
    subject.put("/a", "broken")
    cetcd(own_server, "snapshot", "create", subject.id, "newer")
    built = cetcd(own_server, "snapshot", "create", subject.id, "moment", "--at", time, "-o", "json")
    assert (built["Revision"], built["FromArchive"], built["Origin"]) == (revision, True, "manual")
    assert built["StartedAt"][:19] <= time[:19]
    assert subject.api.extension("DescribeEtcdRecovery", {"InstanceId": subject.id})["Latest"]["SnapshotName"] == "newer"
    assert "2001" in cetcd(own_server, "snapshot", "create", subject.id, "early", "--at", "2001-01-01T00:00:00Z", code=3)
    assert set(listed(subject)) == {"newer", "moment"} and not problems(subject.api, subject.id)

    cetcd(own_server, "snapshot", "download", subject.id, "moment", "--to", str(tmp_path / "good.db"))

    def shell(line):
        environment = {"PATH": f"{VERSIONS / version}:{os.environ['PATH']}"}
        subprocess.run(line, shell=True, cwd=tmp_path, env=environment, check=True, capture_output=True)

    steps = commands("docs/guides/attach.md", "Restore the cluster itself")
    for line in (line for line in steps if "scratch" in line):
        shell(line)
    # kubeadm's steps pass the two flags. k3s restores without them.
    for file, flags in (("good.db", f"--bump-revision {BUMP} --mark-compacted"), ("bumped.db", "")):
        source = Source(tmp_path / f"from-{file}", version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()))
        member = f"--name node-0 --initial-cluster node-0={source.peer_urls[0]} --initial-advertise-peer-urls {source.peer_urls[0]}"
        shell(f"etcdutl snapshot restore {file} --data-dir {source.folder}/node-0 {member} {flags}")
        with source:
            found = json.loads(source.etcdctl("get", "/a", "-w", "json").stdout)
            assert (found["kvs"][0]["mod_revision"], found["header"]["revision"]) == (revision, revision + BUMP)
            assert "compacted" in source.etcdctl("get", "/a", f"--rev={revision}", check=False).stderr


@pytest.mark.variant
def test_moments_of_an_earlier_timeline_during_a_hibernation(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path / "certificates")

    def create(name, *flags, **options):
        return cetcd(own_server, "snapshot", "create", subject.id, name, *flags, **options)

    first = subject.put("/a", "1")
    subject.ctl("del", "/a")
    last = subject.put("/b", "2")
    assert create("deleted", "--before-delete-of", "/a", "-o", "json")["Revision"] == first
    assert create("latest", "--at", "latest", "-o", "json")["Revision"] == last
    timeline = subject.describe()["Spans"][0]["Timeline"]
    subject.restore("deleted", "--replace")
    cetcd(own_server, "hibernate", subject.id)
    assert "hibernated" in create("live", code=3)

    create("killed", "--revision", str(last), "--timeline", timeline, "--no-wait")
    own_server.kill()
    own_server.start()
    until("the snapshot is built and tested", lambda: listed(subject)["killed"]["ProofState"] == "passed", 120)
    assert listed(subject)["killed"]["Revision"] == last
    latest = subject.api.extension("DescribeEtcdRecovery", {"InstanceId": subject.id})["Latest"]
    (final,) = (one for name, one in listed(subject).items() if name.startswith("before-hibernation"))
    assert latest["Revision"] == final["Revision"] > last
    cetcd(own_server, "wake", subject.id)
    assert cetcd(own_server, "kv", "get", subject.id, "/a") == "1" and "HistoryKept" not in problems(subject.api, subject.id)
