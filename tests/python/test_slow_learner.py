"""A learner that is slow to start does not make a healthy cluster look as if it had lost its quorum."""

import time

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import described
from support.members import health, listed, made
from support.server import VERSIONS, Server
from support.waiting import until

PLANNED_PAUSE = 10  # seconds without a quorum after which a change shows as `abnormal`


@pytest.mark.variant
def test_resize_is_not_abnormal_while_a_learner_starts(version, tmp_path):
    hold, folder = tmp_path / "hold", tmp_path / "versions" / version
    folder.mkdir(parents=True)
    for program in (VERSIONS / version).glob("etcd?*"):
        (folder / program.name).symlink_to(program)
    wait = f'case "$*" in *cluster-state=existing*) while [ -e "{hold}" ]; do sleep 0.1; done ;; esac'
    (folder / "etcd").write_text(f'#!/bin/sh\n{wait}\nexec "{VERSIONS / version / "etcd"}" "$@"\n')
    (folder / "etcd").chmod(0o755)
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(folder.parent), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}) as server:
        server.on_exit.callback(hold.unlink, missing_ok=True)
        api = Sdk(server.start())
        instance, etcd, certificates = made(server, version, tmp_path, 1)
        hold.touch()
        api.call("ResizeEtcdInstance", {"InstanceId": instance, "Size": 3})
        until("a learner is added", lambda: len(listed(version, etcd["Endpoint"], certificates)) == 2, 60)
        end = time.monotonic() + PLANNED_PAUSE + 2

        def pause_is_over():
            assert described(api, instance)["Status"] == "resizing", health(api, instance)["Quorum"]
            return time.monotonic() > end

        until("the time allowed for a planned pause is over", pause_is_over, 60)
        until("the quorum is reported", lambda: health(api, instance)["Quorum"]["Holds"])
        with Client(etcd["Endpoint"], certificates) as client:
            assert client.put("written", "beside a learner")
        hold.unlink()
        until_idle(api, instance)
        assert len(described(api, instance)["Members"]) == 3
