"""Values are shown faithfully, Kubernetes objects as YAML, and Secrets only on request."""

import base64
import json
from pathlib import Path

from support.command import cetcd, output_of
from support.etcd import _field, _int_field
from support.moments import Archived, call
from support.server import Server, needs_own_members
from support.terminal import on_screen
from test_history import history

PASSWORD = base64.b64encode(b"hunter2").decode()
DEPLOYMENT = "/registry/deployments/shop/web"


def stored(api_version: bytes, kind: bytes, metadata: bytes, rest: bytes) -> bytes:
    body = _field(1, _field(1, b"web") + metadata) + rest
    return bytes(b"k8s\0" + _field(1, _field(1, api_version) + _field(2, kind)) + _field(2, body))


def deployment(replicas: int) -> bytes:
    """Its spec begins after the 4 KiB that an undo's preview has of a value."""
    return stored(b"apps/v1", b"Deployment", _field(17, _field(1, b"x" * 5000)), _field(2, _int_field(1, replicas)))


@needs_own_members
def test_every_command_shows_objects_and_hides_secrets(own_server: Server, version: str, tmp_path: Path) -> None:
    subject = Archived(own_server, version, tmp_path)
    manifest = json.dumps({"apiVersion": "v1", "data": {"password": PASSWORD}, "kind": "Secret"}).encode()
    applied = _field(12, _field(1, b"kubectl.kubernetes.io/last-applied-configuration") + _field(2, manifest))
    values = {
        DEPLOYMENT: deployment(5),
        "/registry/secrets/shop/web": stored(b"v1", b"Secret", applied, _field(2, _field(1, b"password") + _field(2, b"hunter2"))),
        "/registry/secrets/shop/json": manifest,
        "/registry/secrets/shop/sealed": b"k8s:enc:aescbc:v1:key1:\xff\x00",
        "/registry/text": "a\\r\r\n\u200bb ".encode(),
    }

    def run(*words: str) -> str:
        return str(cetcd(own_server, *words))

    with subject.client() as client:
        call(client, "KV/Put", _field(1, DEPLOYMENT.encode()) + _field(2, deployment(3)))
        before = client.status()["revision"]
        run("snapshot", "create", subject.id, "before")
        for key, value in values.items():
            call(client, "KV/Put", _field(1, key.encode()) + _field(2, value))
    run("snapshot", "create", subject.id, "after")
    changes = history(own_server, subject.id, DEPLOYMENT, "--values")["Changes"]
    content = base64.b64encode(deployment(5)).decode()
    assert changes[0]["Value"] == {"Size": len(deployment(5)), "Content": content, "Encoding": "base64", "Truncated": False}

    secret_forms = [PASSWORD, base64.b64encode(values["/registry/secrets/shop/web"]).decode()]
    for command, change in [
        (["history", subject.id, "--values"], "  -   replicas: 3\n  +   replicas: 5\n"),
        (["snapshot", "diff", subject.id, "before", "after", "--values"], "  -   replicas: 3\n  +   replicas: 5\n"),
        (["undo", subject.id, "--to", str(before), "--values", "--dry-run"], "  -   replicas: 5\n  +   replicas: 3\n"),
    ]:
        shown = run(*command, "--prefix", "/registry/")
        assert "    kind: Deployment\n" in shown
        assert change in shown
        assert shown.count("password: (hidden)") == 2
        assert PASSWORD not in shown
        assert "encrypted by Kubernetes with aescbc:key1" in shown
        assert r"a\\r\r" in shown
        assert r"\u200bb\x20" in shown
        assert run(*command, "--prefix", "/registry/", "--show-secrets").count(PASSWORD) == 3

        for output in ("json", "yaml"):
            hidden = output_of(own_server, *command, "--prefix", "/registry/", "-o", output)
            assert not any(form in hidden for form in secret_forms)
            assert hidden.count("Hidden") == 2 and "--show-secrets" in hidden
            shown = output_of(own_server, *command, "--prefix", "/registry/", "-o", output, "--show-secrets")
            assert all(form in shown for form in secret_forms)

    get = ["kv", "get", subject.id]
    assert run(*get, DEPLOYMENT, "--decode") == "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web\nspec:\n  replicas: 5\n"
    assert PASSWORD not in run(*get, "/registry/", "--prefix", "--decode")
    assert not any(form in run(*get, "/registry/", "--prefix", "--decode", "-o", "json") for form in secret_forms)
    assert f"password: {PASSWORD}" in run(*get, "/registry/secrets/shop/web", "--decode", "--show-secrets")
    assert run(*get, "/registry/secrets/shop/json") == manifest.decode()
    assert r"\u200bb\x20" in on_screen(own_server, *get, "/registry/text").text
