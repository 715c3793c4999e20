"""The WAL archive of an instance."""

import contextlib
import signal

from .clients import Sdk
from .progress import caught_up
from .waiting import until


def describe(server, instance):
    return Sdk(server).extension("DescribeEtcdArchive", {"InstanceId": instance})


def wait(server, instance, what, holds, patience=60):
    """Returns the archive's description once `holds` accepts it."""
    try:
        return until(what, lambda: holds(found := describe(server, instance)) and found, patience)
    except AssertionError as error:
        raise AssertionError(f"{error}: {describe(server, instance)}") from None


def enable(server, instance):
    Sdk(server).extension("EnableEtcdArchive", {"InstanceId": instance})
    return wait(server, instance, "the archive has started", lambda found: found["State"] == "archiving")


def archived(server, instance, revision):
    """Waits until the revision is in storage, and returns the archive's description."""
    caught_up(server, instance, "archive", revision=revision)
    return describe(server, instance)


@contextlib.contextmanager
def frozen(server):
    """Suspends the server's only archiver, so that its report gets old."""
    (archiver,) = server.processes("archiver")
    archiver.kill(signal.SIGSTOP)
    try:
        yield
    finally:
        archiver.kill(signal.SIGCONT)


def verify(server, instance):
    def finished():
        result = Sdk(server).extension("VerifyEtcdArchive", {"InstanceId": instance})
        return result["Finished"] and result

    return until("the archive is verified", finished, 120)


def last_revision(names):
    """The highest revision in the names of these objects. It needs no running service."""
    return max((int(name.rsplit("_", 3)[1]) for name in map(str, names) if "/log/0" in name), default=0)


def segment_with(segments, revision):
    """The segment whose loss cuts the log at this revision. The first one that is named after it may have only a mark."""
    ordered = sorted(one for one in segments if last_revision([one]))
    position = next(at for at, one in enumerate(ordered) if last_revision([one]) >= revision)
    return next(one for one in ordered[position::-1] if int(str(one).rsplit("_", 6)[1]) > 0)
