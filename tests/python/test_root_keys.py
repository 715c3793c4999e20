"""Access to keys while `console.keys` is unset, and listing keys one level at a time."""

import base64

import pytest
from support.command import cetcd
from support.members import made
from support.server import free_port, server_fixture
from support.source import Source
from support.waiting import until
from test_sign_in_link import STS, call, policy, session_of, user_with

OFF = "UnauthorizedOperation"

server = server_fixture({"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")


@pytest.fixture(scope="module")
def instance(server, version, tmp_path_factory):
    return made(server, version, tmp_path_factory.mktemp("keys"), 1)[0]


def put(server, instance, key, **caller):
    request = {"InstanceId": instance, "Key": base64.b64encode(key).decode(), "Content": "", "ModRevision": 0}
    return call(server, "SetEtcdKey", request, **caller)


def test_default_access_needs_the_permission_to_download_credentials(server, instance):
    assert not put(server, instance, b"by-root").error
    assert call(server, "DescribeEtcdKeys", {"InstanceId": instance}).response["Writable"]
    cetcd(server, "snapshot", "create", instance, "with-a-key")
    assert "by-root" in cetcd(server, "analyze", instance)
    _, administrator = user_with(server, "administrator", policy("allow", "*"))
    assert not put(server, instance, b"by-administrator", **administrator).error
    limited = {"Name": "limited", "Policy": policy("allow", ["cetcd:DescribeEtcdKey*", "cetcd:SetEtcdKey*"])}
    _, editor = user_with(server, "editor", limited["Policy"])
    for caller in (editor, session_of(call(server, "GetFederationToken", limited, version=STS))):
        assert put(server, instance, b"by-another", **caller).code == OFF
        for action in ("DescribeEtcdKeys", "DescribeEtcdKeyspace"):
            assert call(server, action, {"InstanceId": instance}, **caller).code == OFF


def test_every_page_size_lists_each_entry_once(server, instance):
    for key in [b"", b"a", b"a/", b"a0", b"\xff/x", "值/x".encode(), *(b"a/%d/x" % number for number in range(7))]:
        assert not put(server, instance, b"/t/" + key).error
    for limit in (1, 2, 3, 100):
        request, keys, folders = {"InstanceId": instance, "Prefix": "/t/", "Delimiter": "/", "Limit": limit, "After": ""}, [], []
        while request["After"] is not None:
            page = call(server, "DescribeEtcdKeys", request).response
            assert len(page["Keys"]) + len(page["Prefixes"]) <= limit
            keys += [base64.b64decode(key["Encoded"]) for key in page["Keys"]]
            folders += page["Prefixes"]
            request["After"] = page["Next"]
        assert (keys, folders) == ([b"/t/", b"/t/a", b"/t/a0", b"/t/\xff/x"], ["/t/a/", "/t/值/"])


@pytest.mark.variant
def test_attached_cluster_stays_closed(server, version, tmp_path):
    with Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port())) as source:
        attached = call(server, "AttachEtcdCluster", {"Name": "theirs", "Endpoints": source.urls}).response["InstanceId"]
        until("keys are refused", lambda: call(server, "DescribeEtcdKeys", {"InstanceId": attached}).code == OFF)


@pytest.mark.parametrize("setting", [{"CETCD_CONSOLE_KEYS": "off"}, {"CETCD_OFFLINE_ACTIONS": "DescribeEtcdCredentials"}])
@pytest.mark.variant
def test_operator_can_refuse_the_root_user(server, instance, setting):
    def restart(settings):
        assert server.stop() == 0
        server.settings = settings
        server.start()

    before = server.settings
    restart(before | setting)
    try:
        assert call(server, "DescribeEtcdKeys", {"InstanceId": instance}).code == OFF
    finally:
        restart(before)
