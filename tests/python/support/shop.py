"""A namespace with 200 objects behind a real API server, and a small operator."""

import base64
import contextlib
import json
import os
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .kubectl import Kubectl
from .waiting import until

Object = dict[str, Any]

CONTROLLERS = (
    "serviceaccount,serviceaccount-token,root-ca-cert-publisher,garbagecollector,namespace,pvc-protection,pv-protection,"
    "persistentvolume-binder,deployment,replicaset,job,endpointslice"
)
KINDS = "serviceaccounts,secrets,configmaps,roles,rolebindings,persistentvolumeclaims,services,deployments,replicasets,jobs,widgets"
CRD = "widgets.example.com"


def thing(kind: str, name: str, version: str = "v1", **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, **fields, "metadata": {"name": name, **fields.get("metadata", {})}}


def definition(name: str = CRD, kind: str = "Widget", version: str = "v1") -> Object:
    plural, group = name.split(".", 1)
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": version, "served": True, "storage": True, "schema": schema}]
    spec = {"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind}, "versions": versions}
    return thing("CustomResourceDefinition", name, "apiextensions.k8s.io/v1", spec=spec)


def create(kubectl: Kubectl, *objects: Object) -> list[Object]:
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    printed = kubectl("create", "-f", "-", "-o", "json", "--validate=false", stdin=listed)
    # kubectl prints one document after the other.
    return list(json.loads("[" + printed.replace("\n}\n{", "},{") + "]"))


def owned_by(owner: Object) -> Object:
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **{key: owner["metadata"][key] for key in ("name", "uid")}}
    return {"ownerReferences": [reference]}


def volume(name: str, policy: str, folder: Path) -> list[Object]:
    """A volume and its claim. The controller manager deletes the folder of a reclaimed volume, if that is below /tmp."""
    size = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    disk = {"capacity": {"storage": "1Mi"}, "hostPath": {"path": str(folder)}, "persistentVolumeReclaimPolicy": policy}
    return [
        thing("PersistentVolume", name, spec=size | disk),
        thing("PersistentVolumeClaim", name, spec=size | {"volumeName": name, "resources": {"requests": {"storage": "1Mi"}}}),
    ]


def pods(name: str, **spec: Any) -> Object:
    return {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "app", "image": "app"}], **spec}}


def populate(kubectl: Kubectl, folder: Path) -> None:
    """Creates the namespace of `kubectl`. The CRD must exist."""
    name = kubectl.namespace
    kubectl("create", "namespace", name)
    rbac = "rbac.authorization.k8s.io/v1"
    binding = {"roleRef": {"kind": "Role", "name": "reader"}, "subjects": [{"kind": "ServiceAccount", "name": "app"}]}
    create(
        kubectl,
        thing("ServiceAccount", "app"),
        thing("Role", "reader", rbac),
        thing("RoleBinding", "reader", rbac, **binding),
        *volume(name, "Retain", folder),
        *(thing("Secret", f"secret-{number}", stringData={"password": f"{name}-{number}"}) for number in range(30)),
        *(thing("ConfigMap", f"settings-{number}", data={"number": str(number)}) for number in range(109)),
        thing("Service", "web", spec={"type": "NodePort", "selector": {"app": "web-0"}, "ports": [{"port": 80}]}),
        thing("Job", "migrate", "batch/v1", spec={"template": pods("migrate", restartPolicy="Never")}),
        *(
            thing("Deployment", app, "apps/v1", spec={"selector": {"matchLabels": {"app": app}}, "template": pods(app)})
            for app in ("web-0", "web-1", "web-2")
        ),
    )
    widgets = create(kubectl, *(thing("Widget", f"widget-{number}", "example.com/v1") for number in range(25)))
    create(kubectl, *(thing("ConfigMap", one["metadata"]["name"], metadata=owned_by(one)) for one in widgets))
    until("the controllers have added their objects", lambda: len(uids(kubectl)) >= 201, 60)
    until("the claim is bound", lambda: kubectl.get("pvc", name)["status"]["phase"] == "Bound", 60)


def uids(kubectl: Kubectl, kinds: str = KINDS) -> dict[str, str]:
    items = (kubectl.get(kinds) or {"items": []})["items"]
    return {f"{one['kind']}/{one['metadata']['name']}": one["metadata"]["uid"] for one in items}


def collect_garbage(kubectl: Kubectl) -> None:
    """Returns when the garbage collector has removed an orphan that is newer than all other objects."""
    absent = thing("Widget", "absent", "example.com/v1", metadata={"uid": "00000000-0000-0000-0000-000000000000"})
    create(kubectl, thing("ConfigMap", "orphan", metadata=owned_by(absent)))
    until("the garbage collector has run", lambda: not kubectl.get("configmap", "orphan"), 90)


def encryption(folder: Path) -> str:
    """The API server's flag that encrypts Secrets with the key `current`."""
    key = {"name": "current", "secret": base64.b64encode(os.urandom(32)).decode()}
    resources = [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": [key]}}]}]
    path = folder / "encryption.json"
    path.write_text(json.dumps({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources}))
    return f"--encryption-provider-config={path}"


@contextlib.contextmanager
def operator(kubectl: Kubectl) -> Iterator[list[str]]:
    """Gives each widget in the namespace a Secret of its name, unless that exists. Yields the names that it created."""
    config = json.loads(Path(kubectl.environment["KUBECONFIG"]).read_text())
    cluster, token = config["clusters"][0]["cluster"], config["users"][0]["user"]["token"]
    context, created = ssl.create_default_context(cafile=cluster["certificate-authority"]), list[str]()
    secrets = f"/api/v1/namespaces/{kubectl.namespace}/secrets"

    def request(path: str, body: Object | None = None) -> Any:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        message = urllib.request.Request(cluster["server"] + path, json.dumps(body).encode() if body else None, headers)
        return urllib.request.urlopen(message, context=context, timeout=300)

    def reconcile(widget: Object) -> None:
        name = widget["metadata"]["name"]
        try:
            request(f"{secrets}/{name}").close()
        except urllib.error.HTTPError:
            with contextlib.suppress(urllib.error.HTTPError):
                request(secrets, thing("Secret", name, metadata=owned_by(widget), stringData={"password": os.urandom(8).hex()})).close()
                created.append(name)

    def run(events: Any) -> None:
        with events:
            for line in events:
                event = json.loads(line)
                if event["object"]["metadata"].get("name") == "stop":
                    return
                if event["type"] == "ADDED":
                    reconcile(event["object"])

    def start_watch() -> Any:
        # The API server refuses a watch until its cache of a new kind is ready.
        with contextlib.suppress(urllib.error.HTTPError):
            return request(f"/apis/example.com/v1/namespaces/{kubectl.namespace}/widgets?watch=true")

    watch = until("the widgets can be watched", start_watch, 60)
    thread = threading.Thread(target=run, args=(watch,), daemon=True)
    thread.start()
    yield created
    create(kubectl, thing("Widget", "stop", "example.com/v1"))
    thread.join(60)
    assert not thread.is_alive(), "the operator has seen every widget"
