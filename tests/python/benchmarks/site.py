"""A service with the default settings, its instance of three members, and the ways to use them."""

import contextlib
import itertools
import tempfile
import time
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import Any

from support.clients import ApiError, Sdk
from support.command import environment_of
from support.etcd import write_credentials
from support.life import DEFAULT_POLICY
from support.server import BINARY, DEFAULT_ARCHIVE, Server
from support.waiting import until

from .browser import Browser
from .by_hand import POLL_SECONDS, Etcd, PlainCluster, run
from .data import PREFIX, Pairs

# The tests' servers differ from the product in the first two. Maintenance would disturb a run at night.
SETTINGS = {**DEFAULT_ARCHIVE, "GOGC": None, "CETCD_MAINTENANCE_WINDOW": ""}


class Site(contextlib.ExitStack):
    """Use it in a `with` block, which stops everything. The instance and the browser start when a job first needs them."""

    def __init__(self, version: str, pairs: Pairs) -> None:
        super().__init__()
        self.version, self.pairs = version, pairs
        self.patience = 60 + len(pairs) / 500 + sum(map(len, pairs.values())) / 1e6
        self.browser: Browser | None = None
        self.was_quiet = True
        self.numbers = itertools.count(1)
        # Whether the instance is known to have the pairs.
        self.is_full = False
        # Removes the files, clusters and instances of one sample.
        self.sample = contextlib.ExitStack()

    def start(self) -> None:
        self.server = self.enter_context(Server(SETTINGS, remote=False)).start()
        self.sdk = Sdk(self.server)

    @cached_property
    def id(self) -> str:
        return self.create("shop", 3, self.version)

    @cached_property
    def etcd(self) -> Etcd:
        return self.connect(self.id)

    def start_browser(self) -> None:
        self.browser = self.browser or self.enter_context(contextlib.closing(Browser(self.server)))

    def name(self, kind: str) -> str:
        return f"{kind}-{next(self.numbers)}"

    def folder(self) -> Path:
        """An empty folder for this sample."""
        return Path(self.sample.enter_context(tempfile.TemporaryDirectory(prefix="cetcd-bench-")))

    def cetcd(self, *words: object) -> str:
        return run(BINARY, *words, environment=environment_of(self.server))

    def call(self, action: str, **parameters: object) -> Any:
        """Calls an action through the official Python SDK, and repeats it if the rate limit refuses it."""
        while True:
            try:
                return self.sdk.extension(action, parameters)
            except ApiError as error:
                if not error.code.startswith("RequestLimitExceeded"):
                    raise
            time.sleep(POLL_SECONDS)

    def console(self, job: str, **parameters: object) -> Callable[[], Any]:
        """Opens the page on which a job starts, and returns the function that does the job."""
        self.sample.callback(self.browser.ask, "leave")
        self.browser.ask("prepare", job=job, prefix=PREFIX, seconds=self.patience, **parameters)
        return lambda: self.browser.ask("run")

    def poll(self, what: str, is_true: Callable[[], Any]) -> Any:
        return until(what, is_true, self.patience, POLL_SECONDS)

    def await_tasks(self, instance: str) -> None:
        def final_states() -> set[str] | None:
            tasks = self.call("DescribeEtcdTasks", Filters=[{"Name": "resourceId", "Values": [instance]}])["Tasks"] or []
            states = {task["LifeState"] for task in tasks}
            return None if "process" in states else states

        states = self.poll(f"the tasks of {instance} finish", final_states)
        assert states == {"done"}, f"a task of {instance} did not succeed: {states}"

    def instances(self) -> dict[str, Any]:
        return {one["InstanceId"]: one for one in self.call("DescribeEtcdInstances", Limit=50)["Etcds"] or []}

    def create(self, name: str, size: int, version: str) -> str:
        """Creates an instance without scheduled snapshots, which would disturb a sample."""
        instance = self.cetcd("create", name, "--size", size, "--version", version, "--archive").strip()
        self.call("DeleteEtcdSnapshotPolicy", InstanceId=instance, SnapshotPolicyName=DEFAULT_POLICY)
        return instance

    def connect(self, instance: str) -> Etcd:
        (credentials,) = self.call("DescribeEtcdCredentials", InstanceId=instance)["Credentials"]
        certificates = write_credentials(credentials, self.server.home / instance)
        return Etcd(self.version, self.instances()[instance]["Endpoint"], certificates)

    def watch_instances(self) -> Callable[[], list[str]]:
        """Returns a function that lists the instances created from now on. They are deleted after the sample."""
        known = self.instances()

        def created() -> list[str]:
            return [instance for instance in self.instances() if instance not in known]

        def delete() -> None:
            for instance in created():
                self.server.request_deletion(instance, DiscardData=True)
            until("the sample's instances are deleted", lambda: not created(), 120)

        self.sample.callback(delete)
        return created

    def plain_cluster(self, version: str | None = None) -> PlainCluster:
        return self.sample.enter_context(PlainCluster(self.folder(), version or self.version))

    def fill(self) -> None:
        if not self.is_full:
            self.etcd.fill(self.pairs)
        self.is_full = True

    def empty(self) -> None:
        self.etcd.ctl("del", "--prefix", PREFIX)
        self.is_full = False

    def check_pairs(self, found: Pairs) -> None:
        wrong = sum(found.get(key) != value for key, value in self.pairs.items())
        assert found == self.pairs, f"found {len(found)} keys; {wrong} of the expected {len(self.pairs)} are missing or differ"

    def check_full(self) -> None:
        self.check_pairs(self.etcd.read())
        self.is_full = True

    def await_archive(self, instance: str, revision: int) -> None:
        def has_revision() -> bool:
            return (self.call("DescribeEtcdArchive", InstanceId=instance).get("LatestRevision") or 0) >= revision

        self.poll(f"the archive has revision {revision}", has_revision)
