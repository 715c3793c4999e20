"""Users and role sessions, as environments for the CLI, and their requests to the API."""

import contextlib
import json
from typing import Any

from support.raw import Answer, Raw
from support.server import Server

VERSIONS = {"cetcd": {}, "cam": {"version": "2019-01-16"}, "sts": {"version": "2018-08-13"}}
Caller = dict[str, str]


def call(server: Server, caller: Caller | None, action: str, **parameters: Any) -> Answer:
    """Calls `service:Action`, or an action of cetcd. Without a caller, the request is not signed."""
    service, _, name = action.rpartition(":")
    service = service or "cetcd"
    key = caller or {"TENCENTCLOUD_SECRET_ID": "unused", "TENCENTCLOUD_SECRET_KEY": "unused"}
    headers = {"X-TC-Token": key.get("TENCENTCLOUD_TOKEN")} if caller else {"Authorization": "SKIP"}
    with contextlib.closing(Raw(server.host, key["TENCENTCLOUD_SECRET_ID"], key["TENCENTCLOUD_SECRET_KEY"])) as raw:
        answer: Answer = raw.call(name, parameters, scope=service, headers=headers, **VERSIONS[service])
    return answer


def policy(allow: list[str], deny: list[str]) -> str:
    effects = {"allow": allow, "deny": deny}
    statements = [
        {"effect": effect, "action": [f"cetcd:{name}" for name in names], "resource": "*"} for effect, names in effects.items() if names
    ]
    return json.dumps({"version": "2.0", "statement": statements})


def new_user(server: Server, name: str, document: str) -> Caller:
    root = server.credentials()
    user = call(server, root, "cam:AddUser", Name=name, UseApi=1).response
    created = call(server, root, "cam:CreatePolicy", PolicyName=name, PolicyDocument=document).response
    assert not call(server, root, "cam:AttachUserPolicy", PolicyId=created["PolicyId"], AttachUin=user["Uin"]).error
    return {"TENCENTCLOUD_SECRET_ID": user["SecretId"], "TENCENTCLOUD_SECRET_KEY": user["SecretKey"], "CETCD_ENDPOINT": server.url}


def new_session(server: Server, token: str, role: str, name: str = "console") -> Caller:
    """Assumes a role of the first account with a token of the provider `company`."""
    request = {"ProviderId": "company", "RoleArn": f"qcs::cam::uin/100000000001:roleName/{role}", "RoleSessionName": name}
    given = call(server, None, "sts:AssumeRoleWithWebIdentity", WebIdentityToken=token, **request).response["Credentials"]
    names = {"TENCENTCLOUD_SECRET_ID": "TmpSecretId", "TENCENTCLOUD_SECRET_KEY": "TmpSecretKey", "TENCENTCLOUD_TOKEN": "Token"}
    return {"CETCD_ENDPOINT": server.url, **{variable: given[field] for variable, field in names.items()}}
