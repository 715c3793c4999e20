"""Members under an agent, which can be away while they and the service go on."""

from support.clients import Sdk
from support.etcd import Client
from support.members import health, made, member_processes
from support.server import server_fixture
from support.waiting import until

remote_server = server_fixture(remote=True)


def test_a_member_that_dies_while_the_agent_is_away_is_shown_and_is_healed_once_it_is_back(remote_server, version, tmp_path):
    server, api = remote_server, Sdk(remote_server)
    instance, etcd, certificates = made(server, version, tmp_path, 3)

    def observed():
        return health(api, instance)["MembersObserved"]

    def status():
        return api.call("DescribeEtcdInstances", {"InstanceIds": [instance]})["Etcds"][0]["Status"]

    server.agent.kill()
    server.agent.wait()
    until("the members are not observed", lambda: not observed()["Holds"], 20)
    assert "the agent at" in observed()["Reason"]
    assert status() == "running", "etcd itself says that all is well"
    next(iter(member_processes(server, instance).values())).kill()
    until("the instance is abnormal", lambda: status() == "abnormal", 20)
    with Client(etcd["Endpoint"], certificates) as client:
        # Where the leader was killed, a write before the election is passed on to it and never answered.
        until("the other two have a leader", client.answers, 20)
        client.put("meanwhile", "two of three serve")
    server.start_agent_again()
    until("the dead member is back", lambda: status() == "running" and len(member_processes(server, instance)) == 3, 30)
    assert observed()["Holds"]
