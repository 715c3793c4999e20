"""The modules of the command line import each other in one direction."""

import graphlib
import re

from support.server import ROOT

SOURCES = ROOT / "crates/cli/src"


def imported(text, is_top_level):
    """The first segments of the paths from the crate's root."""
    root = r"\b(?:crate|super)::" if is_top_level else r"\bcrate::"
    names = set(re.findall(root + r"(\w+)", text))
    for group in re.findall(root + r"\{(.*?)\};", text, re.DOTALL):
        flat = group
        while "{" in flat:
            flat = re.sub(r"\{[^{}]*\}", "", flat)
        names |= {item.strip().split("::")[0] for item in flat.split(",")}
    return names


def test_no_modules_form_a_circle():
    graph = {path.stem: set() for path in SOURCES.glob("*.rs") if path.stem != "lib"}
    for path in SOURCES.rglob("*.rs"):
        module = path.relative_to(SOURCES).parts[0].removesuffix(".rs")
        if module in graph:
            text = path.read_text().split("#[cfg(test)]")[0]
            graph[module] |= (imported(text, path.parent == SOURCES) & graph.keys()) - {module}
    assert "client" in graph["undo"]
    assert len(list(graphlib.TopologicalSorter(graph).static_order())) == len(graph)
