"""Compares the Compose service with a plain etcd container. `scripts/bench-compose` runs it."""

import json
import re
import statistics
import sys
import time
from pathlib import Path
from typing import NamedTuple

from support.docker import Engine, engine, program
from support.server import ROOT

EXAMPLE = (ROOT / "deploy/compose/compose.yaml").read_text()
IMAGE = re.findall(r"image: (.*)", EXAMPLE)[0]
PLAIN_IMAGE = "localhost/plain:latest"
PLAIN = {
    "services": {
        "etcd": {
            "image": PLAIN_IMAGE,
            "command": "etcd --data-dir /data --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379",
            "volumes": ["data:/data"],
            "healthcheck": {"test": ["CMD", "etcdctl", "endpoint", "health"], "start_period": "1m"},
        }
    },
    "volumes": {"data": {}},
}
# The first backup and its restore test have finished by then.
REST_SECONDS = 30


class Round(NamedTuple):
    puts: float
    reads: float
    memory_mib: float
    healthy_seconds: float


def memory_mib(docker: Engine, container: str) -> float:
    total_kib = 0
    for pid in docker.run("docker", "top", container, "-o", "pid").stdout.split()[1:]:
        try:
            total_kib += sum(map(int, re.findall(r"^Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE)))
        except FileNotFoundError, ProcessLookupError:
            continue  # A health check has exited.
    return total_kib / 1024


def measure(docker: Engine, folder: Path, text: str) -> Round:
    def compose(*words: str) -> str:
        return docker.run("docker-compose", *words, cwd=folder).stdout.strip()

    def check_every(interval: str) -> None:
        (folder / "compose.override.yaml").write_text(json.dumps({"services": {"etcd": {"healthcheck": {"interval": interval}}}}))

    folder.mkdir()
    (folder / "compose.yaml").write_text(text)
    check_every("250ms")
    begun = time.monotonic()
    compose("up", "--wait")
    healthy_seconds = time.monotonic() - begun

    # Such frequent checks would take CPU time from the clients.
    check_every("2s")
    compose("up", "--wait")
    container = compose("ps", "--quiet", "etcd")
    time.sleep(REST_SECONDS)
    memory = memory_mib(docker, container)

    address = docker.run("docker", "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container).stdout
    puts, reads = map(float, docker.on_host(program("go-clients"), "rates", f"http://{address.strip()}:2379").split())
    compose("down", "--volumes")
    return Round(puts, reads, memory, healthy_seconds)


def median(rounds: list[Round]) -> Round:
    return Round(*map(statistics.median, zip(*rounds, strict=True)))


def main(etcd: Path, count: int) -> int:
    with engine() as docker:
        docker.load_cetcd(etcd, IMAGE.rpartition(":")[2])
        docker.load("--programs", "FILE", PLAIN_IMAGE, etcd / "etcd", etcd / "etcdctl", etcd / "etcdutl")
        sizes = [int(docker.run("docker", "image", "inspect", "--format={{.Size}}", image).stdout) for image in (IMAGE, PLAIN_IMAGE)]
        own_rounds, plain_rounds = [], []
        for number in range(count):
            own_rounds.append(measure(docker, docker.home / f"cetcd-{number}", EXAMPLE))
            plain_rounds.append(measure(docker, docker.home / f"plain-{number}", json.dumps(PLAIN)))

    own, plain = median(own_rounds), median(plain_rounds)
    rows = [
        ("memory at rest, MiB", own.memory_mib, plain.memory_mib, own.memory_mib <= plain.memory_mib + 80),
        ("healthy after, s", own.healthy_seconds, plain.healthy_seconds, own.healthy_seconds <= plain.healthy_seconds + 3),
    ]
    print(f"| measured | cetcd | plain etcd {etcd.name} | target |\n|---|---|---|---|")
    print(f"| puts a second | {own.puts:.1f} | {plain.puts:.1f} | |")
    print(f"| reads a second | {own.reads:.1f} | {plain.reads:.1f} | |")
    for name, ours, theirs, is_met in rows:
        print(f"| {name} | {ours:.1f} | {theirs:.1f} | {'met' if is_met else '**missed**'} |")
    print(f"| image, MiB | {sizes[0] / 2**20:.1f} | {sizes[1] / 2**20:.1f} | |")
    return 0 if all(is_met for *_, is_met in rows) else 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), int(sys.argv[2])))
