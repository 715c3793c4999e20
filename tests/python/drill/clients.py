"""The clients that use the cluster through every step: a writer, a watcher, and an outsider who must get nothing."""

import contextlib
import itertools
import threading
import time
from dataclasses import dataclass, field

import grpc
from support.etcd import WatchCancelled
from support.waiting import until

from .model import LAST_WRITE, WRITER_PREFIX
from .session import Session
from .site import PATIENCE

PAUSE_SECONDS = 0.3


class Loop(threading.Thread):
    """Calls `work` again and again, with a session for the present `address`. It rests while that is None."""

    def __init__(self, site):
        super().__init__(daemon=True)
        self.site = site
        self.address = None
        self._over = threading.Event()
        self._working = threading.Lock()

    def run(self):
        while not self._over.wait(PAUSE_SECONDS):
            address = self.address
            if address:
                with self._working, Session(address) as session:
                    self._repeat(session, address)

    def _repeat(self, session, address):
        while self.address == address and not self._over.is_set():
            try:
                self.work(session)
            except grpc.RpcError:
                self.failed()
            self._over.wait(PAUSE_SECONDS)

    def failed(self):
        pass

    def interrupt(self):
        pass

    def move_to(self, address):
        """Returns when no request to the former address is in flight."""
        if address == self.address:
            return
        self.address = None
        while not self._working.acquire(timeout=0.1):
            self.interrupt()
        self._working.release()
        self.address = address

    def end(self):
        self.move_to(None)
        self._over.set()
        self.join()


class Writer(Loop):
    def __init__(self, site, model):
        super().__init__(site)
        self._model = model
        self._numbers = itertools.count(1)
        self.acknowledged = [0]
        self.attempted = 0
        # The start of the present run of successful writes, on the monotonic clock.
        self.succeeding_since = None

    def work(self, session):
        self.attempted = next(self._numbers)
        revision = session.put(f"{WRITER_PREFIX}{self.attempted}", "written", 5)
        self._model.acknowledge(self.attempted, revision)
        self.acknowledged.append(self.attempted)
        self.succeeding_since = self.succeeding_since or time.monotonic()

    def failed(self):
        self.succeeding_since = None

    interrupt = failed

    def await_write(self):
        """Returns the number of a write that was sent and acknowledged during the call."""
        sent = self.attempted
        until("the writer's next write is acknowledged", lambda: self.acknowledged[-1] > sent, PATIENCE)
        return self.acknowledged[-1]


@dataclass
class Watch:
    """One watch, from its creation until etcd ends it with an error."""

    # It must see the writes after this one.
    first_write: int
    next_revision: int
    # The number of cetcd's outputs when it was created.
    outputs_before: int
    seen: list[int] = field(default_factory=list)


class Watcher(Loop):
    """Resumes after a lost connection, like etcd's own client. After an error, it reads again and creates a new watch."""

    def __init__(self, site, writer):
        super().__init__(site)
        self._writer = writer
        self._calls = []
        self.watch = None

    def work(self, session):
        revision, _ = session.read(LAST_WRITE)
        self.watch = watch = self.watch or Watch(self._writer.attempted, revision + 1, len(self.site.outputs))
        self._calls.clear()
        try:
            for revision, key, _ in session.watch(WRITER_PREFIX, watch.next_revision, self._calls):
                if revision < watch.next_revision:
                    self.site.object(f"the watch got revision {revision} after {watch.next_revision - 1}")
                watch.next_revision = revision + 1
                watch.seen.append(int(key.removeprefix(WRITER_PREFIX)))
        except WatchCancelled as reason:
            self.site.note(f"etcd ended the watch with an error: {str(reason) or 'compacted'}")
            self.watch = None

    def interrupt(self):
        for call in list(self._calls):
            call.cancel()

    def restart(self):
        address = self.address
        self.move_to(None)
        self.watch = None
        self.move_to(address)


class Outsider(Loop):
    """Has no etcd user. It gets an address once authentication is on."""

    def work(self, session):
        if session.get(LAST_WRITE) is not None:
            self.site.object("a client without a user could read a key")


class Clients(contextlib.ExitStack):
    def __init__(self, site, model):
        super().__init__()
        self.writer = Writer(site, model)
        self.watcher = Watcher(site, self.writer)
        self.outsider = Outsider(site)
        self.threads = (self.writer, self.watcher, self.outsider)
        for client in self.threads:
            client.start()
            self.callback(client.end)

    def move_to(self, address):
        self.writer.move_to(address)
        self.watcher.move_to(address)

    @contextlib.contextmanager
    def stopped(self):
        addresses = [client.address for client in self.threads]
        for client in self.threads:
            client.move_to(None)
        yield
        for client, address in zip(self.threads, addresses, strict=True):
            client.move_to(address)
