"""What OpenBao's own clients know beyond HashiCorp's."""

import base64
import json

import pytest

from caller import Caller
from pattern import like


@pytest.fixture
def tree(root: Caller, path: str) -> str:
    """The path of a folder with three secrets and one below it."""
    for name in ("a", "b", "c", "dir/d"):
        root.put(f"secret/data/{path}/{name}", {"data": {"x": {"y": 1}}}).expect_status(200)
    return path


def test_a_list_comes_in_pages(root: Caller, tree: str) -> None:
    for asked, keys in (("limit=2", ["a", "b"]), ("after=b&limit=2", ["c", "dir/"]), ("after=a", ["b", "c", "dir/"])):
        root.list(f"secret/metadata/{tree}?{asked}").expect_data({"keys": keys})


def test_a_scan_lists_what_is_below_too(root: Caller, tree: str) -> None:
    for listed in (root.call("SCAN", f"secret/metadata/{tree}"), root.get(f"secret/metadata/{tree}?scan=true")):
        listed.expect_data({"keys": ["a", "b", "c", "dir/d"]})


def _inline(password: str) -> dict[str, str]:
    parameter = json.dumps({"key": "password", "value": password}).encode()
    encoded = base64.urlsafe_b64encode(parameter).decode().rstrip("=")
    return {"X-Vault-Inline-Auth-Parameter-Password": encoded}


def test_a_request_can_bring_its_login_along(root: Caller, nobody: Caller, tree: str, name: str) -> None:
    enabled = root.post("sys/auth/userpass", {"type": "userpass"})
    if enabled.status != 204:
        enabled.expect_error(400, like("^path is already in use"))
    policy = {"policy": f'path "secret/data/{tree}/*" {{ capabilities = ["read"] }}'}
    root.put(f"sys/policies/acl/{name}", policy).expect_nothing()
    root.post(f"auth/userpass/users/{name}", {"password": "right", "token_policies": name}).expect_nothing()
    caller = nobody.sending({"X-Vault-Inline-Auth-Path": f"auth/userpass/login/{name}"})
    read = caller.sending(_inline("right")).get(f"secret/data/{tree}/a")
    read.expect_data({"data": {"x": {"y": 1}}, "metadata": VERSION})
    refused = caller.sending(_inline("wrong")).get(f"secret/data/{tree}/a")
    refused.expect_error(400)
    assert refused.headers["X-Vault-Inline-Auth-Failed"] == "true"
