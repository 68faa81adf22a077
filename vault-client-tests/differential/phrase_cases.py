"""Provokes each phrase that clients look for, so that none goes uncompared."""

import socket
from collections.abc import Iterator

from . import phrases
from .client import Client
from .compare import Mismatches
from .step import LOCALHOST, Exchange, Step

WRONG_KV_PATH = "Invalid path for a versioned K/V secrets engine"
ROLE = "auth/phrases/role/shop"
SECRET_ID = {"secret_id": "a-secret-id-that-a-script-has-chosen"}
LEASE = {"lease_id": "database/creds/missing/1"}
ACCESSOR = {"accessor": "0" * 32}
MOUNTS = {
    "sys/auth/phrases": "approle",
    "sys/auth/phrases-jwt": "jwt",
    "sys/mounts/phrases": "transit",
    "sys/mounts/phrases-kv": "kv",
}
PREPARATION = (
    *(Step("POST", path, {"type": kind}) for path, kind in MOUNTS.items()),
    Step("POST", ROLE, {"bind_secret_id": True}),
    Step("POST", f"{ROLE}/custom-secret-id", SECRET_ID),
    Step("POST", "phrases/keys/shop", {}),
    Step("POST", "secret/data/phrases", {"data": {"a": "b"}}),
    Step("POST", "auth/token/create", {"policies": ["default"], "ttl": "1h", "explicit_max_ttl": "2h"}, number=21),
)
CASES = (
    ("permission denied", Step("GET", "secret/data/phrases", caller="$token:21")),
    ("token not found", Step("POST", "auth/token/renew", {"token": "missing"})),
    ("lease is not renewable", Step("POST", "auth/token/renew-self", {})),
    ("TTL value is capped", Step("POST", "auth/token/renew-self", {"increment": "9h"}, caller="$token:21")),
    ("lease not found", Step("POST", "sys/leases/renew", LEASE)),
    ("invalid lease", Step("POST", "sys/leases/lookup", LEASE)),
    ("invalid accessor", Step("POST", "auth/token/lookup-accessor", ACCESSOR)),
    ("invalid accessor", Step("POST", "auth/token/renew-accessor", ACCESSOR)),
    ("failed to find accessor entry", Step("POST", f"{ROLE}/secret-id-accessor/lookup", {"secret_id_accessor": "1"})),
    ("No secret engine mount at", Step("GET", "sys/mounts/missing")),
    ("No auth engine at", Step("GET", "sys/auth/missing")),
    ("cannot fetch sysview for path", Step("GET", "sys/mounts/missing/tune")),
    *(("path is already in use", Step("POST", path, {"type": kind})) for path, kind in MOUNTS.items()),
    (
        "check-and-set parameter did not match the current version",
        Step("POST", "secret/data/phrases", {"data": {}, "options": {"cas": 0}}),
    ),
    ("wrapping token is not valid or does not exist", Step("POST", "sys/wrapping/unwrap", {"token": "missing"})),
    ("SecretID is already registered", Step("POST", f"{ROLE}/custom-secret-id", SECRET_ID)),
    ("use import-version", Step("POST", "phrases/keys/shop/import", {"ciphertext": "AAAA"})),
    ("encryption key not found", Step("POST", "phrases/decrypt/missing", {"ciphertext": "vault:v1:AAAA"})),
    *((WRONG_KV_PATH, Step(method, "secret/phrases")) for method in ("GET", "LIST", "DELETE")),
    *((WRONG_KV_PATH, Step(method, "secret/phrases", {"a": "b"})) for method in ("POST", "PATCH")),
    (WRONG_KV_PATH, Step("LIST", "secret")),
)
# OpenBao doesn't tell an unknown token from a missing permission. HashiCorp's agent needs that.
ONLY_HASHICORP = ("invalid token", Step("GET", "secret/data/phrases", caller="hvs.unknown"))
WITHOUT_PHRASE = (Step("GET", "phrases-kv/missing"), Step("GET", "phrases/missing"), Step("GET", "secret/data/missing"))


def results(pair: tuple[Client, Client]) -> Iterator[tuple[Exchange, Mismatches]]:
    # A port that is bound but doesn't listen stands for an issuer that is down.
    with socket.socket() as issuer:
        issuer.bind((LOCALHOST, 0))
        url = f"http://{LOCALHOST}:{issuer.getsockname()[1]}"
        issuer_cases = [
            (f"error checking {name} URL", Step("POST", "auth/phrases-jwt/config", {field: url}))
            for name, field in (("jwks", "jwks_url"), ("oidc discovery", "oidc_discovery_url"))
        ]
        yield from _results(pair, [*CASES, *issuer_cases, ONLY_HASHICORP])


def _results(pair: tuple[Client, Client], cases: list[tuple[str, Step]]) -> Iterator[tuple[Exchange, Mismatches]]:
    if uncovered := {*phrases.ERRORS, *phrases.WARNINGS} - {phrase for phrase, _ in cases}:
        raise LookupError(f"no request provokes {sorted(uncovered)}")
    for step in PREPARATION:
        exchange = _exchange(pair, step)
        yield exchange, {} if exchange.openbao.ok and exchange.vault.ok else {"preparation": exchange.statuses}
    for phrase, step in cases:
        exchange = _exchange(pair, step)
        yield exchange, _mismatches(exchange, phrase)
    for step in WITHOUT_PHRASE:
        exchange = _exchange(pair, step)
        found = phrases.found_in(exchange.openbao), phrases.found_in(exchange.vault)
        yield exchange, {"phrases": found} if any(found) else {}
    for path in (*MOUNTS, "secret/metadata/phrases"):
        _exchange(pair, Step("DELETE", path))


def _mismatches(exchange: Exchange, phrase: str) -> Mismatches:
    found = phrases.mismatches(exchange)
    says = [phrase in phrases.found_in(response) for response in (exchange.openbao, exchange.vault)]
    if not says[1] or not (says[0] or phrase == ONLY_HASHICORP[0]):
        found[f"expected phrase {phrase!r}"] = says[0], says[1]
    # A client's mistake is not a server error.
    if exchange.openbao.status != exchange.vault.status and exchange.statuses != (500, 400):
        found["status of the phrase"] = exchange.statuses
    # hvac hides the warnings of a response that has errors.
    if phrase in phrases.WARNINGS and exchange.vault.error and phrase not in exchange.vault.error:
        found["error beside the warning"] = exchange.openbao.error, exchange.vault.error
    return found


def _exchange(pair: tuple[Client, Client], step: Step) -> Exchange:
    return Exchange(step, *(client.call(step) for client in pair))
