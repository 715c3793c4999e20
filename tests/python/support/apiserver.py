"""An API server of Kubernetes with its controllers, on loopback and without nodes: a test writes what a kubelet would."""

import contextlib
import json
import os
import subprocess

from .by_hand import ByHand
from .kubectl import Kubectl
from .server import free_port
from .waiting import until

PROGRAMS = os.environ.get("CETCD_TEST_KUBE")
CONTROLLERS = "serviceaccount,garbagecollector,pvc-protection,resourcequota,namespace"


def kubeconfig(path, cluster, token):
    path.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test", "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}], "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
    return str(path)


@contextlib.contextmanager
def apiserver(home, version, namespace, etcd_flags=None, controllers=CONTROLLERS, elects_leader=False):
    """Gives the administrator's kubectl, and the `cluster` of a kubeconfig. It starts its own etcd unless `etcd_flags` name one."""
    port, token = free_port(), os.urandom(16).hex()
    (home / "tokens").write_text(f"{token},admin,admin,system:masters\n")
    subprocess.run(["openssl", "genrsa", "-out", home / "key", "2048"], check=True, capture_output=True)
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(home / "apiserver.crt")}
    admin = kubeconfig(home / "admin", cluster, token)
    environment = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "KUBECONFIG": admin, "HOME": str(home)}
    with open(home / "kubernetes.log", "wb") as log, contextlib.ExitStack() as ends:
        etcd_flags = etcd_flags or [f"--etcd-servers={ends.enter_context(ByHand(home / 'store', version, 1)).urls()[0]}"]

        def start(*command):
            process = ends.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=environment))
            ends.callback(process.kill)
            return process

        def restart_controllers():
            nonlocal manager
            manager.kill()
            manager.wait()
            manager = start(*manager.args)

        start("kube-apiserver", *etcd_flags, "--bind-address=127.0.0.1", f"--secure-port={port}", f"--cert-dir={home}",
              "--advertise-address=198.18.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=198.19.0.0/16",
              "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
              "--authorization-mode=RBAC", f"--token-auth-file={home}/tokens", "--service-account-issuer=test",
              f"--service-account-key-file={home}/key", f"--service-account-signing-key-file={home}/key")
        ready = ["kubectl", "get", "--raw", "/readyz"]
        until("the API server is ready", lambda: not subprocess.run(ready, capture_output=True, check=False, env=environment).returncode, 300, 1)
        manager = start("kube-controller-manager", f"--kubeconfig={admin}", "--secure-port=0", f"--controllers={controllers}",
                        f"--leader-elect={str(elects_leader).lower()}", f"--flex-volume-plugin-dir={home}/plugins")
        kubectl = Kubectl(namespace, environment)
        kubectl.restart_controllers = restart_controllers
        yield kubectl, cluster
