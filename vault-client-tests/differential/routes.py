"""Compares the routes in the vault's source with those that have a generator."""

import re
from collections.abc import Iterator
from pathlib import Path

from .generators import AREAS, HASHICORP_AREAS

CRATES = Path(__file__).resolve().parents[2] / "crates"
TABLE = "compat/src/route.rs"
AUTH_METHODS = "auth-methods/src"
METHODS = {"Read": "GET", "List": "LIST", "Write": "POST", "Patch": "PATCH", "Delete": "DELETE"}
VERB = rf"\(\s*(?:Verb::)?({'|'.join(METHODS)}),\s*"
# `row(Read, "/v1/sys/mounts/{}", …)` in route.rs.
TABLE_ROW = re.compile(VERB + r'"/v1/(\w[^"]*)"')
# `Route::new(Read, "role/{}", …)` or `Route::LOGIN` in the module of an auth method.
AUTH_ROUTE = re.compile(r"Route::\w+" + VERB + r'"([^"]*)"')
LOGINS = {
    "Route::LOGIN": ("Write", "login"),
    "Route::PASSWORD_LOGIN": ("Write", "login/{}"),
    "Route::BEGIN_SIGN_ON": ("Write", "oidc/auth_url"),
    "Route::FINISH_SIGN_ON": ("Read", "oidc/callback"),
}
# Every line that starts a table row, and every route of an auth method, whatever its form.
ANY_ROW = re.compile(r"^\s*\w+\((.*), O::\w+\),$", re.MULTILINE)
ANY_AUTH_ROUTE = re.compile(r"\bRoute(?:::\w+(?:\([^)]*)?| \{)")
# `Route::new(Verb::Read, "keys/{}", …)` in an engine's routes.rs.
ENGINE_ROUTE = re.compile(r"(?:const (\w+): Route =\s*)?\b[\w:]+" + VERB + r'"([^"]*)"')
# `SIGN.at("sign/{}/{}")`, another path of a route that a constant holds.
ENGINE_ALIAS = re.compile(r'(\w+)\s*\.at\("([^"]*)"\)')
ENGINES = ("identity/oidc", "ssh", "totp", "transit", "database", "aws")
ENGINE_FILES = {
    "aws": ("aws-engine/src/routes.rs",),
    "database": ("database-schema/src/lib.rs",),
    "identity/oidc": ("identity-tokens/src/routes.rs",),
    "pki": ("pki/src/routes/*.rs", "pki/src/acme/routes.rs"),
}

EXEMPT = {
    # Plain text, which programs/test_ssh.py reads.
    *("GET ssh/public_key", "GET ssh/issuer/{}/public_key"),
    # OpenBao maps groups through its identity store instead.
    "LIST auth/jwt/group",
    *(f"{method} auth/jwt/group/{{}}" for method in ("GET", "POST", "DELETE")),
    # These need an external issuer. The examples in ../logins run them against both servers.
    "POST auth/jwt/oidc/auth_url",
    "GET auth/jwt/oidc/callback",
    # Only the vault looks up a user without a login.
    "GET auth/ldap/check/{}",
    # Only the vault adopts credentials from another server.
    *(f"{verb} auth/{method}/transition" for verb in ("GET", "POST", "DELETE") for method in ("approle", "userpass")),
    # Only the vault keeps disabled mounts.
    "LIST sys/deleted-mounts",
    *(f"{method} sys/deleted-mounts/{{}}" for method in ("POST", "DELETE")),
    # Each server has its own RSA wrapping key. ../engines/test_transit.py imports into both.
    "GET transit/wrapping_key",
    *(f"POST transit/keys/{{}}/{action}" for action in ("import", "import_version")),
    # OpenBao's responses include the leases of tokens.
    "LIST sys/leases/lookup",
    "GET sys/leases/count",
    # OpenBao has dropped these older spellings of the routes below `sys/leases`.
    *(f"POST sys/{action}{rest}" for action in ("renew", "revoke") for rest in ("", "/{}")),
    *(f"POST sys/revoke-{mode}/{{}}" for mode in ("prefix", "force")),
    # OpenBao lacks these.
    *(f"{method} auth/approle/role/{{}}/bind-secret-id" for method in ("GET", "POST", "DELETE")),
    "POST database/reload/{}",
    "POST database/config/{}/check",
    "POST database/roles/{}/check",
    "POST totp/keys/{}/rollback",
    "POST identity/mfa/method/totp/self-enroll",
    "GET identity/mfa/self",
    "GET sys/internal/ui/groups",
    "GET sys/config/ca-listener",
    "GET sys/resolved/{}",
    "LIST sys/resolved/{}",
    "POST identity/mfa/self/replace",
    *("LIST ssh/certs", "GET ssh/cert/{}", "POST ssh/revoke", "GET ssh/krl"),
    *("GET ssh/trusted_keys", "POST ssh/issuer/{}/reinstate"),
    "GET sys/leases/status",
    "POST sys/leases/resume",
    # OpenBao takes audit devices only from its configuration. ../programs runs `audit enable` and `disable`.
    *(f"{method} sys/audit/{{}}" for method in ("POST", "DELETE")),
    # OpenBao's development server has no Raft storage. ../programs runs `raft list-peers`.
    "GET sys/storage/raft/configuration",
    "GET sys/storage/raft/autopilot/state",
    # These need Raft storage too. The end-to-end tests cover them in backup/snapshot.rs and
    # cluster/vault_operator.rs.
    *("GET sys/storage/raft/snapshot", "POST sys/storage/raft/snapshot", "POST sys/storage/raft/snapshot-force"),
    "POST sys/step-down",
    # Each server has its own nodes and key. ../core/test_sys_tools.py reads them from both.
    *("GET sys/ha-status", "GET sys/key-status"),
    # The vault only refuses these.
    *("POST aws/static-roles/{}", "GET aws/static-roles/{}", "GET aws/static-creds/{}"),
    # Each server has its own metrics.
    "GET sys/metrics",
}


def generated() -> set[str]:
    return {generator.route for area in (*AREAS, *HASHICORP_AREAS) for generator in area.generators}


def served() -> set[str]:
    """Includes the routes of PKI, which has no generators."""
    return {*_served(CRATES), *_engine_routes((*ENGINES, "pki"))}


def problems(source: Path = CRATES) -> list[str]:
    """Checks both directions, so the test also fails if the source changes into a form that isn't recognized."""
    served, covered = {*_served(source), *_engine_routes(ENGINES)}, generated() | EXEMPT
    return [
        *(f"{route} has no generator in differential/generators" for route in sorted(served - covered)),
        *(f"{route} was not found in {source}" for route in sorted(covered - served)),
        *(f"{code} is not a form of route that differential/routes.py can read" for code in _unreadable(source)),
    ]


def _unreadable(source: Path) -> Iterator[str]:
    for row in ANY_ROW.findall(_code(source / TABLE)):
        if not re.fullmatch(VERB + r'"/v1/[^"]*"', f"({row}"):
            yield row
    yield from (code for _, code in _auth_routes(source) if code not in LOGINS and not AUTH_ROUTE.match(code))


def _served(source: Path) -> Iterator[str]:
    for verb, pattern in TABLE_ROW.findall(_code(source / TABLE)):
        yield f"{METHODS[verb]} {pattern.replace('{*}', '{}')}"
    for method, code in _auth_routes(source):
        for verb, pattern in [LOGINS[code]] if code in LOGINS else AUTH_ROUTE.findall(code):
            yield f"{METHODS[verb]} auth/{method}/{pattern.replace('{*}', '{}')}"


def _auth_routes(source: Path) -> Iterator[tuple[str, str]]:
    for module in (source / AUTH_METHODS).rglob("*.rs"):
        method = module.relative_to(source / AUTH_METHODS).parts[0].removesuffix(".rs")
        yield from ((method, code) for code in ANY_AUTH_ROUTE.findall(_code(module)))


def _engine_routes(engines: tuple[str, ...]) -> Iterator[str]:
    for engine in engines:
        patterns = ENGINE_FILES.get(engine, (f"{engine}/src/routes.rs",))
        code = "".join(_code(file) for pattern in patterns for file in CRATES.glob(pattern)).replace("{*}", "{}")
        # The ACME protocol has no path in its declarations. Its statuses follow RFC 8555.
        routes = [route for route in ENGINE_ROUTE.findall(code) if route[2]]
        yield from (f"{METHODS[verb]} {engine}/{pattern}" for _, verb, pattern in routes)
        verbs = {name: METHODS[verb] for name, verb, _ in routes}
        yield from (f"{verbs[name]} {engine}/{pattern}" for name, pattern in ENGINE_ALIAS.findall(code))
        if len(routes) != code.count(".titled(") - code.count(".titled(title,"):
            yield f"an unreadable route of {engine}"


def _code(file: Path) -> str:
    return file.read_text().partition("#[cfg(test)]")[0]
