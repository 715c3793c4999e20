"""The documentation: every link leads somewhere, and the pages that are made of the code are those of today's code."""

import json
import re
import subprocess
from functools import cache
from pathlib import Path

import pytest
from support.server import BINARY
from test_other_sdks import prepared

ROOT = Path(__file__).resolve().parents[2]
LINK = re.compile(r"(?<!!)\[((?:[^\[\]]|\[[^\[\]]*\])*)\]\(([^()\s]+(?:\([^()]*\))?[^()\s]*)\)")
# CONTRIBUTING.md has the terms to use instead.
AVOIDED_TERMS = "您|入口|接入点|连接地址|凭据|根用户|维护窗口"


def texts():
    """Every text in Markdown that is kept with the project, without its blocks of code."""
    listed = subprocess.run(["git", "ls-files", "*.md"], cwd=ROOT, check=True, capture_output=True, text=True).stdout
    for name in listed.splitlines():
        path = ROOT / name
        if path.exists():
            yield path, re.sub(r"^```.*?^```", "", path.read_text(), flags=re.MULTILINE | re.DOTALL)


@cache
def anchors(path):
    """What the headings of a page can be linked by."""
    headings = re.findall(r"^#+ +(.*?) *$", path.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", re.sub(r"\[(.*?)\]\(.*?\)", r"\1", heading).lower()).replace(" ", "-") for heading in headings}


def broken(page, text, target):
    """What is wrong with a link; none where it leads somewhere."""
    name, _, anchor = target.partition("#")
    path = (page.parent / name) if name else page
    if not path.exists():
        return "there is no such file"
    if anchor and path.suffix == ".md" and anchor not in anchors(path):
        return "the page has no such heading"
    function = re.fullmatch(r"`(?:\w+::)*([a-z0-9_]+)`", text)
    if function and path.suffix in (".rs", ".py") and not re.search(rf"\b(fn|mod|def) {function[1]}\b", path.read_text()):
        return f"the file has no function {function[1]}"
    return None


def test_every_link_leads_somewhere():
    links = [(page, text, target) for page, content in texts() for text, target in LINK.findall(content)
             if not re.match(r"[a-z]+:", target)]
    assert len(links) > 500, f"only {len(links)} links were found"
    wrong = [f"{page.relative_to(ROOT)}: [{text}]({target}): {why}" for page, text, target in links
             if (why := broken(page, text, target))]
    assert not wrong, "\n".join(wrong)


def test_chinese_pages_follow_the_glossary() -> None:
    pages = [(page, text) for page, text in texts() if page.name.endswith(".zh-CN.md")]
    assert len(pages) > 20, f"only {len(pages)} pages were found"
    assert [(page.name, word) for page, text in pages for word in re.findall(AVOIDED_TERMS, text)] == []


def test_chinese_messages_follow_the_glossary() -> None:
    """A page may use 版本号 for a version of etcd or of a key. A message says 版本 for that, and 修订版本 for a revision."""
    sources = sorted(ROOT.glob("crates/*/src/**/*.rs"))
    assert len(sources) > 500, f"only {len(sources)} source files were found"
    avoided = re.compile(f"{AVOIDED_TERMS}|(?<!修订)版本号")
    assert [(str(path.relative_to(ROOT)), word) for path in sources for word in avoided.findall(path.read_text())] == []


def unresolved(reference: str) -> str | None:
    """The problem with a reference of the form `docs/PAGE.md#ANCHOR` or `"HEADING" in docs/PAGE.md`, if it has one."""
    heading, _, target = reference.rpartition('" in ')
    anchor = "#" + heading.strip('"\\').lower().replace(" ", "-") if heading else ""
    return broken(ROOT / "README.md", "", target + anchor)


def test_pages_named_in_code_charts_and_packages_exist() -> None:
    pattern = r'("[A-Z][^"]*" in )?docs/[[:alnum:]/.-]+\.md(#[[:alnum:]-]+)?'
    search = ["git", "grep", "-IohE", pattern, "--", ".", ":!docs", ":!tests/python/test_docs.py"]
    references = set(subprocess.run(search, cwd=ROOT, check=True, capture_output=True, text=True).stdout.splitlines())
    assert len(references) > 100, f"only {len(references)} references were found"
    assert {reference: why for reference in references if (why := unresolved(reference))} == {}


def dead_links(folder):
    """The broken links and images of a copy of the manual."""
    links = [(page, target) for page in folder.rglob("*.md") for target in re.findall(r"\]\(([^():\s]+)\)", page.read_text())]
    assert len(links) > 500, f"only {len(links)} links were found"
    return [f"{page.relative_to(folder)}: {target}" for page, target in links if broken(page, "", target)]


def test_the_packaged_manual_has_every_page_and_no_dead_link(tmp_path):
    subprocess.run([ROOT / "scripts/package-docs", tmp_path], check=True)
    assert [page for page in ROOT.glob("docs/**/*.md") if not (tmp_path / page.relative_to(ROOT)).exists()] == []
    assert dead_links(tmp_path) == []


def test_the_pages_of_rules_and_reasons_are_those_of_the_code():
    done = subprocess.run([ROOT / "scripts/rules", "--check"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def test_the_page_of_error_codes_has_every_code_with_a_test_or_the_reason_why_it_never_comes():
    known = json.loads(subprocess.run([BINARY, "api", "schema"], check=True, capture_output=True, text=True).stdout)
    rows = re.findall(r"^\| `([\w.]+)` \| (.*?) \| (.*?) \|$", (ROOT / "docs/error-codes.md").read_text(), re.MULTILINE)
    assert [code for code, _, _ in rows] == list(known["x-error-codes"])
    assert [code for code, when, test in rows if not test and not when.startswith("Never: ")] == []


def test_the_reference_and_the_runbooks_are_those_of_the_code():
    done = subprocess.run([ROOT / "scripts/docs", "--check"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("page", ["settings.md", "settings.zh-CN.md"])
def test_the_page_of_settings_has_every_setting(page, tmp_path):
    def known(table):
        """The service names them when it refuses one that it does not know."""
        (tmp_path / "cetcd.toml").write_text(f"{table}no_such_setting = 1")
        refusal = subprocess.run([BINARY, "serve", "--config", "cetcd.toml"], cwd=tmp_path, capture_output=True, text=True, check=False).stderr
        return [table + name for name in re.findall(r"`(\w+)`", refusal.partition("`no_such_setting`, expected")[2].partition("\n")[0])]

    settings = [setting for name in known("") for setting in known(f"{name}.") or [name]]
    assert len(settings) > 80
    assert [setting for setting in settings if not re.search(rf"[`\[]{setting}\b", (ROOT / "docs" / page).read_text())] == []


def test_every_alert_links_to_its_runbook():
    rules = "".join(path.read_text() for path in ROOT.glob("deploy/prometheus/rules/*.yml"))
    linked = re.findall(r'runbook: "docs/runbooks.md#(\w+)"', rules)
    assert linked == re.findall(r"- alert: (\w+)", rules.lower()) and set(linked) <= anchors(ROOT / "docs/runbooks.md")


def test_each_language_has_its_own_runbooks() -> None:
    english, chinese = ((ROOT / "docs" / name).read_text() for name in ("runbooks.md", "runbooks.zh-CN.md"))
    assert re.findall(r"[\u4e00-\u9fff]+", english) == ["简体中文"]
    assert re.findall(r"{{.*|VALUE\w+", english) == []

    conditions = re.findall(r"^### (\w+)\n\nAlert name", english, re.MULTILINE)
    assert len(conditions) > 50
    assert re.findall(r"^### (\w+)", chinese, re.MULTILINE) == conditions


def test_the_site_builds_and_has_all_that_it_links_to(tmp_path):
    prepared("mdbook")
    subprocess.run([ROOT / "scripts/docs", "--site", tmp_path], check=True)
    links = {(page, target) for page in tmp_path.rglob("*.html") for target in re.findall(r'<(?:a|img) [^>]*?(?:href|src)="([^":#]+)[#"]', page.read_text())}
    assert len(links) > 300 and (tmp_path / "docs/api.html", "schema.json") in links
    assert "CreateEtcdInstance" in json.loads((tmp_path / "docs/schema.json").read_text())["x-actions"]
    assert [(page.name, target) for page, target in links if not (page.parent / target).exists()] == []
