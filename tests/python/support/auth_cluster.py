"""An instance whose authentication a test changes."""

from .changes import tasks_of, until_idle
from .clients import Sdk
from .etcd import etcdctl
from .life import SUBNETS, creation, credentials_of, follow_creation, wait_until_running

MODES = {
    "certificates": {"Https": True, "ClientCertAuth": True},
    "tls": {"Https": True, "ClientCertAuth": False},
    "plain": {"Https": False, "ClientCertAuth": False},
}


class Cluster:
    """An instance, and the ways into it."""

    def __init__(self, server, version, directory, mode, size=1):
        self.server, self.version, self.mode = server, version, mode
        api = Sdk(server)
        request = creation(version, size, AdvancedSettings={"SecuritySettings": MODES[mode]})
        self.instance = api.call("CreateEtcdInstance", {**request, "SubnetIds": SUBNETS})["InstanceId"]
        follow_creation(api, self.instance)
        self.endpoint = wait_until_running(api, self.instance)["Endpoint"]
        self.certificates = credentials_of(api, self.instance, directory) if MODES[mode]["Https"] else None

    def ctl(self, *arguments, user=None, check=True):
        user = ["--user", user] if user else []
        return etcdctl(self.version, self.endpoint, self.certificates, *user, *arguments, check=check)

    def lets_in(self, user=None):
        """Whether a write succeeds; how it is refused, where it does not."""
        done = self.ctl("put", "greeting", "hello", user=user, check=False)
        if done.returncode == 0:
            return True
        refusals = ("user name is empty", "authentication failed", "permission denied")
        assert any(text in done.stderr for text in refusals), done.stderr
        return False

    def open(self):
        """Whether whoever reaches it may write."""
        return self.lets_in() and not self.auth_is_on()

    def guarded_by(self, password, former="wrong"):
        """Root with its password is let in, and nobody without; a certificate with CN=root is root's."""
        assert self.lets_in(f"root:{password}")
        assert not self.lets_in(f"root:{former}")
        assert self.lets_in() == (self.mode == "certificates")

    def ask(self, **params):
        Sdk(self.server).call("ModifyEtcdAttribute", {"InstanceId": self.instance, **params})

    def change(self, **params):
        """Asks for a change and follows its task to the end."""
        api = Sdk(self.server)
        before = {task["TaskID"] for task in tasks_of(api, self.instance)}
        self.ask(**params)
        until_idle(api, self.instance)
        new = [(task["TaskType"], task["LifeState"]) for task in tasks_of(api, self.instance) if task["TaskID"] not in before]
        assert new == [("modify_attribute", "done")], new

    def turn_off(self):
        """Turns auth off and follows the task to its end."""
        api = Sdk(self.server)
        before = {task["TaskID"] for task in tasks_of(api, self.instance)}
        api.extension("DisableEtcdAuth", {"InstanceId": self.instance})
        until_idle(api, self.instance)
        new = [(task["TaskType"], task["LifeState"]) for task in tasks_of(api, self.instance) if task["TaskID"] not in before]
        assert new == [("modify_attribute", "done")], new

    def no_change(self, **params):
        api = Sdk(self.server)
        before = tasks_of(api, self.instance)
        self.ask(**params)
        assert tasks_of(api, self.instance) == before

    def healthy(self):
        answer = Sdk(self.server).extension("DescribeEtcdHealth", {"InstanceId": self.instance})
        return answer["Healthy"] or answer

    def auth_is_on(self):
        return "authentication failed" in self.ctl("get", "x", user="root:wrong", check=False).stderr
