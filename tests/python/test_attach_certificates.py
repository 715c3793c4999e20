"""A certificate that etcd accepts is either accepted, or named with the command that replaces it."""

import re
import subprocess

import pytest
from support.clients import Sdk
from support.command import cetcd
from test_attach_data_loss import kill_all, local_source, start_all
from test_backups import taken
from test_migrate import attach

KEYS = {"P-521": "ec -pkeyopt ec_paramgen_curve:P-521", "RSA-1024": "rsa:1024"}


def run(source, command):
    subprocess.run(["bash", "-ec", command], cwd=source.pki.folder, check=True, capture_output=True)


def issue(source, name, key):
    request = f"openssl req -newkey {key} -nodes -subj /CN={name} -keyout {name}.key"
    run(source, f"{request} | openssl x509 -req -CA ca.crt -CAkey ca.key -extfile <(echo subjectAltName=IP:127.0.0.1) -out {name}.crt")


@pytest.mark.variant
def test_one_self_signed_certificate_serves_as_everything(own_server, version, tmp_path):
    source = local_source(tmp_path, version)
    create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=etcd -addext subjectAltName=IP:127.0.0.1"
    run(source, f"{create} -keyout ca.key -out ca.crt; {create} -keyout other.key -out other.crt")
    run(source, "for name in server peer healthcheck-client; do cp ca.crt $name.crt; cp ca.key $name.key; done")
    with source:
        taken(Sdk(own_server), attach(own_server, source), "pinned")
        url, flags = source.urls[0], source.pki.flags()
        other = [f"--cacert={source.pki.folder}/other.crt", *flags[1:]]
        assert "self-signed" in cetcd(own_server, "attach", "other", "--endpoints", url, *other, code=3)
        by_name = url.replace("127.0.0.1", "localhost")
        assert "not valid for name" in cetcd(own_server, "attach", "name", "--endpoints", by_name, *flags, code=3)


@pytest.mark.parametrize("kind", KEYS)
@pytest.mark.variant
def test_unsupported_keys_are_named_with_a_remedy(own_server, kind, version, tmp_path):
    source = local_source(tmp_path, version)
    for name in ("server", "odd"):
        issue(source, name, KEYS[kind])
    with source:
        printed = cetcd(own_server, "attach", "prod", "--endpoints", source.urls[0], *source.pki.flags("odd"), code=3)
        assert kind in printed and "openssl genpkey" in printed
        printed = attach(own_server, source, code=3)
        assert kind in printed
        kill_all(source)
        run(source, re.findall("`(openssl req -newkey.*?)`", printed)[0])
        start_all(source)
        attach(own_server, source)
