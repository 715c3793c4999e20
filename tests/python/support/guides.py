"""Reads the examples of the manual by heading, so that a page can be rearranged without a change to its tests."""

import re
from collections.abc import Iterable

from support.server import ROOT


def section(text: str, heading: str) -> str:
    """The part of a page under a heading, with its subsections."""
    # Fenced blocks are matched too, so that their comments do not count as headings.
    headings = [found for found in re.finditer(r"^```(?s:.*?)^```$|^(#+) (.*)", text, re.MULTILINE) if found[1]]
    (first,) = (found for found in headings if found[2] == heading)
    end = next((found.start() for found in headings if found.start() > first.start() and len(found[1]) <= len(first[1])), None)
    return text[first.start() : end]


def blocks(page: str, heading: str | None = None, without: Iterable[str] = ()) -> list[tuple[str, str]]:
    """The language and the text of every fenced block under the heading, or in the page. `without` names sections to skip."""
    text = (ROOT / page).read_text()
    text = section(text, heading) if heading else text
    for other in without:
        text = text.replace(section(text, other), "")
    return re.findall(r"^```(\w+)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


def commands(page: str, heading: str | None = None, without: Iterable[str] = ()) -> list[str]:
    """The lines of those shell blocks without their comments."""
    lines = [line for language, text in blocks(page, heading, without) if language == "sh" for line in text.splitlines()]
    return [re.sub(r"\s+#.*", "", line).strip() for line in lines if line.strip()]
