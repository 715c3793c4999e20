"""The command line, as a person types it."""

import contextlib
import fcntl
import json
import os
import pty
import subprocess
import termios

from support.server import BINARY, VERSIONS
from support.waiting import RESTORE_TEST_TIMEOUT, until


def environment_of(server, **more):
    """That of a person on the server's host. A variable that is None is unset."""
    clean = {key: value for key, value in os.environ.items() if not key.startswith(("CETCD_", "TENCENTCLOUD_"))}
    own = {"CETCD_DATA_DIR": str(server.data_dir), "CETCD_ETCD_VERSIONS_DIR": str(VERSIONS), "XDG_CONFIG_HOME": str(server.home / "config")}
    return {key: value for key, value in {**clean, **own, **more}.items() if value is not None}


@contextlib.contextmanager
def following(server, *arguments):
    """The lines of a command that continues until it is ended."""
    with subprocess.Popen([str(BINARY), *arguments], stdout=subprocess.PIPE, text=True, env=environment_of(server)) as process:
        try:
            yield process.stdout
        finally:
            process.kill()


def cetcd(server, *arguments, code=0, stdin="", **environment):
    """Runs the command; answers with what it printed on stdout, decoded where that was asked for."""
    timeout = RESTORE_TEST_TIMEOUT if arguments[:2] == ("snapshot", "test") else 120
    done = subprocess.run([str(BINARY), *arguments], capture_output=True, text=True, timeout=timeout, check=False, cwd=server.home,
                          input=stdin, env=environment_of(server, **environment))
    assert done.returncode == code, f"cetcd {' '.join(arguments)} ended with {done.returncode}: {done.stdout}{done.stderr}"
    if code:
        return done.stderr
    return json.loads(done.stdout) if "json" in arguments else done.stdout


def output_of(server, *arguments, code=0, stdin="", **environment):
    """Runs the command and returns its stdout and stderr together."""
    done = subprocess.run([str(BINARY), *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, check=False,
                          cwd=server.home, input=stdin, env=environment_of(server, **environment))
    assert done.returncode == code, f"cetcd {' '.join(arguments)} exited with {done.returncode}: {done.stdout}"
    return done.stdout


def at_terminal(server, command, typed):
    """Runs the command at a terminal at which one line has been typed, and returns its exit code."""
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as screen:
        keys.write(f"{typed}\n".encode())
        return subprocess.run(command, stdin=screen, stderr=screen, env=environment_of(server), timeout=60, check=False,
                              start_new_session=True, preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)).returncode


def new_account(server, name):
    """Creates an account, and returns its key pair once the running server has loaded it from the store."""
    account = cetcd(server, "account", "create", name, "-o", "json")
    pair = {"secret_id": account["SecretId"], "secret_key": account["SecretKey"]}
    until("the server knows the account", lambda: server.raw().call("DescribeEtcdQuota", **pair).code is None)
    return account
