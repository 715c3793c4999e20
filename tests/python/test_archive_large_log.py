"""A log of few but large writes gets a base, and is replayed in batches."""

import contextlib

import pytest
from support import archive
from support.moments import Archived
from support.waiting import until
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import local_source


@pytest.mark.variant
@pytest.mark.parametrize("kind", ["attached", "hosted"])
def test_large_log_gets_a_base_and_restores_across_batches(kind, version, tmp_path):
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(served())
        if kind == "hosted":
            subject = Archived(server, version, tmp_path)
        else:
            subject = Watched(server, stack.enter_context(local_source(tmp_path / "source", version)), tmp_path)
        client, revisions = stack.enter_context(subject.client()), []

        def bases():
            return set(server.data_dir.glob(f"backups/archive/{subject.id}/*/bases/*/data/*"))

        first = bases()
        for number in range(280):
            revisions.append(client.put("key", str(number).ljust(1_000_000), timeout=60))
            if number % 50 == 49:
                archive.archived(server, subject.id, revisions[-1])
                subject.ctl("compact", str(revisions[-1]))
                assert bases() == first
        until("another base is taken", lambda: bases() > first, 120)
        with subject.copy(Revision=revisions[160]) as (copy, _):
            assert copy.get("key").strip() == "160"
