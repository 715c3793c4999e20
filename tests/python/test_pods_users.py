"""The applications that an `EtcdInstance` declares, on a real Kubernetes."""

import json
import os
import re
import threading
from pathlib import Path

import grpc
import pytest
from support.bed import config, kubectl, needs_bed
from support.etcd import Client, write_credentials
from support.kubectl import CHART
from support.open_watches import Watch
from support.resources import Resources
from support.shifted_clock import DAY, ShiftedServer
from support.waiting import until

pytestmark = needs_bed
shop = Resources("shop")
AUTH = {"rootPasswordSecret": {"name": "root"}}
# The service starts this long ago, so that a test can make its certificates old.
CERTIFICATE_AGE = 250 * DAY


def user(name, **more):
    return {"name": name, "writePrefixes": [f"/{name}/"], "acceptBypass": True, **more}


@pytest.fixture
def server(request):
    kubectl("apply", "--server-side", "--force-conflicts", "-f", CHART / "crds")
    kubectl("wait", "-f", CHART / "crds", "--for=condition=Established")
    kubectl("create", "namespace", shop.namespace)
    shop.put_secret("root", {"password": "secret"})
    server = ShiftedServer(getattr(request, "param", 0))
    # The API server's certificate is not yet valid for a service that starts in the past.
    trusting = re.sub(r'certificate-authority: "[^"]*"', "insecure-skip-tls-verify: true", Path(os.environ["KUBECONFIG"]).read_text())
    server.settings["KUBECONFIG"] = str(server.home / "kubeconfig")
    (server.home / "kubeconfig").write_text(trusting)
    server.config.write_text(f'{config()}custom_resources = true\nresource_namespaces = ["{shop.namespace}"]\n')
    with server:
        server.on_exit.callback(kubectl, "delete", "namespace", shop.namespace, "--ignore-not-found", "--timeout=2m")
        yield server.start()
    until("no object is left", lambda: not kubectl("get", "pods,pvc,services,secrets", "-o", "name"), 60)


class Application:
    """Connects with whatever its Secret has at that time."""

    def __init__(self, name, folder, resource="orders"):
        self.name, self.folder, self.resource = name, folder / resource / name, resource

    def secret(self):
        return shop.secret(f"{self.resource}-user-{self.name}")

    def connect(self, secret=None):
        secret = secret or self.secret()
        files = write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, self.folder)
        client = Client(shop.status(self.resource)["endpoint"], files)
        if "password" in secret:
            client.log_in(secret["username"], secret["password"])
        return client

    def can_read(self, key, secret=None):
        try:
            with self.connect(secret) as client:
                client.get(key, 10)
        except grpc.RpcError:
            return False
        return True


class Writer(threading.Thread):
    """Each write has a new connection with the present Secret, and must succeed within three attempts."""

    def __init__(self, application):
        super().__init__(daemon=True)
        self.application, self.over, self.written, self.failures = application, threading.Event(), 0, []
        self.start()

    def run(self):
        attempts = 0
        while not self.over.wait(0.2):
            try:
                with self.application.connect() as client:
                    client.put(f"/{self.application.name}/count", str(self.written), 10)
                self.written, attempts = self.written + 1, 0
            except grpc.RpcError as error:
                attempts += 1
                self.failures += [error.details()] * (attempts == 3)

    def await_writes(self):
        goal = self.written + 3
        until("the application writes", lambda: self.written >= goal or self.failures, 60)
        assert not self.failures


def applied(name="orders"):
    shop.condition(name, "Applied", type_="UsersApplied", patience=240)
    shop.condition(name, "Running", patience=240)


def changes_by_the_resource(server):
    records = server.cetcd("audit", "list", "--limit", "100", "-o", "json")
    return [(one["Time"], one["Action"]) for one in records if "EtcdInstance/" in json.dumps(one)]


@pytest.mark.parametrize("server", [CERTIFICATE_AGE], indirect=True)
def test_one_application_outlasts_a_renewal_and_a_rotation_and_the_other_is_removed(server, version, tmp_path):
    shop.apply("EtcdInstance", "orders", {"version": version, "auth": AUTH, "users": [user("web"), user("app")]})
    applied()
    web, app = Application("web", tmp_path), Application("app", tmp_path)
    assert [one.can_read(key) for one in (web, app) for key in ("/web/k", "/app/k")] == [True, False, False, True]

    writer, first = Writer(Application("web", tmp_path / "writer")), web.secret()
    writer.await_writes()
    server.clock.advance(CERTIFICATE_AGE)
    until("the certificate is renewed", lambda: web.secret()["tls.crt"] != first["tls.crt"], 120, 1)
    writer.await_writes()
    assert web.can_read("/web/k", first)

    applied()
    renewed = web.secret()
    server.cetcd("credentials", "rotate", "orders")
    until("the certificate is from the new CA", lambda: web.secret()["tls.crt"] != renewed["tls.crt"], 60, 1)
    applied()
    server.cetcd("credentials", "rotate", "orders", "--end-overlap")
    writer.await_writes()

    applied()
    last = app.secret()
    with app.connect() as client:
        watch = Watch(client)
        until("the watch receives a value", lambda: client.put("/app/key", "value") and watch.values, 30, 0.2)
        shop.edit("orders", users=[user("web")])
        until("the watch ends", watch.has_ended, 180)
    applied()
    writer.await_writes()
    writer.over.set()
    writer.join()
    assert not app.can_read("/app/k", last) and not shop.get("secret", "orders-user-app")
    assert {one["State"] for one in server.cetcd("credentials", "list", "orders", "-o", "json") if one["CommonName"] == "app"} <= {
        "revoked",
        "withdrawn",
    }


def test_declared_users_follow_edits_a_restore_a_new_resource_and_a_bootstrap(server, version, tmp_path):
    spec = {"version": version, "size": 1}
    shop.apply("EtcdInstance", "orders", {**spec, "users": [user("web")]})
    shop.advice("orders", "Authentication is off", 240)
    assert not shop.get("secret", "orders-user-web")
    server.cetcd("auth", "user", "set", "orders", "manual")
    shop.put_secret("orders-user-taken", {"mine": "yes"})

    users = [user("web"), user("gateway", password=True)]
    shop.edit("orders", auth=AUTH, users=[*users, user("manual"), user("taken"), user("root")])
    until("the other users are applied", lambda: shop.get("secret", "orders-user-gateway"), 120, 1)
    problems = shop.condition("orders", "Refused", type_="UsersApplied")
    assert all(f"`spec.users` {name}:" in problems for name in ("manual", "taken", "root")), problems
    shop.edit("orders", users=users)
    applied()
    assert shop.secret("orders-user-taken") == {"mine": "yes"}
    web, gateway = Application("web", tmp_path), Application("gateway", tmp_path)
    assert gateway.can_read("/gateway/k") and "spec.users" in server.cetcd("auth", "user", "delete", "orders", "web", code=3)

    server.cetcd("backup", "orders", "early")
    users = [user("web", writePrefixes=["/new/"]), user("gateway", password=True), user("late", password=True)]
    shop.edit("orders", users=users)
    applied()
    assert [web.can_read(key) for key in ("/web/k", "/new/k")] == [False, True]

    late = Application("late", tmp_path)
    secrets = [one.secret() for one in (web, gateway, late)]
    shop.edit("orders", restore={"token": shop.recovery("orders")["restoreToken"], "snapshot": "early", "restoreUsers": True})
    shop.condition("orders", "Restored", type_="RestoreApplied", patience=240)
    until("the users work again", lambda: late.can_read("/late/k") and web.can_read("/new/k") and not web.can_read("/web/k"), 120, 1)

    # Neither a restart of the service nor a new resource changes anything.
    applied()
    sent = changes_by_the_resource(server)
    shop("delete", "etcdinstance", "orders")
    server.stop()
    server.start()
    shop.apply("EtcdInstance", "orders", {**spec, "auth": AUTH, "users": users})
    applied()
    assert [one.secret() for one in (web, gateway, late)] == secrets and changes_by_the_resource(server) == sent

    source = {"instance": "orders", "snapshot": "early"}
    shop.apply("EtcdInstance", "copy", {**spec, "auth": AUTH, "users": users[1:], "bootstrap": source, "deletionPolicy": "Delete"})
    applied("copy")
    assert all(Application(name, tmp_path, "copy").can_read(f"/{name}/k") for name in ("gateway", "late"))
    assert "web" not in server.cetcd("auth", "user", "list", "copy")
    shop("delete", "etcdinstance", "copy", "--timeout=3m")
    assert not shop.get("secret", "copy-user-late")

    shop.edit("orders", users=None)
    shop.condition("orders", "Running")
    assert web.can_read("/new/k")
    shop.edit("orders", users=[])
    applied()
    assert [one["Name"] for one in server.cetcd("auth", "user", "list", "orders", "-o", "json")] == ["manual", "root"]
