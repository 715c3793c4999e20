"""The settings of a new installation, the list of what production still lacks, and the test alert."""

import json
import subprocess

from support.clients import Sdk
from support.command import cetcd, environment_of, new_account, output_of
from support.receiver import Receiver
from support.server import BINARY, DEFAULT_ARCHIVE, Server, free_port, needs_own_members


def checks(server: Server, *flags: str) -> dict[str, dict[str, str]]:
    """Runs `doctor` with the settings that the server has recorded."""
    environment = environment_of(server, CETCD_ETCD_VERSIONS_DIR=None)
    done = subprocess.run([BINARY, "doctor", "-o", "json", *flags], env=environment, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    found = {check["Name"]: check for check in json.loads(done.stdout)}
    assert done.returncode == (6 if any(check["State"] == "failed" for check in found.values()) else 0)
    return found


def gaps(server: Server) -> list[str]:
    """Returns the API's list, after comparing it with that of `doctor`."""
    listed: list[str] = Sdk(server).extension("DescribeEtcdHealthSummary", {})["ProductionGaps"]
    names = {"remote_backups": "remote backups", "archive": "archive", "alert_receiver": "alerts"}
    shown = {name: check["State"] for name, check in checks(server).items() if name in names.values()}
    assert shown == {names[gap]: "notice" for gap in listed}
    return listed


@needs_own_members
def test_list_shrinks_as_its_advice_is_followed(version, tmp_path):
    with Receiver() as receiver, Server({"CETCD_BACKUP_URL": tmp_path.as_uri()}) as server:
        instance = cetcd(server.start(), "create", "orders", "--size", "1", "--version", version).strip()
        assert gaps(server) == ["remote_backups", "archive", "alert_receiver"]
        assert "`alerts.webhooks`" in cetcd(server, "doctor", "--test-alert", code=1)

        server.stop()
        server.settings |= DEFAULT_ARCHIVE
        server.settings["CETCD_ALERTS_WEBHOOKS"] = f"http://127.0.0.1:{receiver.port}"
        assert gaps(server.start()) == ["remote_backups", "archive"]
        assert f"`cetcd archive enable {instance}`" in checks(server)["archive"]["Finding"]

        cetcd(server, "archive", "enable", instance)
        assert gaps(server) == ["remote_backups"]

        tenant = new_account(server, "tenant")
        keys = {"TENCENTCLOUD_SECRET_ID": tenant["SecretId"], "TENCENTCLOUD_SECRET_KEY": tenant["SecretKey"]}
        assert "remote_backups" not in cetcd(server, "api", "call", "DescribeEtcdHealthSummary", **keys)


def test_each_receiver_gets_the_test_alert_or_is_reported():
    with Receiver() as webhook, Receiver() as alertmanager:
        settings = {
            "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{free_port()}/hunter2,http://127.0.0.1:{webhook.port}/hunter2",
            "CETCD_ALERTS_ALERTMANAGER": f"http://127.0.0.1:{alertmanager.port}",
            "CETCD_ALERTS_BEARER_TOKEN": "hunter2",
        }
        with Server(settings) as server:
            assert "--dry-run" in output_of(server.start(), "doctor", "--test-alert", "--dry-run", code=1)
            found = checks(server, "--test-alert")

    assert {name: check["State"] for name, check in found.items()} == {"webhook 0": "failed", "webhook 1": "ok", "alertmanager": "ok"}
    assert "hunter2" not in str(found)
    assert webhook.heard("Test") == ["firing", "resolved"] and set(webhook.tokens) == {"Bearer hunter2"}
    assert [alert["labels"]["alertname"] for (alert,) in alertmanager.bodies] == ["CetcdTestAlert"]
