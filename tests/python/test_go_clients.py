"""Planned changes under etcd's official Go client: 24 of them put keys through the endpoint, and none of their puts fails."""

import re
import signal
import subprocess
from datetime import UTC, datetime

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import SUBNETS
from support.members import made
from support.server import installed_versions
from support.waiting import until
from test_other_sdks import prepared

CLIENTS = 24


def newest(line):
    return [version for version in installed_versions() if version.startswith(f"v{line}.")][-1:]


def planned_changes(newer, e2e):
    yield "ResizeEtcdInstance", {"Size": 5}
    yield "ResizeEtcdInstance", {"Size": 3}
    if e2e:
        yield "ResizeEtcdInstance", {"Size": 1}
        yield "ModifyEtcdAttribute", {"SubnetIds": SUBNETS[1:2]}
        yield "ResizeEtcdInstance", {"Size": 3}
        yield "ModifyEtcdAttribute", {"SubnetIds": SUBNETS[:2]}
        yield "ModifyEtcdSettings", {"HeartbeatInterval": 120}
        yield "RotateEtcdCredentials", {"OverlapSeconds": 3600}
    yield "UpgradeEtcdInstance", {"EtcdVersion": newer}


@pytest.mark.e2e
@pytest.mark.alone  # a starved leader loses its leadership, which fails puts without any change
@pytest.mark.timeout(3600)
@pytest.mark.variant
def test_no_put_of_24_go_clients_fails_in_any_planned_change(own_server, tmp_path, e2e):
    server, api, program = own_server, Sdk(own_server), prepared("go-clients")
    path = newest("3.5") + newest("3.6")
    if len(path) < 2:
        pytest.skip("no etcd 3.5 and 3.6 here: scripts/versions --all")
    for turn in range(10 if e2e else 1):
        instance, etcd, certificates = made(server, path[0], tmp_path / str(turn), 3, SubnetIds=SUBNETS)
        command = [program, etcd["Endpoint"], *(certificates / name for name in ("ca.pem", "client.pem", "client.key"))]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as writing:
            try:
                with Client(etcd["Endpoint"], certificates) as client:
                    until("every client has written", lambda client=client: len(client.prefix("go/")) == CLIENTS, 60)
                for action, params in planned_changes(path[1], e2e):
                    print(f"{datetime.now(UTC):%H:%M:%S} {action} {params}")
                    api.extension(action, {"InstanceId": instance, **params})
                    until_idle(api, instance, 240)
                writing.send_signal(signal.SIGTERM)
                said = writing.communicate(timeout=30)[0]
            finally:
                writing.kill()
        print(f"turn {turn}: {', '.join(said.splitlines()[-2:])}")
        assert re.search(r"^[1-9]\d* done, 0 failed\n\Z", said, re.MULTILINE), said
        api.extension("DeleteEtcdInstance", {"InstanceId": instance})
