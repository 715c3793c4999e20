"""`cetcd auth grant`, and the warnings about certificates while authentication is off."""

import subprocess

import pytest
from support.command import cetcd, output_of
from support.server import NO_RATE_LIMIT, VERSIONS, Server, installed
from support.terminal import on_screen

LIMITS = ["--read-prefix", "/config/", "--write-prefix", "/app/"]
# The version under test may have a permission bypass.
PREFIXES = [*LIMITS, "--accept-bypass"]
FULL_ACCESS = "authentication is off, so"


@pytest.fixture(scope="module")
def server(patient_server):
    return patient_server


def create(server, version, name):
    cetcd(server, "create", name, "--size", "1", "--version", version)
    cetcd(server, "kv", "put", name, "/config/mode", "fast")


def allows(server, version, folder, *words):
    """Whether the certificate in the folder may make the request."""
    files = server.home / folder
    flags = [f"--endpoints={(files / 'endpoint').read_text().strip()}", "--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]
    done = subprocess.run([VERSIONS / version / "etcdctl", *flags, *words], cwd=files, capture_output=True, text=True, check=False)
    assert done.returncode == 0 or "permission denied" in done.stderr, done.stderr
    return done.returncode == 0


def names(server, kind, instance):
    return {one["Name"] for one in cetcd(server, "auth", kind, "list", instance, "-o", "json")}


def test_certificate_warns_until_a_grant_turns_on_authentication(server, version):
    create(server, version, "orders")
    assert FULL_ACCESS in output_of(server, "auth", "role", "set", "orders", "viewer", "--prefix", "read=/")
    assert FULL_ACCESS in output_of(server, "auth", "user", "set", "orders", "viewer", "--role", "viewer")
    issue = ["credentials", "issue", "orders", "--user"]
    assert "--enable-auth-later" in cetcd(server, *issue, "viewer", "--write", "viewer", code=3)
    assert FULL_ACCESS in on_screen(server, *issue, "viewer", "--write", "viewer", "--enable-auth-later", "--accept-bypass").text
    legacy = cetcd(server, *issue, "legacy", "-o", "json")["SerialNumber"]

    grant = ["auth", "grant", "orders", "app", *PREFIXES, "--out", "app"]
    declined = on_screen(server, *grant, answers=["n"], code=3).text
    assert f"{legacy} (legacy)" in declined and "(viewer)" not in declined
    for script in ([], ["--yes"], ["--dry-run"]):
        assert "--enable-auth-later" in cetcd(server, *grant, *script, code=3)
    assert "app" not in names(server, "role", "orders") and not (server.home / "app").exists()

    assert FULL_ACCESS in on_screen(server, *grant, "--enable-auth-later").text
    assert allows(server, version, "app", "put", "/other", "1")

    assert FULL_ACCESS not in on_screen(server, *grant, "--write-prefix", "/more/", answers=["y"]).text
    requests = ["get /config/mode", "put /app/a 1", "get /app/a", "del /config/mode", "get /other"]
    assert [allows(server, version, "app", *one.split()) for one in requests] == [True, True, True, False, False]
    assert FULL_ACCESS not in output_of(server, *issue, "viewer", "--write", "viewer")
    assert cetcd(server, "kv", "get", "orders", "/config/mode") == "fast"

    # A later grant only adds.
    on_screen(
        server, "auth", "grant", "orders", "app", "--read-prefix", "/app/", "--read-prefix", "/other", "--out", "app", "--accept-bypass"
    )
    assert allows(server, version, "app", "put", "/app/a", "2") and allows(server, version, "app", "get", "/other")


@pytest.mark.variant
def test_script_turns_on_authentication_only_with_the_flag(server, version):
    create(server, version, "scripted")

    def grant(user, *more, **options):
        return cetcd(server, "auth", "grant", "scripted", user, *PREFIXES, "--out", f"out-{user}", *more, **options)

    grant("app", "--enable-auth", "--dry-run")
    grant("root", code=3)
    grant("app", "--days", "9999", code=3)
    grant("app", "--read-prefix", "", code=2)
    assert not names(server, "role", "scripted") and not (server.home / "out-app").exists()

    cetcd(server, "auth", "role", "set", "scripted", "shared")
    cetcd(server, "auth", "user", "set", "scripted", "ann", "--role", "shared")
    assert "also belongs to ann" in grant("shared", code=3)
    assert not grant("ann", "--enable-auth-later", "-o", "json")["AuthEnabled"]

    cetcd(server, "ctl", "scripted", "--", "user", "add", "root:by-hand")
    assert "does not know the password of root" in grant("app", "--enable-auth", code=1)
    assert "app" not in names(server, "user", "scripted")
    granted = grant("ann", "--enable-auth", "-o", "json", CETCD_ROOT_PASSWORD="by-hand")
    assert granted["AuthEnabled"] and granted["Roles"] == ["shared", "ann"]
    assert not allows(server, version, "out-ann", "del", "/config/mode")


def test_grant_checks_its_directory_and_prefixes_first(server, version):
    def grant(instance, user, folder, *more, **options):
        flags = [*(more or LIMITS), "--out", folder, "--enable-auth-later", "--accept-bypass"]
        return output_of(server, "auth", "grant", instance, user, *flags, **options)

    create(server, version, "guarded")
    create(server, version, "neighbour")
    grant("guarded", "first", "kept")
    cetcd(server, "credentials", "guarded", "--write", "roots")
    key = (server.home / "kept/client.key").read_bytes()
    assert "key of the user first." in grant("guarded", "second", "kept", code=1)
    assert "key of the user root." in grant("guarded", "second", "roots", code=1)
    assert "of another instance" in grant("neighbour", "first", "kept", code=1)
    assert "nothing was changed" in on_screen(server, "credentials", "guarded", "--write", "kept", answers=["n"], code=1).text
    for command in (["credentials", "guarded"], ["credentials", "issue", "guarded"], ["env", "guarded"]):
        assert "--replace" in cetcd(server, *command, "--write", "kept", "--yes", code=1)
    assert (server.home / "kept/client.key").read_bytes() == key

    (server.home / "blocked/client.key").mkdir(parents=True)
    assert "is a directory" in grant("guarded", "second", "blocked", code=1)
    assert "cannot write to /proc" in grant("guarded", "second", "/proc", code=1)
    assert "no final *" in grant("guarded", "second", "new", "--write-prefix", "/app/*", code=2)
    assert names(server, "user", "guarded") == {"first"}
    assert len(cetcd(server, "credentials", "list", "guarded", "-o", "json")) == 1

    assert r"read /l/\xff*" in grant("guarded", "second", "new", "--read-prefix", r"/l/\xff", "--escaped")
    cetcd(server, "credentials", "guarded", "--write", "kept", "--replace")
    assert (server.home / "kept/client.key").read_bytes() == (server.home / "roots/client.key").read_bytes()


@pytest.fixture
def two_version_server(tmp_path):
    """The advice prefers an installed fix, so this server must not see the other versions on the machine."""
    for version in map(installed, ("v3.5.16", "v3.6.18")):
        (tmp_path / version).symlink_to(VERSIONS / version)
    with Server({**NO_RATE_LIMIT, "CETCD_ETCD_VERSIONS_DIR": str(tmp_path), "CETCD_ETCD_SEARCH_PATH": "false"}) as server:
        yield server.start()


def test_grant_on_a_version_with_a_bypass_needs_consent(two_version_server):
    server = two_version_server
    create(server, "v3.5.16", "old")
    grant = ["auth", "grant", "old", "app", *LIMITS, "--out", "app"]
    refusal = cetcd(server, *grant, "--enable-auth", "--yes", code=3)
    steps = "`cetcd versions add v3.5.37` on the server, and then `cetcd upgrade old v3.5.37`"
    assert "fixed in v3.5.37" in refusal and steps in refusal and "--accept-bypass" in refusal
    assert not names(server, "role", "old")

    cetcd(server, "auth", "enable", "old", CETCD_ROOT_PASSWORD="secret")
    on_screen(server, *grant, answers=["n"], code=3)
    on_screen(server, *grant, answers=["y"])
    cetcd(server, *grant)
    assert "--accept-bypass" in cetcd(server, *grant, "--read-prefix", "/more/", code=3)

    create(server, "v3.6.18", "fixed")
    cetcd(server, "auth", "grant", "fixed", "app", *LIMITS, "--out", "fixed", "--enable-auth")


@pytest.mark.variant
def test_restore_names_the_applications_that_it_locks_out(server, version):
    create(server, version, "rewound")
    cetcd(server, "auth", "grant", "rewound", "early", *PREFIXES, "--out", "early", "--enable-auth")
    cetcd(server, "backup", "rewound", "before")
    cetcd(server, "auth", "grant", "rewound", "late", *PREFIXES, "--out", "late")
    restore = ["restore", "rewound", "before", "--replace", "--restore-users"]
    assert "users and roles" in output_of(server, *restore, "--dry-run")
    shown = on_screen(server, *restore, answers=["rewound"]).text
    assert "users and roles" in shown and "has no role for late, so" in shown
    assert [allows(server, version, folder, "get", "/config/mode") for folder in ("early", "late")] == [True, False]

    # This restore keeps the users as they are, so it locks nobody out.
    shown = on_screen(server, "restore", "rewound", "before", "--replace", answers=["rewound"]).text
    assert "users and roles" in shown and "has no role" not in shown
