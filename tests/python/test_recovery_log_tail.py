"""A forced recovery keeps the writes that its survivor has logged, although their commit index never reached the disk."""

import os
import signal

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.members import client_url, made, member_processes, wipe
from support.server import installed_versions
from support.waiting import until

NEWEST_OF_EACH_MINOR = {version[:4]: version for version in installed_versions() if version >= "v3.4"}


@pytest.mark.variant
@pytest.mark.parametrize("etcd_version", NEWEST_OF_EACH_MINOR.values())
def test_the_last_write_before_a_crash_survives_a_recovery(own_server, etcd_version, tmp_path):
    instance, etcd, certificates = made(own_server, etcd_version, tmp_path)
    survivor, *others = member_processes(own_server, instance).values()
    own_server.stop()
    with Client(client_url(survivor), certificates, connect_ms=5000) as client:
        client.put("last", "acknowledged")
        for process in (survivor, *others):
            os.kill(process.pid, signal.SIGKILL)
    for process in others:
        wipe(process)
    api, about = Sdk(own_server.start()), {"InstanceId": instance}
    until("a survivor is found", lambda: api.extension("RecoverEtcdInstance", {**about, "DryRun": True})["Recoverable"], 60)
    api.extension("RecoverEtcdInstance", about)
    until_idle(api, instance, 180)
    with Client(etcd["Endpoint"], certificates, connect_ms=5000) as client:
        assert client.get("last") == "acknowledged"
