"""etcd clusters that cetcd does not run, started with kubeadm's flags and certificate layout or with plain HTTP."""

import contextlib
import itertools
import json
import os
import select
import socket
import socketserver
import subprocess
import threading

from .machines import two_machines
from .server import VERSIONS
from .waiting import until

HOSTS = ["10.0.0.11", "10.0.0.12", "10.0.0.13"]
IPV6_HOST = "[fd00::11]"
ENVIRONMENT = {"PATH": os.environ["PATH"], "ETCDCTL_API": "3"}


@contextlib.contextmanager
def another_machine(ip):
    """Moves the test to the machine 10.0.0.5. Yields the prefix that runs a command on a machine with HOSTS and IPV6_HOST."""
    with two_machines(ip, "10.0.0.5/24", f"{HOSTS[0]}/24") as prefix:
        subprocess.run([ip, "address", "add", "fd00::5/64", "dev", "lan", "nodad"], check=True)
        addresses = [f"{host}/24 dev lan" for host in HOSTS[1:]] + [f"{IPV6_HOST.strip('[]')}/64 dev lan nodad"]
        subprocess.run([*prefix, ip, "-batch", "-"], input="".join(f"address add {one}\n" for one in addresses), text=True, check=True)
        yield prefix


class Pki:
    """The files that kubeadm keeps in /etc/kubernetes/pki/etcd, with RSA keys."""

    def __init__(self, folder, hosts):
        self.folder = folder
        folder.mkdir(parents=True)
        self._openssl("req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=etcd-ca -keyout ca.key -out ca.crt")
        self.names = ",".join(["DNS:localhost", "IP:127.0.0.1", *(f"IP:{host.strip('[]')}" for host in hosts)])
        for name in ("server", "peer", "healthcheck-client"):
            self.issue(name)

    def _openssl(self, command):
        subprocess.run(["openssl", *command.split()], cwd=self.folder, check=True, capture_output=True)

    def issue(self, name, subject=None):
        """Writes NAME.crt and NAME.key, valid for a year. A name that ends in `client` gets a client certificate."""
        usage = "clientAuth" if name.endswith("client") else f"serverAuth,clientAuth\nsubjectAltName={self.names}"
        (self.folder / "extensions").write_text(f"keyUsage=digitalSignature,keyEncipherment\nextendedKeyUsage={usage}\n")
        self._openssl(f"req -newkey rsa:2048 -nodes -subj {subject or '/CN=kube-etcd-' + name} -keyout {name}.key -out request")
        self._openssl(f"x509 -req -in request -CA ca.crt -CAkey ca.key -CAcreateserial -days 365 -extfile extensions -out {name}.crt")

    def flags(self, name="healthcheck-client"):
        """The TLS flags of etcdctl and of `cetcd attach`."""
        return [f"--cacert={self.folder}/ca.crt", f"--cert={self.folder}/{name}.crt", f"--key={self.folder}/{name}.key"]


class Source:
    """A running cluster with one member for each host. Use it in a `with` block, which stops the members."""

    def __init__(self, folder, version, hosts, *, prefix=(), tls=True, ports=(2379, 2380), flags=()):
        self.folder, self.version, self.prefix, self.flags = folder, version, list(prefix), list(flags)
        folder.mkdir(parents=True, exist_ok=True)
        self.pki = Pki(folder / "pki/etcd", hosts) if tls else None
        scheme = "https" if tls else "http"
        self.urls, self.peer_urls = ([f"{scheme}://{host}:{port}" for host in hosts] for port in ports)
        self.login = None  # NAME:PASSWORD, once authentication is on
        self.processes = {}

    def __enter__(self):
        try:
            for number in range(len(self.urls)):
                self.start(number)
            until("the source serves", lambda: self.etcdctl("endpoint", "health", endpoints=self.urls, check=False).returncode == 0, 60)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for number in list(self.processes):
            self.kill(number)

    def start(self, number):
        url, peer_url = self.urls[number], self.peer_urls[number]
        flags = {
            "name": f"node-{number}",
            "data-dir": self.folder / f"node-{number}",
            "snapshot-count": 10000,
            "advertise-client-urls": url,
            "listen-client-urls": url,
            "initial-advertise-peer-urls": peer_url,
            "listen-peer-urls": peer_url,
            "initial-cluster": ",".join(f"node-{other}={peer}" for other, peer in enumerate(self.peer_urls)),
        }
        if self.pki:
            pki = self.pki.folder
            flags |= {
                "cert-file": pki / "server.crt",
                "key-file": pki / "server.key",
                "trusted-ca-file": pki / "ca.crt",
                "client-cert-auth": "true",
                "peer-cert-file": pki / "peer.crt",
                "peer-key-file": pki / "peer.key",
                "peer-trusted-ca-file": pki / "ca.crt",
                "peer-client-cert-auth": "true",
            }
        if self.pki and self.prefix:
            # kubeadm also listens on loopback, and serves metrics there. Here the members share one machine.
            loopback = f"127.0.0.{number + 1}"
            flags |= {"listen-client-urls": f"https://{loopback}:2379,{url}", "listen-metrics-urls": f"http://{loopback}:2381"}
        command = [*self.prefix, VERSIONS / self.version / "etcd", *(f"--{name}={value}" for name, value in flags.items()), *self.flags]
        with open(self.folder / f"node-{number}.log", "ab") as log:
            self.processes[number] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=ENVIRONMENT)

    def kill(self, number):
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def etcdctl(self, *arguments, endpoints=None, check=True, stdin="", prefix=()):
        """Runs etcdctl against the first member, unless `endpoints` names others."""
        command = [
            *prefix,
            VERSIONS / self.version / "etcdctl",
            f"--endpoints={','.join(endpoints or self.urls[:1])}",
            "--command-timeout=15s",
        ]
        command += (self.pki.flags() if self.pki else []) + ([f"--user={self.login}", "--dial-timeout=15s"] if self.login else [])
        done = subprocess.run([*command, *arguments], input=stdin, capture_output=True, text=True, timeout=60, check=False, env=ENVIRONMENT)
        assert not check or done.returncode == 0, f"etcdctl {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done

    def enable_auth(self, user, password):
        """Turns authentication on, with a second user that has the role root."""
        self.etcdctl("role", "add", "root")
        for name, secret in (("root", "password-of-root"), (user, password)):
            self.etcdctl("user", "add", f"{name}:{secret}")
            self.etcdctl("user", "grant-role", name, "root")
        self.etcdctl("auth", "enable")
        self.login = "root:password-of-root"

    def state(self):
        """The revision and the member list, which cetcd must not change."""
        revision = json.loads(self.etcdctl("get", "any", "-w", "json").stdout)["header"]["revision"]
        return revision, sorted(self.etcdctl("member", "list").stdout.splitlines())


@contextlib.contextmanager
def load_balancer(hosts):
    """Relays each connection to the next of `hosts`, on port 2379. Yields its own port on 127.0.0.1."""
    backends = itertools.cycle(hosts)

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((next(backends), 2379)) as backend:
                other = {self.request: backend, backend: self.request}
                while True:
                    for side in select.select(list(other), [], [])[0]:
                        if not (data := side.recv(65536)):
                            return
                        other[side].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
