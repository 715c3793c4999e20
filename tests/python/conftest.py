"""Fixtures: a server for each file of tests, gone without a trace afterwards."""

import json
import os
import random
from collections import Counter
from pathlib import Path

import pytest

# Everything here talks to this machine only.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # refused handshakes are what some tests want
os.environ["NO_PROXY"] = os.environ["no_proxy"] = "127.0.0.0/8,127.0.0.1,localhost"

pytest.register_assert_rewrite("support")

from support import durations, skips, thrift  # noqa: E402  (after the line above, which must come first)
from support.bed import pod_server  # noqa: E402, F401
from support.light_bed import kube, kube_server  # noqa: E402, F401
from support.server import NO_RATE_LIMIT, Server, server_fixture, version_to_test  # noqa: E402

SEED = int(os.environ.get("CETCD_TEST_SEED") or (1 if os.environ.get("CI") == "true" else random.SystemRandom().randrange(2**32)))
os.environ["CETCD_TEST_SEED"] = str(SEED)  # the same in every worker

if "PYTEST_XDIST_WORKER" in os.environ:
    thrift.share_the_machine()


def pytest_addoption(parser):
    parser.addoption("--e2e", action="store_true", help="the long forms: more rounds, every installed version of etcd")


def pytest_report_header():
    return f"CETCD_TEST_SEED={SEED} (set it to repeat this run's random choices)"


def pytest_collection_modifyitems(config, items):
    """For several workers: tests that share a server stay together, and what took longest the last time begins first.

    A test that never ran here counts with what it is marked to wait, or else with a tenth of its time limit.
    """
    if "PYTEST_XDIST_WORKER" not in os.environ:
        return
    shared = {"server", "patient_server", "shell", "packed", "killed", "open_server", "three", "kube"}
    together = {item: item.path.name if shared & set(item.fixturenames) else item.nodeid for item in items}
    known = durations.known(config.getoption("--e2e"))
    seconds = Counter()
    for item, group in together.items():
        if group == item.path.name:
            item.add_marker(pytest.mark.xdist_group(group))
        waits, limit = item.get_closest_marker("waits"), item.get_closest_marker("timeout")
        seconds[group] += known.get(item.nodeid, waits.args[0] if waits else (limit.args[0] if limit else 60) / 10)
    items.sort(key=lambda item: seconds[together[item]], reverse=True)


def _fail_if_unexpectedly_skipped(report):
    """Turns a skip or an expected failure into a failure if CI does not allow it."""
    if report.skipped:
        reason = report.wasxfail if hasattr(report, "wasxfail") else report.longrepr[2].removeprefix("Skipped: ")
        if error := skips.objection(report.nodeid, reason):
            report.outcome, report.longrepr = "failed", error
            vars(report).pop("wasxfail", None)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    return _fail_if_unexpectedly_skipped((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    """Shows the end of the server's log beside a failure."""
    report = _fail_if_unexpectedly_skipped((yield))
    if report.failed:
        for value in getattr(item, "funcargs", {}).values():
            if isinstance(value, Server):
                report.sections.append(("the server's log", value.log_tail()))
        report.sections.append(("repeat with", f"CETCD_TEST_SEED={SEED}"))
    return report


@pytest.fixture
def chance(request):
    """Random numbers that depend on the seed and the test's name, not on which tests ran before."""
    return random.Random(f"{SEED} {request.node.nodeid}")


@pytest.fixture(scope="session")
def e2e(request):
    return request.config.getoption("--e2e")


@pytest.fixture(scope="session")
def version():
    return version_to_test()


server = server_fixture(scope="module")
patient_server = server_fixture(NO_RATE_LIMIT, scope="module")
own_server = server_fixture(NO_RATE_LIMIT)


# The closing lines: how long each file took, then the counts alone on a line. With CETCD_TEST_TALLY, a file, they
# include those of the runs before it that used the same file.

_seconds, _counts = Counter(), {"passed": 0, "failed": 0, "skipped": 0}


def pytest_runtest_logreport(report):
    _seconds[report.nodeid] += report.duration
    if report.when == "call" or report.outcome != "passed":
        _counts[report.outcome] += 1


def pytest_collectreport(report):
    if report.failed:
        _counts["failed"] += 1


def pytest_unconfigure(config):
    if "PYTEST_XDIST_WORKER" in os.environ:
        return
    durations.remember(config.getoption("--e2e"), _seconds)
    files = Counter()
    for test, seconds in _seconds.items():
        files[test.split("::")[0]] += seconds
    for file, seconds in files.items():
        print(f"{seconds:7.1f} s  {file}")
    tally = os.environ.get("CETCD_TEST_TALLY")
    if tally:
        path = Path(tally)
        for kind, count in json.loads(path.read_text() or "{}").items():
            _counts[kind] += count
        path.write_text(json.dumps(_counts))
    print(f"{_counts['passed']} passed, {_counts['failed']} failed, {_counts['skipped']} skipped")
