"""Renews a token after each change that gives its role more. The random sequences rarely do that in order."""

from collections.abc import Iterator

from .client import Client
from .compare import Mismatches, mismatches
from .step import Exchange, Step

METHOD = {"type": "approle", "config": {"default_lease_ttl": "1h", "max_lease_ttl": "3h"}}
ROLE = "auth/gaining/role/agent"
POLICIES = {
    "shop": 'path "secret/data/shop" { capabilities = ["read"] }',
    "flags": 'path "secret/data/flags" { capabilities = ["read"] }',
    "no-cards": 'path "secret/data/cards" { capabilities = ["deny"] }',
}


def results(pair: tuple[Client, Client]) -> Iterator[tuple[Exchange, Mismatches]]:
    for step in _steps():
        exchange = Exchange(step, *(client.call(step) for client in pair))
        yield exchange, mismatches(exchange)


def _steps() -> Iterator[Step]:
    yield from (Step("PUT", f"sys/policies/acl/{name}", {"policy": text}) for name, text in POLICIES.items())
    yield Step("POST", "sys/auth/gaining", METHOD)
    yield Step("POST", ROLE, {"role_id": "agent", "token_policies": "shop"})
    yield Step("POST", f"{ROLE}/secret-id", {}, number=11)
    yield Step("POST", "auth/gaining/login", {"role_id": "agent", "secret_id": "$secret_id:11"}, caller="", number=12)
    for policies in ("shop,flags", "shop,flags,no-cards", "shop,missing", "shop"):
        yield Step("POST", ROLE, {"token_policies": policies})
        yield Step("POST", "auth/token/renew-self", {}, caller="$token:12")
        yield Step("GET", "secret/data/flags", caller="$token:12")
    yield Step("DELETE", "sys/auth/gaining")
    yield from (Step("DELETE", f"sys/policies/acl/{name}") for name in POLICIES)
