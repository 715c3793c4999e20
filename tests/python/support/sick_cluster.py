"""An instance under test, as its owner sees it through the API and the CLI."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support.changes import SteadyWriter
from support.clients import Sdk
from support.command import environment_of
from support.etcd import Client
from support.members import client_url, made, member_processes
from support.processes import Process
from support.server import BINARY, Server
from support.sick import ordinal_of
from support.waiting import until

# A finding needs samples from 25 seconds, and a busy machine may spoil some.
FOUND_WITHIN = 120
OFTEN = {"CETCD_MONITOR_INTERVAL_SECONDS": "3"}


class Observed:
    """What the API reports about one instance."""

    def __init__(self, server: Server, instance: str) -> None:
        self.server, self.instance, self.api = server, instance, Sdk(server)

    def health(self) -> Any:
        return self.api.extension("DescribeEtcdHealth", {"InstanceId": self.instance})

    def failing(self, kind: str) -> Any:
        return next((one for one in self.health()["Conditions"] if one["Type"] == kind and not one["Holds"]), None)

    def events(self, kind: str) -> Any:
        request = {"InstanceId": self.instance, "Filters": [{"Name": "type", "Values": [kind]}], "Limit": 100}
        return self.api.extension("DescribeEtcdEvents", request)["Events"] or []

    def status(self) -> str:
        command = [str(BINARY), "status", self.instance]
        return subprocess.run(command, env=environment_of(self.server), capture_output=True, text=True, check=False).stdout


class Cluster(Observed):
    """A new hosted cluster. `leader` is the member that led at the start."""

    def __init__(self, server: Server, version: str, directory: Path, size: int = 3) -> None:
        instance, etcd, self.certificates = made(server, version, directory, size)
        super().__init__(server, instance)
        self.endpoint = etcd["Endpoint"]
        self.members = sorted(member_processes(server, instance).values(), key=ordinal_of)
        self.leader = until("a member leads", lambda: next(filter(self.leads, self.members), None))
        self.followers = [member for member in self.members if member != self.leader]

    def status_of(self, url: str) -> Any:
        with Client(url, self.certificates) as client:
            return client.status(timeout=10)

    def leads(self, member: Process) -> bool:
        status = self.status_of(client_url(member))
        return bool(status["leader"] == status["member"])

    def id_of(self, member: Process) -> int:
        return int(self.status_of(client_url(member))["member"])

    def write_once(self) -> None:
        """Makes every member sync its WAL. In an idle cluster, that happens only once a minute."""
        with Client(self.endpoint, self.certificates) as client:
            client.put("once", "value", timeout=15)

    def given_to_new_clients(self) -> set[int]:
        """The IDs of the members that six new connections get."""
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(self.endpoint, self.certificates)) for _ in range(6)]
            return {client.status(timeout=10)["member"] for client in clients}

    @contextlib.contextmanager
    def client_of(self, member: Process) -> Iterator[Client]:
        """A client that the endpoint has connected to this member."""
        wanted = self.id_of(member)
        with contextlib.ExitStack() as stack:
            clients = (stack.enter_context(Client(self.endpoint, self.certificates)) for _ in range(30))
            yield next(client for client in clients if client.status(timeout=10)["member"] == wanted)

    @contextlib.contextmanager
    def writers(self, count: int = 3) -> Iterator[list[SteadyWriter]]:
        """Connected writers, which the endpoint spreads over the members."""
        with contextlib.ExitStack() as stack:
            writers = []
            for _ in range(count):
                writers.append(stack.enter_context(SteadyWriter([self.endpoint], self.certificates, deadline=15, pause=0.05)))
                writers[-1].wait_for(1)
            yield writers
