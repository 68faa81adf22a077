"""`sys/policies/acl` and the older `sys/policy`: texts of policies, and what is no policy."""

import base64
import json

import pytest

from caller import Caller
from pattern import COUNT, FLAG, TIME, Map, like
from shapes import holding

TEXT = '# Of the app.\npath "secret/data/app/*" {\n  capabilities = ["read"]\n}\n'
OPENBAOS = {
    "allow_slashes_in_identity_templates": FLAG,
    "allow_wildcards_in_identity_templates": FLAG,
    "cas_required": FLAG,
    "expiration": TIME,
    "modified": TIME,
    "version": COUNT,
}


def _written(name: str, policy: object, member: str = "policy") -> Map:
    return Map({"name": name, member: policy}, may=OPENBAOS)


def test_a_policy_comes_back_as_it_was_sent(root: Caller, name: str) -> None:
    root.get(f"sys/policies/acl/{name}").expect_missing()
    root.put(f"sys/policies/acl/{name}", {"policy": TEXT}).expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_data(_written(name, TEXT))
    root.list("sys/policies/acl").expect_data({"keys": holding("default", name, "root")})
    for _ in range(2):
        root.delete(f"sys/policies/acl/{name}").expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_missing()


def test_the_name_of_a_policy_has_no_case(root: Caller, name: str) -> None:
    root.put(f"sys/policies/acl/{name.upper()}", {"policy": TEXT}).expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_data(_written(name, TEXT))


def test_the_older_path_calls_them_rules_and_has_them_at_both_levels(root: Caller, name: str) -> None:
    """hvac, node-vault and vaultrs use it."""
    for member in ("policy", "rules"):
        root.put(f"sys/policy/{name}", {member: TEXT}).expect_done()
        root.get(f"sys/policy/{name}").expect_data_at_both_levels(_written(name, TEXT, "rules"))
    names = holding("default", name, "root")
    for listed in (root.get("sys/policy"), root.list("sys/policy")):
        listed.expect_data_at_both_levels({"keys": names, "policies": names})
    root.delete(f"sys/policy/{name}").expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_missing()


@pytest.mark.parametrize(
    "text",
    [
        'path "a" { capabilities = ["create", "read", "update", "patch", "delete", "list", "sudo"] }',
        'path "a" { capabilities = ["deny"] }\npath "+/b/*" { capabilities = ["read"] } // all\n/* done */',
        json.dumps({"path": {"a": {"capabilities": ["read"]}, "b/*": {"capabilities": ["list"]}}}),
        'path "a" {\n  capabilities = [\n    "read", # one\n    "list",\n  ]\n}',
    ],
    ids=["capabilities", "comments", "json", "lines"],
)
def test_hcl_and_json_are_taken(root: Caller, name: str, text: str) -> None:
    root.put(f"sys/policies/acl/{name}", {"policy": text}).expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_data(_written(name, text))


def test_a_policy_may_be_sent_as_base64(root: Caller, name: str) -> None:
    encoded = base64.b64encode(TEXT.encode()).decode()
    root.put(f"sys/policies/acl/{name}", {"policy": encoded}).expect_nothing()
    root.get(f"sys/policies/acl/{name}").expect_data(_written(name, TEXT))


@pytest.mark.parametrize(
    "text",
    [
        "",
        "read everything",
        'path "a" { capabilities = ["reed"] }',
        'path "a" { capabilities = ["READ"] }',
        'path "a" { capabilities = ["read"] novelty = 1 }',
        'novelty = 1\npath "a" { capabilities = ["read"] }',
        'path "a" { capabilities = ["read"] ',
        'path "a" { capabilities = "read" }',
        'path "+*" { capabilities = ["read"] }',
        json.dumps({"path": {"a": {"capabilities": ["reed"]}}}),
    ],
)
def test_what_is_no_policy_is_refused_and_changes_nothing(root: Caller, name: str, text: str) -> None:
    root.put(f"sys/policies/acl/{name}", {"policy": TEXT}).expect_nothing()
    root.put(f"sys/policies/acl/{name}", {"policy": text}).expect_error(400)
    root.get(f"sys/policies/acl/{name}").expect_data(_written(name, TEXT))


def test_a_policy_is_never_left_out(root: Caller, name: str) -> None:
    root.put(f"sys/policies/acl/{name}", {}).expect_error(400)
    root.get(f"sys/policies/acl/{name}").expect_missing()


def test_what_is_built_in_stays(root: Caller) -> None:
    root.get("sys/policies/acl/default").expect_data(_written("default", like("auth/token/lookup-self")))
    root.get("sys/policies/acl/root").expect_data(_written("root", ""))
    root.put("sys/policies/acl/root", {"policy": TEXT}).expect_error(400)
    for name in ("default", "root"):
        root.delete(f"sys/policies/acl/{name}").expect_error(400)
