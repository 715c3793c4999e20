"""Ending access ends the watches that are open."""

import time

import pytest
from support.command import cetcd
from support.open_watches import WAYS, Application
from support.progress import caught_up
from support.waiting import until

FIRST_TIER = ("delete-user", "certificate")
ROWS = [
    pytest.param(way, login, id=f"{name}-{login}", marks=() if (name, login) == FIRST_TIER else pytest.mark.variant)
    for name, way in WAYS.items()
    for login in way.logins
]
# Longer than cetcd collects changes before it closes the connections.
BATCH_SECONDS = 4


@pytest.mark.parametrize(("way", "login"), ROWS)
def test_ending_access_ends_the_open_watch(own_server, version, tmp_path, way, login):
    app = Application(own_server, version, tmp_path, login, way)
    with app.watch() as watch:
        app.end_access()
        until("the watch has ended", watch.has_ended, 30)
    app.write()
    assert not app.can_read()


@pytest.mark.variant
def test_watch_ends_during_a_pause_and_after_a_crash(own_server, version, tmp_path):
    app = Application(own_server, version, tmp_path, "password")
    app.run("pause ID")
    with app.watch() as watch:
        assert "ends open watches" in app.end_access()
        own_server.kill()
        own_server.start()
        until("the watch has ended", watch.has_ended, 30)
    app.run("resume ID")


@pytest.mark.variant
def test_other_clients_reconnect_once_and_only_if_access_was_narrowed(own_server, version, tmp_path):
    app = Application(own_server, version, tmp_path, "certificate")
    users = [f"user{number}" for number in range(4)]

    def assert_stays_open(watch):
        time.sleep(BATCH_SECONDS)
        caught_up(own_server, app.id, passes=2)
        app.assert_receives(watch)

    with app.watch() as watch:
        for user in users:
            app.run(f"auth user set ID {user} --role other --password-stdin", "same")
        app.run("auth user set ID user0 --role other --role app --password-stdin", "same")
        app.run("auth role set ID other --prefix readwrite=/")
        app.run("auth user delete ID nobody")
        app.run("auth user delete ID user0 --dry-run")
        cetcd(own_server, "auth", "user", "set", app.id, "app", "--role", "missing", code=4)
        assert_stays_open(watch)

        before = closings(app)
        answers = [app.api.extension("DeleteEtcdUser", {"InstanceId": app.id, "Name": user}) for user in users]
        assert {answer["OpenConnections"] for answer in answers} == {"closing"}
        until("the watch has ended", watch.has_ended, 30)
    with app.watch() as watch:
        assert_stays_open(watch)
    assert closings(app) == before + 1


def closings(app):
    return app.run("events ID").count("Existing connections were closed")


def test_new_password_is_announced_with_steps_that_need_no_outage(own_server, version, tmp_path):
    app = Application(own_server, version, tmp_path, "password")
    assert "locks out" not in app.run("auth user set ID new --password-stdin", "secret")
    assert "locks out" in app.run("auth password ID --password-stdin --dry-run", "secret")

    told = app.run("auth user set ID app --password-stdin --dry-run", "secret")
    assert "locks out the clients that log in as app" in told
    create, delete = [line.split("cetcd ")[1] for line in told.splitlines() if "cetcd auth user" in line]
    app.run(f"{create}-stdin", "secret")
    assert app.can_read()
    app.login = ("app-2", "secret")
    app.run(delete)
    assert app.can_read()
