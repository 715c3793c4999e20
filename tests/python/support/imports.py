"""Source clusters that etcd's own tools wrote, and the comparison of an imported instance with its source."""

import contextlib
import json
import subprocess

from .command import cetcd
from .etcd import Client, etcdctl
from .life import credentials_of, described
from .server import VERSIONS, free_port
from .waiting import until

LEASE = 0x1234
BUMP = 1_000_000_000
FIELDS = ("key", "value", "create_revision", "mod_revision", "version", "lease")


class Source:
    """One etcd member without cetcd. Unlike `ByHand`, it uses only flags that etcd 3.3 knows."""

    def __init__(self, directory, version):
        self.version, self.data_dir, self.process = version, directory / "source", None
        self.url = f"http://127.0.0.1:{free_port()}"

    def __enter__(self):
        peer = f"http://127.0.0.1:{free_port()}"
        self.process = subprocess.Popen(
            [
                VERSIONS / self.version / "etcd",
                "--data-dir",
                self.data_dir,
                "--listen-client-urls",
                self.url,
                "--advertise-client-urls",
                self.url,
                "--listen-peer-urls",
                peer,
                "--initial-advertise-peer-urls",
                peer,
                "--initial-cluster",
                f"default={peer}",
                "--heartbeat-interval",
                "10",
                "--election-timeout",
                "100",
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            with Client(self.url, None) as client:
                until("the source serves", client.answers)
            # etcd records its version shortly after it starts to serve.
            minor = self.version.removeprefix("v").rsplit(".", 1)[0]
            until("the source has its version", lambda: f"clusterVersion{minor}".encode() in self.database.read_bytes())
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        """Stops etcd cleanly, so that its database has every write."""
        self.process.terminate()
        try:
            self.process.wait(30)
        finally:
            self.process.kill()

    @property
    def database(self):
        return self.data_dir / "member/snap/db"

    def ctl(self, *words):
        return etcdctl(self.version, self.url, None, *words).stdout

    def fill(self, chance):
        """Writes rewritten, deleted, leased and large keys, and compacts part of the history."""
        with Client(self.url, None) as client:
            for number in range(60):
                revision = client.put(f"app/{number % 25}", f"value {number} 值")
            client.put("large", chance.randbytes(200_000).hex())
            client.grant(LEASE)
            client.put_leased(["leased/a", "leased/b"], LEASE)
        self.ctl("del", "app/3")
        self.ctl("compaction", "--physical", str(revision - 10))

    def save(self, path, *words):
        self.ctl(*words, "snapshot", "save", str(path))
        return path


def keys_of(version, endpoint, certificates=None, *words):
    """The cluster's revision, and every key with its value, revisions, version and lease."""
    answer = json.loads(etcdctl(version, endpoint, certificates, *words, "get", "", "--prefix", "-w", "json").stdout)
    return answer["header"]["revision"], [[pair.get(field) for field in FIELDS] for pair in answer.get("kvs", [])]


def imported(server, path, *words, **environment):
    """Imports into a one-member instance and waits until it runs. Returns the API's response."""
    return cetcd(server, "import", str(path), "--new", path.name, "--size", "1", "--output", "json", *words, **environment)


def warnings(result):
    return {warning["Code"] for warning in result["Imported"]["Warnings"]} - {"RevisionNotBumped"}


def expect_same_keys(api, result, source, directory):
    """Compares the instance with `source`, a result of `keys_of`. Returns the first arguments of `etcdctl` for the instance."""
    instance, snapshot, (revision, keys) = result["InstanceId"], result["Imported"], source
    reach = snapshot["EtcdVersion"], described(api, instance)["Endpoint"], credentials_of(api, instance, directory / instance)
    new_revision, new_keys = keys_of(*reach)
    assert keys and new_keys == keys and snapshot["Revision"] == revision
    if any(warning["Code"] == "RevisionNotBumped" for warning in snapshot["Warnings"]):
        assert snapshot["SourceVersion"] in ("3.3", "3.4") and new_revision == revision
    else:
        assert new_revision >= revision + BUMP
    return reach


@contextlib.contextmanager
def filled(directory, version, chance):
    with Source(directory, version) as source:
        source.fill(chance)
        yield source
