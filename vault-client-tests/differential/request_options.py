"""Sends the query parameters and headers that change what a request means, and compares what each server did."""

from collections.abc import Iterator
from dataclasses import replace

from .client import Client
from .compare import Mismatches, mismatches
from .step import Exchange, Response, Step

SECRET = "secret/data/options/kept"
VALUE = {"data": {"a": "b"}}
MOUNTS = {"sys/auth/options": "approle", "sys/mounts/options": "pki"}
HELP_PATHS = (
    *("secret", SECRET, "secret/options", "cubbyhole/a", "sys", "sys/health", "sys/audit", "sys/missing", "missing/a"),
    *("identity/entity", "auth/token/create", "auth/missing/login", "auth/options", "auth/options/login"),
    *("auth/options/role/a", "auth/options/missing", "options", "options/ca", "options/roles/a", "options/missing"),
)
# These select a feature that neither reference uses here, so they must change nothing.
HARMLESS_HEADERS = {
    "X-Vault-Policy-Override": "true",
    "X-Vault-MFA": "method:123456",
    "X-Vault-Inconsistent": "fail",
    "X-Vault-No-Request-Forwarding": "true",
    "X-Vault-Wrap-Format": "jwt",
    "X-Vault-Recover-Snapshot-Id": "1",
    "X-Vault-Namespace": "root",
}
# What only one of the references knows. The other one ignores it.
ONLY = {
    "openbao": (
        *(Step("GET", SECRET, query=query) for query in ("scan=yes", "scan=true")),
        Step("GET", "options/config/urls", query="scan=true"),
        Step("GET", SECRET, query="help=1", headers={"X-Vault-Namespace": "team"}),
    ),
    "hashicorp": (
        *(Step("LIST", "secret/metadata/options", query=f"exclude_deleted={flag}") for flag in ("true", "false", "x")),
        Step("GET", SECRET, query="read_snapshot_id=1"),
        Step("POST", SECRET, VALUE, query="recover_snapshot_id=1"),
        Step("POST", SECRET, VALUE, headers={"X-Vault-Recover-Snapshot-Id": "1"}),
    ),
}


def results(pair: tuple[Client, Client], reference: str) -> Iterator[tuple[Exchange, Mismatches]]:
    for step in _steps(reference):
        exchange = Exchange(step, *(_with_help_as_data(client.call(step)) for client in pair))
        found = mismatches(exchange)
        # The sweep accepts any status for a route that the reference lacks, but here the refusal is the point.
        if exchange.openbao.status == 405 or exchange.openbao.ok != exchange.vault.ok:
            found = {f"{name} of the option": values for name, values in found.items()}
        yield exchange, found


def _steps(reference: str) -> Iterator[Step]:
    yield from (Step("POST", path, {"type": kind}) for path, kind in MOUNTS.items())
    yield from (Step("POST", f"secret/data/options/{name}", VALUE) for name in ("kept", "deleted"))
    yield Step("DELETE", "secret/data/options/deleted")
    for number, uses in ((31, 0), (32, 1)):
        yield Step("POST", "auth/token/create", {"policies": ["default"], "ttl": "1h", "num_uses": uses}, number=number)
    for caller in ("$token:31", "", "hvs.unknown"):
        yield from (Step("GET", path, query="help=1", caller=caller) for path in HELP_PATHS)
    # Only the help of a path that needs a token spends a use.
    yield from (Step("GET", path, query="help=1", caller="$token:32") for path in ("options/ca", SECRET, SECRET))
    for method in ("HELP", "LIST", "POST", "PATCH", "DELETE"):
        yield Step(method, SECRET, VALUE, query="" if method == "HELP" else "help=1", wrap_ttl="1h")
    read = Step("GET", SECRET)
    yield from (replace(read, query=query) for query in ("help=false", "help=", "list=yes", "list=false", "scan=false"))
    yield from (replace(read, headers={name: value}) for name, value in HARMLESS_HEADERS.items())
    yield from ONLY[reference]
    yield read
    yield from (Step("DELETE", f"secret/metadata/options/{name}") for name in ("kept", "deleted"))
    yield from (Step("DELETE", path) for path in MOUNTS)


def _with_help_as_data(response: Response) -> Response:
    """Each server has its own words, so a help text is compared by its fields and its first line."""
    if "help" not in response.body:
        return response
    # A path that the reference describes with a catch-all route gets the help of its mount here.
    first_line = "## DESCRIPTION" if "Matching Route: ^.*$" in response.body["help"] else response.body["help"]
    data = {"fields": sorted(response.body), "help": first_line.splitlines()[0]}
    return replace(response, body={"data": data, "lease_duration": 0})
