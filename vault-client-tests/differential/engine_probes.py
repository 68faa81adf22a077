"""Probes after a request to an engine."""

import re
from collections.abc import Iterator

from . import fixed_keys
from .random_values import folder_of
from .step import Exchange, Response, Step
from .world import World, results

REVOCATION = re.compile(r"sys/leases/revoke(?:-prefix|-force)?(?:/(.+))?")
CHECKED_BY = {"ciphertext": "decrypt", "signature": "verify"}


def engine_probes(exchange: Exchange, world: World) -> Iterator[Step]:
    step = exchange.step
    if step.path.startswith("transit/datakey/"):
        # Each server generates its own plaintext, so it gets its own ciphertext back.
        data = exchange.openbao.section("data")
        for key, result in results(step, data) if "plaintext" in data else ():
            yield Step("POST", f"transit/decrypt/{key}", result, number=step.number)
    elif fixed_keys.is_used_by(step) and exchange.openbao.ok and exchange.vault.ok:
        for response in (exchange.openbao, exchange.vault):
            yield from _cross_checks(step, response)
    elif step.path.startswith("transit/encrypt/") and not fixed_keys.is_used_by(step):
        # The request can create its key, even if it fails.
        yield Step("GET", step.path.replace("/encrypt/", "/keys/"), number=step.number)
    if (lease := exchange.openbao.body.get("lease_id")) and lease not in ended_leases(exchange, world):
        yield lookup(lease, step)


def ended_leases(exchange: Exchange, world: World) -> list[str]:
    """Returns the leases that the step revoked, and those whose token has ended."""
    step = exchange.step
    revocation = REVOCATION.fullmatch(step.path) if exchange.openbao.ok else None
    named = (revocation[1] or step.field("lease_id")) if revocation else ""
    return [
        lease
        for lease, token in world.leases.items()
        if token in world.stale or named == lease or f"{folder_of(lease)}/".startswith(f"{named}/")
    ]


def lookup(lease: str, step: Step) -> Step:
    return Step("POST", "sys/leases/lookup", {"lease_id": lease}, number=step.number)


def _cross_checks(step: Step, response: Response) -> Iterator[Step]:
    """Sends the literal results of one server to both."""
    for key, result in results(step, response.raw.get("data") or {}):
        for kind, operation in CHECKED_BY.items():
            if kind in result:
                yield Step("POST", f"transit/{operation}/{key}", result, number=step.number)
        if "backup" in result:
            yield Step("POST", f"transit/restore/{fixed_keys.COPY}", result | {"force": True}, number=step.number)
            for path in ("keys", "export/hmac-key", "export/encryption-key", "export/signing-key"):
                yield Step("GET", f"transit/{path}/{fixed_keys.COPY}", number=step.number)
