"""Several control planes over one etcd."""

import contextlib
import os
import signal
import time

from .by_hand import ByHand
from .clients import Sdk
from .server import Server
from .waiting import until


def url_of(store):
    return "etcd://" + ",".join(url.removeprefix("http://") for url in store.urls())


@contextlib.contextmanager
def replicated(directory, version, config=None):
    """Three servers and their store. Without a `config`, the first has an agent that runs the members for all."""
    (directory / "master.key").write_bytes(os.urandom(32))
    with ByHand(directory / "store", version) as store, contextlib.ExitStack() as ends:
        settings = {"CETCD_STORE_URL": url_of(store), "CETCD_STORE_MASTER_KEY": str(directory / "master.key"),
                    "CETCD_BACKUP_URL": f"file://{directory}/backups", "CETCD_LIMITS_REQUESTS_PER_SECOND": "0"}
        servers = []
        for _ in range(3):
            server = Server(settings, remote=not config and not servers)
            ends.enter_context(server)
            if config:
                server.config.write_text(config)
            servers.append(server.start())
            if server.remote:
                settings |= server.start_agent_again()
        yield servers, store


def leader(servers):
    """The one of them that leads."""
    def one():
        found = [server for server in servers if "\ncetcd_leader 1" in server.get("/metrics")[1]]
        return len(found) == 1 and found[0]
    return until("one control plane leads", one, 30)


def but(servers, one):
    return [server for server in servers if server is not one]


def takeover(servers, instance):
    """Kills the leader; answers the seconds until another has done something to a member."""
    killed, begun = leader(servers), time.monotonic()
    others = but(servers, killed)
    compactions = lambda: sum(server.log.read_text().count('action="compact"') for server in others)
    before = compactions()
    killed.kill()
    Sdk(others[0]).extension("CompactEtcdHistory", {"InstanceId": instance})
    until("another control plane acts", lambda: compactions() > before, 30, 0.05)
    took = time.monotonic() - begun
    killed.start()
    return took


@contextlib.contextmanager
def paused_amid_a_roll(servers, instance):
    """Stops the leader while it restarts the members, and wakes it at the end. Gives the others."""
    paused = leader(servers)
    rolls = lambda: paused.log.read_text().count('action="roll_member"')
    before = rolls()
    Sdk(paused).extension("RestartEtcdMembers", {"InstanceId": instance})
    until("the first member was stopped", lambda: rolls() > before, 30, 0.02)
    ended = paused.log.read_text().count("is no longer the leader")
    paused.process.send_signal(signal.SIGSTOP)
    try:
        yield but(servers, paused)
    finally:
        paused.process.send_signal(signal.SIGCONT)
    until("it has noticed", lambda: paused.log.read_text().count("is no longer the leader") > ended)


def expect_ordered(journal):
    """Nothing of an epoch comes after a later one has begun, and there was more than one."""
    epochs = [tuple(map(int, line.split()[1].split("."))) for line in journal.read_text().splitlines()]
    assert epochs == sorted(epochs) and len(set(epochs)) > 1, journal.read_text()
