"""Measures history and undo on the generated production cluster. `scripts/bench-history` runs it, and bench/README.md has the method."""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from . import archive
from .clients import Sdk
from .command import environment_of
from .etcd import Client
from .members import client_url, made, member_processes
from .production import DELETED, OBJECTS_PER_NAMESPACE, Production, put_many
from .progress import caught_up
from .server import BINARY, NO_RATE_LIMIT, VERSIONS, Server, free_port, version_to_test
from .source import Source
from .waiting import until
from .watched import root_certificates

MIB = 1 << 20
PATIENCE = 1800
ROUNDS = 3


def cpu_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_mib(pid):
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") / MIB


def disk_mib(folder):
    # Files can vanish while du runs.
    return int((subprocess.run(["du", "-sk", folder], capture_output=True, check=False).stdout or b"0").split()[0]) / 1024


@contextlib.contextmanager
def sampled(read, every):
    samples, stop = [read()], threading.Event()

    def sample():
        while not stop.wait(every):
            samples.append(read())

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield samples
    finally:
        stop.set()
        thread.join()


def timed(command, **options):
    began = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False, **options)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    return time.monotonic() - began, done.stdout


def row(what, shown, figure=None, limit=None):
    verdict = "| " if limit is None else f"at most {limit:g} | {'met' if figure <= limit else '**missed**'}"
    print(f"| {what} | {shown} | {verdict} |", flush=True)


class Cluster(contextlib.ExitStack):
    """One member with mTLS, and a service of its own."""

    def start(self, kind):
        self.folder, self.version = Path(self.enter_context(tempfile.TemporaryDirectory())), version_to_test()
        self.server = self.enter_context(Server({**NO_RATE_LIMIT, "CETCD_CONSOLE_KEYS": "write", "GOGC": "100"})).start()
        if kind == "hosted":
            self.id, _, self.certificates = made(self.server, self.version, self.folder, 1)
            (member,) = member_processes(self.server, self.id).values()
            self.url, self.pid = client_url(member), member.pid
        else:
            source = self.enter_context(Source(self.folder / "source", self.version, ["127.0.0.1"], ports=(free_port(), free_port())))
            self.url, self.pid = source.urls[0], source.processes[0].pid
            self.id, self.certificates = None, root_certificates(source, self.folder / "root")
        files = {"cacert": "ca.pem", "cert": "client.pem", "key": "client.key"}
        self.flags = [f"--endpoints={self.url}", *(f"--{flag}={self.certificates / name}" for flag, name in files.items())]
        self.etcdctl = [VERSIONS / self.version / "etcdctl", *self.flags, "--command-timeout=10m"]

    def cetcd(self, *words):
        return timed([BINARY, *words], env=environment_of(self.server))

    def enable_archive(self):
        """Returns once the first base is stored and any snapshot is tested."""
        self.id = self.id or next(word for word in self.cetcd("attach", "prod", *self.flags)[1].split() if word.startswith("etcd-"))
        api, about = Sdk(self.server), {"InstanceId": self.id}
        api.extension("EnableEtcdArchive", about)
        self.archived(0)

        def is_tested():
            return all(one["ProofState"] == "passed" for one in api.extension("DescribeEtcdBackups", about)["Backups"])

        until("the snapshots are tested", is_tested, PATIENCE)

    def archived(self, revision):
        caught_up(self.server, self.id, "archive", revision=revision, patience=PATIENCE)
        assert not archive.describe(self.server, self.id)["Gaps"]

    def await_quiet_index(self):
        """A day's writes have arrived within minutes. A request would start work of its own, so this looks at the files."""
        size = None
        while size != (size := round(disk_mib(self.server.data_dir / "history"))):
            time.sleep(20)

    def history(self):
        seconds, printed = self.cetcd("history", self.id, "--namespace", DELETED, "-o", "json")
        assert json.loads(printed)["Changes"][0]["Operation"] == "delete", printed
        return seconds

    def list_after_restart(self, production):
        self.archived(production.compact())
        self.server.stop()
        self.server.start()
        seconds, printed = self.cetcd("history", self.id, "-o", "json")
        assert json.loads(printed)["Changes"][0]["DeletedCount"] == OBJECTS_PER_NAMESPACE + 1, printed
        return seconds

    def preview(self, count, *scope):
        seconds, printed = self.cetcd("undo", self.id, *scope, "--dry-run", "-o", "json")
        assert json.loads(printed)["TotalCount"] == count, printed[-2000:]
        return seconds


def measure_commands(cluster, production, kind, name):
    """Returns the median seconds of the history, the preview and the list after a restart."""
    server, histories, previews, growth = cluster.server, [], [], []
    with production.writing():
        unit = statistics.median(timed([*cluster.etcdctl, "snapshot", "save", cluster.folder / "unit.db"])[0] for _ in range(ROUNDS))
        for number in range(1 + ROUNDS):
            if number:
                cluster.archived(production.compact())
                server.stop()
                server.start()
            with sampled(lambda: resident_mib(server.process.pid), 0.02) as memory:
                histories.append(cluster.history())
                previews.append(cluster.preview(OBJECTS_PER_NAMESPACE + 1, "--namespace", DELETED))
            growth.append(max(memory) - memory[0])
        lists = [cluster.list_after_restart(production) for _ in range(ROUNDS)]
    row(f"{name}: `etcdctl snapshot save`, the unit", f"{unit:.2f} s for {disk_mib(cluster.folder / 'unit.db'):.0f} MiB")
    for what, (first, *later), limit in (("history", histories, 1), ("preview", previews, 15 if kind == "hosted" else 5)):
        for when, seconds in ((f"first {what}", first), (f"{what} after a compaction and a restart", statistics.median(later))):
            row(f"{name}: {when}", f"{seconds:.2f} s, {seconds / unit:.2f} units", seconds / unit, limit)
    listed = statistics.median(lists)
    row(f"{name}: list of changes after a compaction and a restart", f"{listed:.2f} s, {listed / unit:.2f} units", listed / unit, 1)
    row(f"{name}: growth of `serve`", f"{max(growth):.0f} MiB", max(growth), 128)
    return statistics.median(histories[1:]), statistics.median(previews[1:]), listed


def measure_day(kind, options, days=1.0):
    with Cluster() as cluster:
        cluster.start(kind)
        server, production = cluster.server, cluster.enter_context(Production(cluster.url, cluster.certificates, options.scale))
        production.create_objects()
        disk = cluster.enter_context(sampled(lambda: disk_mib(server.data_dir), 2))
        cluster.enable_archive()
        production.live_a_day(cluster.archived, days, options.batched)
        cluster.await_quiet_index()
        index, stored = (disk_mib(server.data_dir / folder) for folder in ("history", "backups/archive"))
        seconds = measure_commands(cluster, production, kind, kind if days == 1 else f"{kind}, {days:g} days")
        if days == 1:
            row(f"{kind}: seven times the index", f"{7 * index:.0f} MiB", 7 * index, 1024)
            row(f"{kind}: data directory at its largest", f"{max(disk):.0f} MiB; the archive has {stored:.0f} MiB")
    return seconds


def measure_deletion(kind, keys):
    with Cluster() as cluster:
        cluster.start(kind)
        client = cluster.enter_context(Client(cluster.url, cluster.certificates))

        def cost(work):
            before = cpu_seconds(cluster.pid)
            work()
            return cpu_seconds(cluster.pid) - before

        def delete(prefix):
            timed([*cluster.etcdctl, "del", "--prefix", prefix])

        def watch(prefix):
            command = [*cluster.etcdctl, "watch", "--prefix", prefix, f"--rev={client.status()['revision']}"]
            with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
                lines = [process.stdout.readline() for _ in range(3 * keys)]
                process.kill()
            assert lines.count(b"DELETE\n") == keys

        def record_and_preview(prefix):
            delete(prefix)
            cluster.archived(client.status()["revision"])
            cluster.preview(keys, "--prefix", prefix, "--deleted")

        alone, watched, recorded = [], [], []
        for prefix in (f"/plain-{number}/" for number in range(ROUNDS)):
            put_many(client, prefix, keys)
            alone.append(cost(lambda prefix=prefix: delete(prefix)))
            watched.append(cost(lambda prefix=prefix: watch(prefix)))
        timed([*cluster.etcdctl, "compact", "--physical", str(client.put("key", "value"))])
        cluster.enable_archive()
        for prefix in (f"/users-{number}/" for number in range(ROUNDS)):
            put_many(client, prefix, keys)
            cluster.archived(client.status()["revision"])
            recorded.append(cost(lambda prefix=prefix: record_and_preview(prefix)))
    own, unit = statistics.median(recorded) - statistics.median(alone), statistics.median(watched)
    shown = f"{own:.2f} s, {own / unit:.1f} times a watch of {unit:.2f} s"
    row(f"{kind}: the member's CPU for recording and previewing {keys:,} deleted keys", shown, own / unit, 5)


def main():
    parts = ["attached", "hosted", "deletion"]
    parser = argparse.ArgumentParser(prog="scripts/bench-history", description=__doc__)
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the objects and the renewals (default: 1)")
    parser.add_argument("--batched", action="store_true", help="renew 20 Leases in each transaction, for a slow machine")
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    options = parser.parse_args()
    print("| measured | result | target | |\n|---|---|---|---|")
    if "attached" in options.only:
        long, short = (measure_day("attached", options, days) for days in (1, 0.1))
        for what, day, tenth in zip(("history", "preview", "list of changes"), long, short, strict=True):
            row(f"attached: {what} against a tenth of the history", f"{day / tenth:.2f} times", day / tenth, 1.5)
    if "hosted" in options.only:
        measure_day("hosted", options)
    if "deletion" in options.only:
        for kind in ("attached", "hosted"):
            measure_deletion(kind, 100_000)


if __name__ == "__main__":
    main()
