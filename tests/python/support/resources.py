"""The custom resources EtcdInstance and EtcdBackup in one namespace."""

import base64
import json

from .kubectl import Kubectl
from .waiting import until


class Resources(Kubectl):
    def apply(self, kind, name, spec, **metadata):
        resource = {"apiVersion": "cetcd.io/v1alpha1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec}
        self("apply", "-f", "-", stdin=json.dumps(resource))

    def status(self, name, kind="etcdinstance"):
        return self.get(kind, name).get("status", {})

    def condition(self, name, reason, kind="etcdinstance", type_="Ready", patience=60):
        """Waits until the condition has this reason for the current generation, and returns its message."""

        def found():
            resource = self.get(kind, name)
            current = (type_, reason, resource["metadata"]["generation"])
            return [
                one
                for one in resource.get("status", {}).get("conditions", [])
                if (one["type"], one["reason"], one["observedGeneration"]) == current
            ]

        try:
            return until(f"{type_} of {name} is {reason}", found, patience, 0.5)[0]["message"]
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.status(name, kind)}") from None

    def edit(self, name, **spec):
        self.patch("etcdinstance", name, {"spec": spec})

    def advice(self, name, words, patience=60):
        """Waits until the resource is not ready and its message has `words`, and returns that message."""

        def found():
            ready = self.status(name).get("conditions", [{}])[0]
            return ready.get("status") == "False" and words in ready["message"] and ready["message"]

        try:
            return until(f"{name} names {words}", found, patience, 1)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.status(name)}") from None

    def instance_id(self, name):
        return until(f"{name} has an instance", lambda: self.status(name).get("instanceId"), 60)

    def secret(self, name):
        return {key: base64.b64decode(text).decode() for key, text in self.get("secret", name)["data"].items()}

    def put_secret(self, name, data):
        self("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}))

    def events(self, name):
        """The type and reason of each Kubernetes Event on the resource."""
        found = self.get("events", "--field-selector", f"involvedObject.name={name}") or {"items": []}
        return [(event["type"], event["reason"]) for event in found["items"]]
