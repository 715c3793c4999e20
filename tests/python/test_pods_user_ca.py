"""Members as pods, with certificates from the user's own CA."""

from support.bed import needs_bed
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import creation, wait_until_running
from support.user_ca import PKCS1, Certificate, ca_of
from support.waiting import until

pytestmark = needs_bed


def test_pods_serve_a_user_ca_and_rotate_to_the_next(pod_server, version, tmp_path):
    api, root = Sdk(pod_server), Certificate(tmp_path / "root")
    first, second = Certificate(tmp_path / "first", root, PKCS1), Certificate(tmp_path / "second", root)
    old, new = first.client("app"), second.client("app")
    instance = api.extension("CreateEtcdInstance", creation(version, 1, ClientCa=first.parameter()))["InstanceId"]
    endpoint = wait_until_running(api, instance, 120)["Endpoint"]
    with Client(endpoint, old) as client, Client(endpoint, new) as stranger:
        until("the endpoint serves", client.answers)
        client.put("written", "before")
        assert not stranger.answers(2)

    api.extension("RotateEtcdCredentials", {"InstanceId": instance, "ClientCa": second.parameter(), "OverlapSeconds": 0})
    until_idle(api, instance, 180)
    assert ca_of(api, instance)["Fingerprint"] == second.fingerprint()
    with Client(endpoint, new) as client, Client(endpoint, old) as stranger:
        until("the endpoint serves", client.answers)
        assert client.get("written") == "before" and not stranger.answers(2)
