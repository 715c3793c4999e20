"""History and undo on a small copy of the generated production cluster, while its clients write."""

import contextlib

import pytest
from support import archive
from support.command import cetcd
from support.etcd import _field, _fields
from support.moments import Archived, call
from support.production import DELETED, OBJECTS_PER_NAMESPACE, Production
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import local_source
from test_other_sdks import prepared


def objects(subject):
    """The values of all keys but the Leases."""
    with subject.client() as client:
        found = call(client, "KV/Range", _field(1, b"/registry/") + _field(2, b"/registry0"))
    pairs = (dict(_fields(value)) for number, value in found if number == 2)
    return {pair[1]: pair[5] for pair in pairs if b"/leases/" not in pair[1]}


@pytest.mark.variant
@pytest.mark.parametrize("kind", ["attached", "hosted"])
def test_compacted_namespace_returns_while_clients_write(kind, version, tmp_path):
    prepared("go-clients")
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(served(CETCD_CONSOLE_KEYS="write"))
        if kind == "hosted":
            subject = Archived(server, version, tmp_path)
        else:
            subject = Watched(server, stack.enter_context(local_source(tmp_path / "source", version)), tmp_path)
        production = stack.enter_context(Production(subject.endpoint, subject.certificates, 0.005))
        production.create_objects()
        before = objects(subject)
        production.live_a_day(lambda revision: archive.archived(server, subject.id, revision))
        assert len(before) - len(objects(subject)) == OBJECTS_PER_NAMESPACE + 1
        with production.writing():
            server.stop()
            server.start()
            changes = cetcd(server, "history", subject.id, "--namespace", DELETED, "-o", "json")["Changes"]
            assert {change["Operation"] for change in changes} == {"delete"}
            cetcd(server, "undo", subject.id, "--namespace", DELETED, "--yes")
        assert objects(subject) == before
