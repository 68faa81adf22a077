"""What the rules of a policy grant: which capability a call needs, and which rule counts for a path."""

from collections.abc import Callable

import pytest

from caller import Caller, token_of
from target import by_target

DATA = {"data": {"a": 1}}


@pytest.fixture
def tree(root: Caller, path: str) -> str:
    """The path of a folder with the secrets `x`, `a/b` and `a/c`."""
    for name in ("x", "a/b", "a/c"):
        root.put(f"secret/data/{path}/{name}", DATA).expect_status(200)
    return path


def _allowed(caller: Caller, calls: list[tuple[str, str]]) -> list[bool]:
    """For each call whether it isn't a 403."""
    return [_status(caller, method, path) != 403 for method, path in calls]


def _status(caller: Caller, method: str, path: str) -> int:
    match method:
        case "PATCH":
            return caller.patch(path, DATA).status
        case "PUT":
            return caller.put(path, DATA if "/data/" in path else {"versions": [1], "max_versions": 9}).status
        case _:
            return caller.call(method, path).status


@pytest.mark.parametrize(
    ("capability", "allowed"),
    [
        ("read", "read"),
        ("create", "write new"),
        ("update", "write there"),
        ("patch", "merge"),
        ("delete", "delete"),
        ("list", ""),
        ("sudo", ""),
    ],
)
def test_each_call_needs_its_capability(
    granted: Callable[..., Caller], tree: str, capability: str, allowed: str
) -> None:
    """A write is a creation or an update by whether the secret is there."""
    holder = granted(f'path "secret/data/{tree}/*" {{ capabilities = ["{capability}"] }}')
    calls = {
        "read": ("GET", f"secret/data/{tree}/x"),
        "write new": ("PUT", f"secret/data/{tree}/new"),
        "write there": ("PUT", f"secret/data/{tree}/x"),
        "merge": ("PATCH", f"secret/data/{tree}/x"),
        "delete": ("DELETE", f"secret/data/{tree}/x"),
    }
    assert [name for name, call in calls.items() if _allowed(holder, [call])[0]] == ([allowed] if allowed else [])


def test_actions_on_versions_are_updates_of_paths_of_their_own(granted: Callable[..., Caller], tree: str) -> None:
    holder = granted(f'path "secret/delete/{tree}/*" {{ capabilities = ["update"] }}')
    calls = [("PUT", f"secret/{action}/{tree}/x") for action in ("delete", "undelete", "destroy")]
    assert _allowed(holder, calls) == [True, False, False]


@pytest.mark.parametrize(
    ("rules", "allowed"),
    [
        ({"x": "read"}, "x"),
        ({"*": "read"}, "x a/b a/c"),
        ({"a/*": "read"}, "a/b a/c"),
        # A star stands for any number of letters, slashes too.
        ({"a*": "read"}, "a/b a/c"),
        ({"+": "read"}, "x"),
        ({"+/b": "read"}, "a/b"),
        ({"+/*": "read"}, "a/b a/c"),
        # Only the closest rule counts, whether it grants more or less.
        ({"*": "read", "a/*": "list"}, "x"),
        ({"*": "read", "a/b": "deny"}, "x a/c"),
        ({"*": "deny", "a/b": "read"}, "a/b"),
        # The later the first wildcard, the closer.
        ({"+/b": "read", "a/*": "list"}, ""),
        ({"+/b": "list", "a/*": "read"}, "a/b a/c"),
        # Where that is the same, a star at the end is further away, then more pluses, then a shorter path.
        ({"+/*": "read", "+/b": "list"}, "a/c"),
        ({"a/*": "list", "a/+": "read"}, "a/b a/c"),
        ({"+/+": "read", "+/b": "list"}, "a/c"),
        ({"+/*": "read", "+/b*": "list"}, "a/c"),
        # It doesn't stand for a part of a segment.
        ({"a+": "read"}, ""),
    ],
    ids=str,
)
def test_the_closest_rule_counts(
    granted: Callable[..., Caller], tree: str, rules: dict[str, str], allowed: str
) -> None:
    rule = 'path "secret/data/{}/{}" {{ capabilities = ["{}"] }}'
    holder = granted("\n".join(rule.format(tree, path, capability) for path, capability in rules.items()))
    names = ["x", "a/b", "a/c"]
    read = _allowed(holder, [("GET", f"secret/data/{tree}/{name}") for name in names])
    assert [name for name, may in zip(names, read, strict=True) if may] == allowed.split()


def test_a_star_in_the_middle_covers_nothing(root: Caller, name: str) -> None:
    status = by_target(openbao=204, vault=400, because="whoever writes such a `deny` would rely on it")
    rule = 'path "secret/data/*/b" { capabilities = ["deny"] }'
    root.put(f"sys/policies/acl/{name}", {"policy": rule}).expect_status(status)


@pytest.mark.parametrize("end", ["", "/", "/*", "*"])
def test_a_list_is_covered_with_a_slash_or_without(granted: Callable[..., Caller], tree: str, end: str) -> None:
    holder = granted(f'path "secret/metadata/{tree}{end}" {{ capabilities = ["list"] }}')
    for call in (holder.list, lambda path: holder.get(f"{path}?list=true")):
        for asked in (f"secret/metadata/{tree}", f"secret/metadata/{tree}/"):
            call(asked).expect_data({"keys": ["a/", "x"]})
    below = _allowed(holder, [("LIST", f"secret/metadata/{tree}/a"), ("LIST", "secret/metadata")])
    assert below == ["*" in end, False]


def test_of_a_list_s_two_rules_the_one_with_the_slash_counts(granted: Callable[..., Caller], tree: str) -> None:
    rule = 'path "secret/metadata/{}" {{ capabilities = ["{}"] }}\n'
    for with_slash, without, status in (("list", "deny", 200), ("deny", "list", 403)):
        rules = rule.format(f"{tree}/", with_slash) + rule.format(tree, without)
        holder = granted(rules + rule.format(f"{tree}/*", without))
        for asked in (tree, f"{tree}/"):
            holder.list(f"secret/metadata/{asked}").expect_status(status)


def _holder_of(root: Caller, name: str, texts: list[str]) -> Caller:
    """A token with one policy for each text."""
    names = [f"{name}-{number}" for number in range(len(texts))]
    for policy, text in zip(names, texts, strict=True):
        root.put(f"sys/policies/acl/{policy}", {"policy": text}).expect_nothing()
    return root.with_token(token_of(root.post("auth/token/create", {"policies": names, "ttl": "10m"})))


def test_policies_of_one_token_add_up_on_one_path(root: Caller, tree: str, name: str) -> None:
    read = f'path "secret/data/{tree}/x" {{ capabilities = ["read"] }}'
    update = f'path "secret/data/{tree}/x" {{ capabilities = ["update"] }}'
    deny = f'path "secret/data/{tree}/x" {{ capabilities = ["deny"] }}'
    calls = [("GET", f"secret/data/{tree}/x"), ("PUT", f"secret/data/{tree}/x")]
    assert _allowed(_holder_of(root, name, [read, update]), calls) == [True, True]
    assert _allowed(_holder_of(root, name, [read, update, deny]), calls) == [False, False]


def test_two_rules_for_one_path_add_up(granted: Callable[..., Caller], tree: str) -> None:
    rule = f'path "secret/data/{tree}/x" {{ capabilities = ["%s"] }}\n'
    calls = [("GET", f"secret/data/{tree}/x"), ("PUT", f"secret/data/{tree}/x")]
    assert _allowed(granted(rule % "read" + rule % "update"), calls) == [True, True]


def test_the_closest_rule_counts_across_policies_too(root: Caller, tree: str, name: str) -> None:
    wide = f'path "secret/data/{tree}/*" {{ capabilities = ["read", "update"] }}'
    close = f'path "secret/data/{tree}/x" {{ capabilities = ["read"] }}'
    calls = [("GET", f"secret/data/{tree}/x"), ("PUT", f"secret/data/{tree}/x"), ("PUT", f"secret/data/{tree}/a/b")]
    assert _allowed(_holder_of(root, name, [wide, close]), calls) == [True, False, True]


def test_a_change_holds_for_living_tokens_at_once(root: Caller, tree: str, name: str) -> None:
    policy = f"{name}-0"
    holder = _holder_of(root, name, [f'path "secret/data/{tree}/*" {{ capabilities = ["read"] }}'])
    call = [("GET", f"secret/data/{tree}/x")]
    assert _allowed(holder, call) == [True]
    root.put(f"sys/policies/acl/{policy}", {"policy": 'path "y" { capabilities = ["read"] }'}).expect_nothing()
    assert _allowed(holder, call) == [False]
    root.put(f"sys/policies/acl/{policy}", {"policy": 'path "secret/*" { capabilities = ["read"] }'}).expect_nothing()
    assert _allowed(holder, call) == [True]
    root.delete(f"sys/policies/acl/{policy}").expect_nothing()
    assert _allowed(holder, call) == [False]


def test_what_a_policy_says_is_enforced_or_refused(root: Caller, tree: str, name: str) -> None:
    """Vault's policies can also restrict parameters. One that is taken and not enforced would grant too much."""
    text = f'path "secret/data/{tree}/x" {{ capabilities = ["update"] denied_parameters = {{ "options" = [] }} }}'
    answer = root.put(f"sys/policies/acl/{name}", {"policy": text})
    if answer.status == 400:
        return
    answer.expect_nothing()
    holder = root.with_token(token_of(root.post("auth/token/create", {"policies": [name], "ttl": "10m"})))
    holder.put(f"secret/data/{tree}/x", {"data": {}}).expect_status(200)
    holder.put(f"secret/data/{tree}/x", {"data": {}, "options": {}}).expect_denied()


def test_default_lets_a_token_care_for_itself(granted: Callable[..., Caller]) -> None:
    holder = granted('path "elsewhere" { capabilities = ["read"] }')
    holder.get("auth/token/lookup-self").expect_status(200)
    holder.put("auth/token/renew-self", {}).expect_status(200)
    holder.post("sys/capabilities-self", {"paths": ["x"]}).expect_status(200)
    holder.put("auth/token/revoke-self", {}).expect_nothing()
