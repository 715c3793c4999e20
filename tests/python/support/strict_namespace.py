"""A namespace on the test bed with the rules of a shared cluster, in which pods are slow to start and to stop."""

import base64
import contextlib
import http.server
import json
import ssl
import threading
from pathlib import Path

from .bed import CONTROL, DIST, kubectl
from .kubectl import CHART
from .life import SUBNETS
from .resources import Resources
from .server import NO_RATE_LIMIT, Server, installed_versions
from .storage import Storage
from .user_ca import Certificate
from .waiting import until

strict = Resources("strict")
CONTROL_NAMESPACE = "cetcd"
# The agent keeps responding during both hooks, as it does behind a slow kubelet.
HOOKS = {"postStart": {"sleep": {"seconds": 1}}, "preStop": {"sleep": {"seconds": 4}}}
DEFAULT_LIMITS = {"default": {"cpu": "1", "memory": "256Mi"}, "defaultRequest": {"cpu": "50m", "memory": "128Mi"}}
QUOTA = {"pods": "8", "requests.cpu": "6", "requests.memory": "8Gi", "limits.cpu": "16", "limits.memory": "10Gi"}


def apply(kind, name, api="v1", **fields):
    strict("apply", "-f", "-", stdin=json.dumps({"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}))


def limit_containers(limits):
    apply("LimitRange", "rules", spec={"limits": [{"type": "Container", **limits}]})


class SlowPods(http.server.BaseHTTPRequestHandler):
    """An admission webhook that adds `HOOKS` to a pod."""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        patch = json.dumps([{"op": "add", "path": "/spec/containers/0/lifecycle", "value": HOOKS}]).encode()
        response = {"uid": review.pop("request")["uid"], "allowed": True, "patchType": "JSONPatch"}
        body = json.dumps(review | {"response": response | {"patch": base64.b64encode(patch).decode()}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def slow_down_pods(stack, folder):
    ca = Certificate(folder / "webhook-ca")
    leaf = Certificate(folder / "webhook", ca, extensions=f"basicConstraints=CA:FALSE\nsubjectAltName=IP:{CONTROL}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(leaf.folder / "tls.crt", leaf.folder / "tls.key")
    server = stack.enter_context(http.server.ThreadingHTTPServer((CONTROL, 0), SlowPods))
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    webhook = {
        "name": "slow-pods.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"url": f"https://{CONTROL}:{server.server_port}", "caBundle": base64.b64encode(ca.cert.encode()).decode()},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": strict.namespace}},
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}],
    }
    apply("MutatingWebhookConfiguration", "slow-pods", "admissionregistration.k8s.io/v1", webhooks=[webhook])
    stack.callback(kubectl, "delete", "mutatingwebhookconfiguration", "slow-pods")


def settings():
    images = ", ".join(f'"{version}" = "localhost/etcd:{version}"' for version in installed_versions() if version >= "v3.4")
    subnets = ", ".join(f'{{ id = "{subnet}", zone = {zone}, node_zone = "zone-{zone}" }}' for zone, subnet in enumerate(SUBNETS, 1))
    return f"""
[[networks]]
id = "vpc-abcd1234"
runtime = "kubernetes"
namespace = "{strict.namespace}"
instance_pod_settings = true
subnets = [{subnets}]

[kubernetes]
agent_image = "localhost/cetcd:{next(Path(DIST).glob("*.oci.tar")).name.split("-")[1]}"
custom_resources = true
control_namespace = "{CONTROL_NAMESPACE}"
labelled_clients = true
images = {{ {images} }}
"""


@contextlib.contextmanager
def strict_service(folder):
    """Gives a service that runs its instances in the namespace `strict`, and its backup storage."""
    with contextlib.ExitStack() as stack:
        kubectl("apply", "--server-side", "--force-conflicts", "-f", CHART / "crds")
        kubectl("wait", "-f", CHART / "crds", "--for=condition=Established")
        kubectl("create", "namespace", strict.namespace)
        stack.callback(kubectl, "delete", "namespace", strict.namespace, "--timeout=3m")
        kubectl("label", "namespace", strict.namespace, "pod-security.kubernetes.io/enforce=restricted")
        limit_containers(DEFAULT_LIMITS)
        apply("ResourceQuota", "rules", spec={"hard": QUOTA})
        until("the quota is in force", lambda: strict.get("resourcequota", "rules").get("status", {}).get("used"))
        slow_down_pods(stack, folder)
        storage = Storage(CONTROL)
        stack.callback(storage.end)
        server = stack.enter_context(Server({**NO_RATE_LIMIT, **storage.settings()}))
        server.config.write_text(settings())
        server.on_exit.callback(strict, "delete", "etcdinstances", "--all", "--timeout=2m")
        yield server.start(), storage
