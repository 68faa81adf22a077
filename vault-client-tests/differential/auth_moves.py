"""Moves an auth method. The reference does that in the background, so the random sequences leave it out."""

import time
from collections.abc import Iterator
from dataclasses import replace

from .client import Client
from .compare import Mismatches, mismatches
from .step import Exchange, Response, Step

MOVE_SECS_MAX = 20
METHOD = {"type": "approle", "config": {"default_lease_ttl": "1h", "max_lease_ttl": "3h"}}
LOGIN = {"role_id": "mover", "secret_id": "$secret_id:1"}
QUOTA = "sys/quotas/rate-limit/moved"


def results(pair: tuple[Client, Client]) -> Iterator[tuple[Exchange, Mismatches]]:
    for step in _steps():
        exchange = Exchange(step, *(_call(client, step) for client in pair))
        yield exchange, mismatches(exchange)


def _steps() -> Iterator[Step]:
    yield Step("POST", "sys/auth/first", METHOD)
    yield Step("POST", "sys/auth/taken", METHOD)
    yield Step("POST", "auth/first/role/mover", {"role_id": "mover", "secret_id_num_uses": 3})
    yield Step("POST", "auth/first/role/mover/secret-id", {}, number=1)
    yield Step("POST", "auth/first/login", LOGIN, caller="", number=2)
    yield Step("POST", QUOTA, {"path": "auth/first", "rate": 1000})
    for target in ("auth/taken", "auth/taken/a", "auth/first", "auth/first/a", "auth/token", "auth/", "auth/a ", "a"):
        yield _move("auth/first", target)
    for source in ("auth/missing", "auth/token", "secret"):
        yield _move(source, "auth/free")
    yield Step("POST", "auth/token/renew-self", {}, caller="$token:2")
    # The last login finds the secret ID used up.
    for number, (old, new) in enumerate((("first", "team/ci"), ("team/ci", "first"), ("first", "last")), start=3):
        yield _move(f"/auth/{old}/", f"auth/{new}")
        yield from (Step("GET", "auth/token/lookup-self", caller=f"$token:{each}") for each in range(2, number))
        yield from (Step("GET", path) for path in (QUOTA, f"sys/auth/{old}", f"auth/{new}/role/mover/role-id"))
        yield Step("POST", f"auth/{new}/login", LOGIN, caller="", number=number)
    yield Step("POST", "sys/auth/first", METHOD)
    yield Step("LIST", "auth/first/role")
    yield from (Step("DELETE", path) for path in (QUOTA, "sys/auth/first", "sys/auth/taken", "sys/auth/last"))


def _move(source: str, target: str) -> Step:
    return Step("POST", "sys/remount", {"from": source, "to": target})


def _call(client: Client, step: Step) -> Response:
    """The final status of a move stands for its response."""
    response = client.call(step)
    if step.path != "sys/remount" or not response.ok:
        return response
    status = Step("GET", f"sys/remount/status/{response.section('data')['migration_id']}")
    deadline = time.monotonic() + MOVE_SECS_MAX
    while (info := client.call(status).section("data")["migration_info"])["status"] == "in-progress":
        if time.monotonic() > deadline:
            raise TimeoutError(str(step))
        time.sleep(0.01)
    return replace(response, body={"data": info})
