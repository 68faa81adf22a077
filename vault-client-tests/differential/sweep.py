"""Calls every route on empty mounts and for missing resources, and compares exact statuses and unset values."""

import re
from collections import defaultdict
from collections.abc import Iterator

from . import auth_moves, cross_signing, phrase_cases, phrases, renewals, request_options, routes, wrapping_limits
from .client import Client
from .compare import IGNORED, Mismatches
from .deliberate_statuses import is_deliberate
from .session import Difference
from .step import Exchange, Step
from .sweep_requests import CONTENT_PATHS, CONTENTS, PRESENT, SKIPPED, request

BUILT_IN_MOUNTS = ("auth/token", "cubbyhole", "identity", "secret", "sys")
NOT_IN_OPENBAO = ("auth/aws", "auth/ldap", "aws")
READS = ("GET", "LIST", "SCAN")
# Their contents describe the server or its root token.
SERVER_STATE = re.compile(r"sys/(?!quotas/).*|auth/token/(accessors|lookup-self)")

# The reference's client and the vault's.
Clients = tuple[Client, Client]


class SetupError(Exception):
    """A server refused to prepare a mount."""


def sweep(pair: Clients, reference: str) -> tuple[int, list[Difference]]:
    """Returns the number of requests, and the differences that aren't deliberate. The servers must be new."""
    results = [*_results(pair, reference), *auth_moves.results(pair), *renewals.results(pair)]
    results += [*phrase_cases.results(pair), *request_options.results(pair, reference)]
    results += [*wrapping_limits.results(pair), *cross_signing.results(pair, reference)]
    differences = []
    for exchange, found in results:
        if unexplained := {name: each for name, each in found.items() if not is_deliberate(reference, exchange, name)}:
            differences.append(Difference(exchange.step, exchange, unexplained))
    return len(results), differences


def mismatches(exchange: Exchange, *, is_unset: bool) -> Mismatches:
    """An unset configuration must have each of the reference's fields. `null`, `[]` and no field all differ."""
    if exchange.openbao.status != exchange.vault.status:
        return {"status": exchange.statuses}
    if missing := phrases.mismatches(exchange):
        return missing
    if not is_unset or exchange.step.method not in READS or SERVER_STATE.fullmatch(exchange.step.path):
        return {}
    expected, actual = exchange.openbao.section("data"), exchange.vault.section("data")
    pairs = {name: (value, actual.get(name, "(absent)")) for name, value in expected.items() if name not in IGNORED}
    return {name: pair for name, pair in pairs.items() if pair[0] != pair[1]}


def _results(pair: Clients, reference: str) -> Iterator[tuple[Exchange, Mismatches]]:
    for mount, served in _routes_by_mount().items():
        if reference == "openbao" and mount in NOT_IN_OPENBAO:
            continue
        # Each request has its own name, because a built-in mount keeps what earlier ones created.
        steps = [request(route, f"missing{number}") for number, route in enumerate(served)]
        yield from ((each, mismatches(each, is_unset=True)) for each in _run(pair, mount, [], steps))
        if contents := [Step("POST", f"{mount}/{path}", body) for path, body in CONTENTS.get(mount, {}).items()]:
            steps = [request(route, PRESENT) for route in served]
            yield from ((each, mismatches(each, is_unset=False)) for each in _run(pair, mount, contents, steps))


def _routes_by_mount() -> dict[str, list[str]]:
    """Reads come first, so that they see a mount as it was created."""
    mounts = defaultdict(list)
    for route in sorted(routes.served(), key=lambda route: (not route.startswith(READS), route)):
        if not SKIPPED.fullmatch(route):
            segments = route.split()[1].split("/")
            mounts["/".join(segments[: 2 if segments[0] == "auth" else 1])].append(route)
    return mounts


def _run(pair: Clients, mount: str, contents: list[Step], steps: list[Step]) -> Iterator[Exchange]:
    is_fresh = False
    for step in steps:
        if not is_fresh and mount not in BUILT_IN_MOUNTS:
            _recreate(pair, mount, contents)
        exchange = _exchange(pair, step)
        is_change = step.method not in READS and (exchange.openbao.ok or exchange.vault.ok)
        affects_others = step.path.endswith(CONTENT_PATHS) if contents else step.method != "DELETE"
        is_fresh = not (is_change and affects_others)
        yield exchange


def _recreate(pair: Clients, mount: str, contents: list[Step]) -> None:
    path = f"sys/{mount}" if mount.startswith("auth/") else f"sys/mounts/{mount}"
    kind = "kv" if mount == "KV_V1" else mount.removeprefix("auth/")
    for step in (Step("DELETE", path), Step("POST", path, {"type": kind}), *contents):
        exchange = _exchange(pair, step)
        if not (exchange.openbao.ok and exchange.vault.ok):
            raise SetupError(f"{step} returned {exchange.statuses}: {exchange.openbao.error} {exchange.vault.error}")


def _exchange(pair: Clients, step: Step) -> Exchange:
    for client in pair:
        client.send(step)
    return Exchange(step, *(client.receive(step) for client in pair))
