"""The chart `etcd`, a parent that was written for Bitnami's chart, and a stand-in for that chart."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

from .kubectl import CHART, Kubectl
from .lines import CHART_VERSIONS

ETCD_CHART = CHART.with_name("etcd")
FIXTURES = Path(__file__).parents[1] / "fixtures/charts"
OLD_CHART = FIXTURES / "old-etcd"
OLD_PASSWORD = "old secret"
IMAGE = f"localhost/etcd:{CHART_VERSIONS[-1]}"


def parent_of(dependency: Path, folder: Path) -> Path:
    """Writes the parent chart to a new folder, with this chart as its dependency `etcd`."""
    shutil.copytree(FIXTURES / "gateway", folder)
    shutil.copytree(dependency, folder / "charts/etcd")
    return folder


def helm(kubectl: Kubectl, verb: str, release: str, chart: Path, values: dict[str, Any], *flags: str, code: int = 0) -> str:
    """Runs Helm in kubectl's namespace. Returns its output, or its errors if it is expected to fail."""
    return kubectl.run("helm", verb, release, chart, "-n", kubectl.namespace, "-f", "-", *flags, stdin=json.dumps(values), code=code)


def printed_commands(refusal: str) -> list[str]:
    """The commands between the numbered steps of a refusal."""
    return re.findall(r"^ {5}(\S.*)", refusal, re.MULTILINE)
