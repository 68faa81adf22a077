"""Sends requests with and without response wrapping, as tokens whose policies have wrapping limits."""

from collections.abc import Iterator

from .client import Client
from .compare import Mismatches, mismatches
from .step import Exchange, Object, Step

CAPABILITIES = 'capabilities = ["create", "read", "update", "delete", "list", "sudo"]'
TOKEN = "$token:31"
ROLE = "auth/limited/role/app"
SECRET = "secret/data/limited/db"
TTLS = ("", "1h", "2h", "3h", "4h", "5h")
# The rules of a token's two policies. Each has a path below `secret/`, and its limits.
MERGED = (
    (("*", 'min_wrapping_ttl = "2h"'), ("other", "")),
    (("*", "max_wrapping_ttl = 10800"), ("other", "")),
    (("*", 'min_wrapping_ttl = "2h" max_wrapping_ttl = "14400"'), ("*", "")),
    (("*", 'min_wrapping_ttl = 0 max_wrapping_ttl = ""'), ("other", "")),
    (("*", 'min_wrapping_ttl = "3h"'), ("*", 'min_wrapping_ttl = "2h"')),
    (("*", 'max_wrapping_ttl = "2h"'), ("*", 'max_wrapping_ttl = "4h"')),
    (("*", 'min_wrapping_ttl = "3h"'), ("*", 'max_wrapping_ttl = "2h"')),
    (("*", 'min_wrapping_ttl = "2h"'), ("data/*", "")),
    (("*", ""), ("+/limited/*", 'min_wrapping_ttl = "2h"')),
    (("*", 'min_wrapping_ttl = "2h" required_parameters = ["version"]'), ("other", "")),
)
INVALID = ('min_wrapping_ttl = "2h" max_wrapping_ttl = "1h"', 'min_wrapping_ttl = "soon"', "max_wrapping_ttl = [1]")
# One request of each kind.
REQUESTS: tuple[tuple[str, str, Object | None], ...] = (
    ("POST", SECRET, {"data": {"key": "other"}}),
    ("LIST", "secret/metadata/limited", None),
    ("DELETE", SECRET, None),
    # The version is deleted, so the response is a failure with data.
    ("GET", SECRET, None),
    ("GET", "secret/data/limited/absent", None),
    ("POST", f"{ROLE}/secret-id", {}),
    ("LIST", "auth/limited/role", None),
    ("GET", "auth/token/lookup-self", None),
    ("LIST", "auth/token/accessors", None),
    ("GET", "sys/policy/limits0", None),
    ("POST", "sys/tools/random", {}),
)


def results(pair: tuple[Client, Client]) -> Iterator[tuple[Exchange, Mismatches]]:
    for step in _steps():
        exchange = Exchange(step, *(client.call(step) for client in pair))
        yield exchange, mismatches(exchange)


def _steps() -> Iterator[Step]:
    yield Step("POST", SECRET, {"data": {"key": "value"}})
    yield Step("POST", "sys/auth/limited", {"type": "approle"})
    yield Step("POST", ROLE, {"bind_secret_id": True})
    yield from (_policy(0, ["secret/*"], limits) for limits in INVALID)
    yield from (_policy(number, ["other"], "") for number in (0, 1))
    yield Step("POST", "auth/token/create", {"policies": ["limits0", "limits1"], "ttl": "8h"}, number=31)
    for rules in MERGED:
        yield from (_policy(number, [f"secret/{path}"], limits) for number, (path, limits) in enumerate(rules))
        yield from (Step("GET", SECRET, caller=TOKEN, wrap_ttl=ttl, number=32) for ttl in TTLS)
        yield Step("GET", SECRET, query="version=1", caller=TOKEN, wrap_ttl="2h", number=32)
        yield Step("POST", "sys/capabilities-self", {"paths": [SECRET]}, caller=TOKEN)
    yield _policy(0, ["*", "auth/token/lookup-self"], 'min_wrapping_ttl = "2h"')
    for method, path, body in REQUESTS:
        yield from (Step(method, path, body, caller=TOKEN, wrap_ttl=ttl, number=32) for ttl in ("", "1h", "2h"))
    yield Step("POST", "auth/token/revoke", {"token": TOKEN})
    yield Step("DELETE", "sys/auth/limited")
    yield Step("DELETE", SECRET.replace("/data/", "/metadata/"))
    yield from (Step("DELETE", f"sys/policies/acl/limits{number}") for number in (0, 1))


def _policy(number: int, paths: list[str], limits: str) -> Step:
    text = "".join(f'path "{path}" {{\n{CAPABILITIES}\n{limits}\n}}\n' for path in paths)
    return Step("PUT", f"sys/policies/acl/limits{number}", {"policy": text})
