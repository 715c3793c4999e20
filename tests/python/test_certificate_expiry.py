"""Warnings before certificates expire, and recovery after a CA has expired."""

import json
import ssl
import subprocess
import time
import urllib.request

import pytest
from support.clients import Sdk
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.life import credentials_of
from support.members import health, made, member_processes
from support.receiver import Receiver
from support.server import BINARY, Server
from support.waiting import until
from test_other_sdks import prepared


def warning(api, instance):
    condition = health(api, instance).get("ClientCertificatesValid")
    return condition["Reason"] if condition and not condition["Holds"] else None


@pytest.mark.timeout(200)
def test_a_downloaded_certificate_warns_until_it_is_downloaded_again(version):
    receiver = Receiver()
    in_the_past = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": "-90d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    server = Server(
        {
            "CETCD_CERTIFICATES_LEAF_DAYS": "100",
            "CETCD_ALERTS_AFTER_SECONDS": "0",
            "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/hook",
        },
        remote=False,  # An agent's certificate is not yet valid in the past.
    )
    with receiver, server:
        settings = server.settings
        server.settings = settings | in_the_past
        instance = cetcd(server.start(), "create", "old", "--size", "1", "--version", version, **in_the_past).strip()
        printed = output_of(server, "credentials", instance, "--write", "first", **in_the_past)
        expires = printed.split("expires at ")[1].split(".")[0]
        as_shown = expires.replace("T", " ").replace("Z", " UTC")
        assert as_shown not in output_of(server, "status", instance, TZ="UTC", **in_the_past)
        server.stop()
        server.settings = settings
        api = Sdk(server.start())
        first = (server.home / "first/client.crt").read_text().splitlines()[1]
        # This is not a download, so it must not hide the old file after the renewal.
        temporary = {"InstanceId": instance, "Temporary": True}
        until("the certificate is renewed", lambda: first not in json.dumps(api.extension("DescribeEtcdCredentials", temporary)), 60)
        reason = until("the warning begins", lambda: warning(api, instance), 60)
        assert expires in reason and f"cetcd credentials {instance} --write" in reason, reason
        assert api.call("DescribeEtcdInstances", {"InstanceIds": [instance]})["Etcds"][0]["Status"] == "running"
        until("the alert is sent", lambda: receiver.heard("ClientCertificatesValid"), 60)
        (line,) = cetcd(server, "credentials", instance, "--write", "second").splitlines()
        assert line.startswith("etcdctl ")
        until("the warning clears", lambda: not warning(api, instance), 60)
        assert "expires at" in output_of(server, "credentials", "issue", instance, "--write", "app")


@pytest.mark.timeout(300)
@pytest.mark.waits(45)
@pytest.mark.variant
def test_three_members_recover_after_their_ca_expired(version, tmp_path):
    lifetimes = {"CETCD_CERTIFICATES_LEAF_SECONDS": "45", "CETCD_CERTIFICATES_AUTHORITY_SECONDS": "45"}
    with Server(lifetimes) as server:
        instance, etcd, certificates = made(server.start(), version, tmp_path)
        with Client(etcd["Endpoint"], certificates) as client:
            client.put("written", "before")
        server.kill()
        before = {process.pid for process in member_processes(server, instance).values()}
        # Every CA was created before the kill, and no event marks its expiry.
        time.sleep(46)
        for name in lifetimes:
            del server.settings[name]
        api = Sdk(server.start())

        def all_restarted():
            pids = {process.pid for process in member_processes(server, instance).values()}
            return len(pids) == 3 and not pids & before

        until("every member has restarted", all_restarted, 90)
        until("the members are healthy", lambda: health(api, instance).get("MembersHealthy", {}).get("Holds"), 60)
        with Client(etcd["Endpoint"], credentials_of(api, instance, tmp_path / "fresh")) as client:
            until("the endpoint serves", client.answers, 60)
            assert client.get("written") == "before"


class MaybeHttps(Server):
    """Makes its unsigned requests over HTTPS while `tls.cert` is set."""

    def get(self, path):
        if "CETCD_TLS_CERT" not in self.settings:
            return super().get(path)
        context = ssl.create_default_context(cafile=self.settings["CETCD_TLS_CERT"])
        try:
            with urllib.request.urlopen(f"https://{self.host}{path}", timeout=5, context=context) as answer:
                return answer.status, answer.read().decode()
        except OSError:
            return 0, ""


def certificate_for_a_year(folder, until):
    """Writes a self-signed api.crt and api.key. Only `openssl ca` can backdate a certificate in every version of OpenSSL."""
    (folder / "index").touch()
    (folder / "ca.cnf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\n"
        "policy=names\nx509_extensions=extra\n[names]\ncommonName=supplied\n[extra]\nsubjectAltName=IP:127.0.0.1\n"
    )
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(second)) for second in (until - 365 * 86400, until))
    for command in (
        "req -new -newkey rsa:2048 -nodes -subj /CN=cetcd -keyout api.key -out api.csr",
        f"ca -batch -notext -config ca.cnf -create_serial -selfsign -keyfile api.key -in api.csr -out api.crt -startdate {start} -enddate {end}",
    ):
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
    return {"CETCD_TLS_CERT": str(folder / "api.crt"), "CETCD_TLS_KEY": str(folder / "api.key")}


@pytest.mark.timeout(120)
def test_the_api_certificate_warns_by_alert_metric_and_doctor(version, tmp_path):
    expires = int(time.time()) + 10 * 86400
    tls, receiver = certificate_for_a_year(tmp_path, expires), Receiver()
    server = MaybeHttps({"CETCD_ALERTS_AFTER_SECONDS": "0", "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/hook"})
    plain = server.settings
    with receiver, server:
        made(server.start(), version, tmp_path, size=1)
        server.stop()
        server.settings = plain | tls
        try:
            server.start()
            until("the alert is sent", lambda: "firing" in receiver.heard("ApiCertificateValid"))
            assert f"cetcd_api_certificate_end_timestamp_seconds {expires}" in server.get("/metrics")[1]
            doctor = subprocess.run(
                [BINARY, "doctor", "-o", "json"], capture_output=True, text=True, check=False, timeout=60, env=environment_of(server, **tls)
            )
            (check,) = (check for check in json.loads(doctor.stdout) if check["Name"] == "certificate")
            assert check["State"] == "warning" and time.strftime("%Y-%m-%d", time.gmtime(expires)) in check["Finding"], check
        finally:
            server.stop()
            server.settings = plain
            server.start()
        until("the alert is resolved", lambda: "resolved" in receiver.heard("ApiCertificateValid"))


@pytest.mark.variant
def test_an_expired_certificate_warns_until_it_is_replaced_or_revoked(version):
    in_the_past = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": "-40d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    with Server(remote=False) as server:
        settings = server.settings
        server.settings = settings | in_the_past
        instance = cetcd(server.start(), "create", "old", "--size", "1", "--version", version, **in_the_past).strip()
        for user in ("replaced", "dismissed"):
            cetcd(server, "credentials", "issue", instance, "--user", user, "--days", "30", "--write", user, **in_the_past)
        server.stop()
        server.settings = settings
        api = Sdk(server.start())
        until("both are reported", lambda: (warning(api, instance) or "").count("expired at") == 2)
        for user in ("replaced", "unrelated"):
            cetcd(server, "credentials", "issue", instance, "--user", user, "--write", f"new-{user}")
        until("only the other is reported", lambda: "user replaced" not in warning(api, instance))
        cetcd(server, *warning(api, instance).split("`")[3].split()[1:], "--yes")
        until("the warning clears", lambda: not warning(api, instance))
