"""Ending access ends the open watches of members that run as pods."""

import pytest
from support.bed import WITH_PROXY, needs_bed
from support.members import health
from support.open_watches import WAYS, Application
from support.waiting import until

pytestmark = needs_bed

CONDITION = "OldConnectionsClosed"


@pytest.mark.parametrize(
    ("name", "login", "network"), [("revoke", "certificate", {}), ("delete-user", "password", WITH_PROXY)], ids=["service", "proxy"]
)
def test_ending_access_ends_the_open_watch(pod_server, version, tmp_path, name, login, network):
    app = Application(pod_server, version, tmp_path, login, WAYS[name], 1 if network else 3, **network)
    with app.watch() as watch:
        assert ("open watches remain" in app.end_access()) == (not network)
        until("the watch has ended", watch.has_ended, 180)
    until("no member has old connections", lambda: CONDITION not in health(app.api, app.id), 180, 1)
    app.run("wait ID --for healthy --timeout 100")
    assert not app.can_read()


def test_single_member_behind_a_service_restarts_only_on_request(pod_server, version, tmp_path):
    app = Application(pod_server, version, tmp_path, "certificate", WAYS["enable-auth"])
    with app.watch() as watch:
        assert "open watches remain" in app.end_access()
        assert "cetcd restart" in health(app.api, app.id)[CONDITION]["Reason"]
        app.assert_receives(watch)
        app.run("restart ID")
        until("the watch has ended", watch.has_ended)
    assert CONDITION not in health(app.api, app.id)
    assert not app.can_read()
