"""Describes the public interface of the binary and the checkout: names and types, without help texts.

`python -m support.interface` prints it as a baseline. Each line is `subject: item item ...`.
"""

import json
import re
import subprocess
import urllib.error
import urllib.request

from .command import cetcd, environment_of
from .server import BINARY, ROOT, Server, version_to_test

# The binary cannot list its routes. Add new ones here, so that the next baseline has them.
ROUTES = [
    "GET /",
    "POST /",
    "GET /healthz",
    "GET /readyz",
    "GET /metrics",
    "GET /schema.json",
    "GET /sd/prom-abcd1234/etcd-abcd1234",
    "GET /console/sign-in",
    "POST /console/sign-in",
    "GET /console/stream",
]
# Commands that print tables. `measured` is the instance that `_metrics` creates.
TABLES = [
    "access group list",
    "access key list listed",
    "access policy list",
    "access role list",
    "access user list",
    "account key list",
    "account list",
    "alarm measured",
    "analyze --file saved.db",
    "api actions",
    "audit list",
    "auth role list measured",
    "auth user list measured",
    "backup-policy list measured",
    "context list",
    "credentials list measured",
    "diff -f changed.json",
    "doctor",
    "events measured",
    "get measured",
    "list",
    "members measured",
    "prometheus list",
    "quota",
    "settings measured",
    "silence list measured",
    "snapshot list measured",
    "status",
    "subnets",
    "tasks",
    "top",
    "usage",
    "versions",
    "whoami",
]
HEADERS = {"GET /": {"Accept": "text/html"}, "GET /console/stream": {"x-cetcd-ticket": "expired"}}
REQUIRED = "required by "
UNKNOWN = "no_such_setting"


def describe(server):
    """Returns the items of every subject."""
    reference = json.loads(_output("reference"))
    parts = (_commands(reference), _settings(server), _api(), _routes(server), _metrics(server), _names(reference), _files())
    return {subject: list(dict.fromkeys(items)) for part in (*parts, _tables(server)) for subject, items in part}


def to_text(interface):
    return "".join(f"{' '.join([f'{subject}:', *items])}\n" for subject, items in interface.items())


def from_text(text):
    return {subject: items.split() for subject, items in (line.split(":", 1) for line in text.splitlines())}


def breaks(released, current):
    """Lists the changes that would break a program written for `released`."""
    found = []
    for subject, items in released.items():
        if subject.startswith(REQUIRED):
            continue
        if subject not in current:
            found.append(f"{subject} was removed")
            continue
        found += [f"{subject}: {item} was removed or changed" for item in items if item not in current[subject]]
        required = REQUIRED + subject
        found += [f"{subject}: {item} became required" for item in current.get(required, []) if item not in released.get(required, [])]
    return found


def _output(*arguments):
    return subprocess.run([BINARY, *arguments], check=True, capture_output=True, text=True).stdout


def _commands(reference):
    """`--flag=` takes a value, and `--flag=word` is one of its choices. The completion script includes hidden commands."""
    helps = {command["Name"]: command["Help"] for command in reference["Commands"]}
    blocks = re.findall(r'^ {8}(cetcd\w*)\)\n +opts="(.*?)"\n(.*?)^ {12};;', _output("completions", "bash"), re.MULTILINE | re.DOTALL)
    names, shared = {"cetcd": "cetcd"}, []
    for key, words, body in blocks:
        if "__help" in key:
            continue
        name, valued = names[key], dict(re.findall(r"^ +(-[\w-]+)\)\n(.*?);;", body, re.MULTILINE | re.DOTALL))
        items = []
        for word in words.split():
            names[f"{key}__subcmd__{word.replace('-', '__subcmd__')}"] = f"{name} {word}"
            if word.startswith("-"):
                items.append(f"{word}=" if word in valued else word)
                items += [f"{word}={choice}" for choice in "".join(re.findall(r'-W "(.*?)"', valued.get(word, ""))).split()]
        text = helps.get(name, "")
        items += [f"${variable}" for variable in re.findall(r"\[env:\s+(\w+)", text)]
        arguments = re.findall(
            r"^  ([<\[])[A-Z_]+[>\]]", "".join(re.findall(r"^Arguments:\n(.*?)^\w", text, re.MULTILINE | re.DOTALL)), re.MULTILINE
        )
        items += [f"argument{place}" for place in range(1, len(arguments) + 1)]
        shared = shared or items
        yield f"command {name}", [item for item in items if items is shared or item not in shared]
        required = [f"argument{place}" for place, bracket in enumerate(arguments, 1) if bracket == "<"]
        if required := required + re.findall(r" (--[\w-]+)", "".join(re.findall(r"^Usage: .*", text, re.MULTILINE))):
            yield f"{REQUIRED}command {name}", required


def _settings(server):
    """The service names the keys, type or choices that it expects when it refuses a value."""

    def expected(path):
        """`path` is a list of keys, with `[]` for a list of tables."""
        value = f"{{{UNKNOWN} = 1}}"
        for key in reversed(path[1:]):
            value = f"[{value}]" if key == "[]" else f"{{{key} = {value}}}"
        file = server.home / "probe.toml"
        file.write_text(f"{path[0]} = {value}" if path else f"{UNKNOWN} = 1")
        # The wrong address stops the service if it should ever accept the file.
        command, environment = [BINARY, "serve", "--config", file], {"CETCD_LISTEN": "wrong"}
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False).stderr.partition("\n")[0]

    def table(path, said):
        items = []
        for key in re.findall(r"`(\w+)`", said.partition(", expected")[2]):
            below = [*path, key]
            text = expected(below)
            if text.endswith("expected a list"):
                items.append(f"{key}=list")
                below.append("[]")
                text = expected(below)
            if "unknown field" in text:
                yield from table(below, text)
            elif "unknown value" in text:
                items += [f"{key}={choice}" for choice in re.findall(r"`([\w-]+)`", text.partition(", expected")[2])]
            elif below[-1] != "[]":
                items.append(key + _setting_type(text))
        yield f"settings [{'.'.join(key for key in path if key != '[]')}]", items

    yield from table([], expected([]))


def _setting_type(refusal):
    """Empty for a setting that accepts several forms."""
    types = {"a whole number.*": "=integer", "a number": "=number", "true or false": "=boolean", "a (string|path)": "=text"}
    return next((name for pattern, name in types.items() if re.search(f"expected {pattern}$", refusal)), "")


def _api():
    for service in ("cetcd", "cam", "sts"):
        schema = json.loads(_output("api", "schema", "--service", service))
        actions = [spelling for name, action in schema["x-actions"].items() for spelling in (name, *action["x-aliases"])]
        yield f"api {service} version", [schema["x-version"]]
        yield f"api {service} actions", actions
        if service == "cetcd":
            yield "api regions", schema["x-regions"]
            yield "api error codes", list(schema["x-error-codes"])
        for name, structure in schema["$defs"].items():
            subject = f"api {service} {name}"
            yield subject, [item for field, declared in structure["properties"].items() for item in _field(field, declared)]
            if structure.get("required") and (name.endswith("Request") or structure.get("x-usage") in ("in", "both")):
                yield REQUIRED + subject, structure["required"]


def _field(name, declared):
    """`Name=type`, then `Name=value` for each value of an enumeration, each filter name and each alias."""
    inner, suffix = declared.get("anyOf", [declared])[0], ""
    while "items" in inner:
        inner, suffix = inner["items"], suffix + "[]"
    kind = inner.get("type") or inner["$ref"].rsplit("/", 1)[1]
    # A space would end the item in a baseline.
    values = [str(value).replace(" ", "+") for value in (*inner.get("enum", []), *declared.get("x-filter-names", []))]
    return [f"{spelling}={kind}{suffix}" for spelling in (name, *declared.get("x-aliases", []))] + [f"{name}={value}" for value in values]


def _routes(server):
    for route in ROUTES:
        method, path = route.split()
        request = urllib.request.Request(server.url + path, method=method, headers=HEADERS.get(route, {}))
        try:
            response = urllib.request.urlopen(request, timeout=60)
        except urllib.error.HTTPError as refused:
            response = refused
        with response:
            # The API answers every unknown path, so the response must also say whether it came from there.
            source = "api" if response.read().startswith(b'{"Response"') else "own"
            yield f"route {route}", [str(response.status), response.headers.get_content_type(), source]


def _metrics(server):
    """Some metrics appear only with an instance and a tested backup."""
    cetcd(server, "create", "measured", "--size", "1", "--version", version_to_test())
    cetcd(server, "snapshot", "create", "measured", "first")
    cetcd(server, "snapshot", "test", "measured", "first")
    yield "metrics", metrics(server)


def _tables(server):
    """`2=NAME` is the second column. Scripts read columns by position, so new ones may only be appended."""
    cetcd(server, "access", "user", "create", "listed")
    cetcd(server, "ctl", "measured", "--", "put", "app/key", "value")
    cetcd(server, "ctl", "measured", "--", "snapshot", "save", "saved.db")
    (server.home / "changed.json").write_text(json.dumps({"Name": "measured", "Description": "changed"}))
    environment = environment_of(server)
    for command in TABLES:
        # `diff` and `doctor` report their findings in the exit code.
        done = subprocess.run([BINARY, *command.split()], cwd=server.home, env=environment, capture_output=True, text=True, check=False)
        headers = re.findall(r"^[A-Z][^a-z\n]*$", done.stdout, re.MULTILINE)
        assert headers, f"cetcd {command} printed no table: {done.stdout}{done.stderr}"
        yield f"table cetcd {command}", columns(headers[0])


def columns(header):
    return [f"{place}={name.replace(' ', '_')}" for place, name in enumerate(re.split(r" {2,}", header), 1)]


def metrics(server):
    return sorted(f"{name}={kind}" for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", server.get("/metrics")[1], re.MULTILINE))


def _names(reference):
    yield "conditions", [condition["Name"] for condition in reference["Conditions"]]
    yield "webhook alerts", [condition["Alert"] for condition in reference["Conditions"]]
    yield "events", [event["Name"] for event in reference["Events"]]


def _files():
    rules = "".join(path.read_text() for path in sorted(ROOT.glob("deploy/prometheus/rules/*.yml")))
    yield "prometheus rules", re.findall(r"- (?:alert|record): (\S+)", rules)
    chart = ROOT / "deploy/helm/cetcd"
    yield "chart values", [".".join(path) for path in _key_paths(chart / "values.yaml")]
    fields = [path for path in _key_paths(chart / "crds/etcdinstance.yaml") if path[-2:-1] == ["properties"]]
    yield "resource EtcdInstance", [".".join(key for key in path[path.index("properties") :] if key != "properties") for path in fields]
    yield "console pages", sorted(re.findall(r"path: '(.+?)'", (ROOT / "console/src/router.tsx").read_text()))


def _key_paths(file):
    """The path of every key that starts a line of a YAML file."""
    parents = []
    for indent, key in re.findall(r"^( *(?:- )?)([\w-]+):", file.read_text(), re.MULTILINE):
        parents = [*(parent for parent in parents if parent[0] < len(indent)), (len(indent), key)]
        yield [name for _, name in parents]


if __name__ == "__main__":
    running = Server()
    try:
        print(to_text(describe(running.start())), end="")
    finally:
        running.end()
