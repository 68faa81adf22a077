"""The groups of tests, which a vault has all of or nothing, and every call that each group must make."""

import re
from dataclasses import dataclass
from urllib.parse import parse_qs, urlsplit


@dataclass(frozen=True)
class Group:
    """Where its tests are, and their calls, a line each.

    `{name}` is one segment of a path, `{path}` any number of them, and POST stands for PUT too.
    """

    path: str
    calls: str = ""


GROUPS = {
    "core": Group(
        "core",
        """
        GET secret/data/{path}
        POST secret/data/{path}
        PATCH secret/data/{path}
        DELETE secret/data/{path}
        POST secret/delete/{path}
        POST secret/undelete/{path}
        POST secret/destroy/{path}
        LIST secret/metadata
        LIST secret/metadata/{path}
        GET secret/metadata/{path}
        POST secret/metadata/{path}
        PATCH secret/metadata/{path}
        DELETE secret/metadata/{path}
        GET secret/config
        POST secret/config
        GET sys/internal/ui/mounts/{path}
        GET sys/health
        HEAD sys/health
        GET sys/seal-status
        GET sys/leader
        GET sys/init
        GET sys/mounts
        GET sys/mounts/{name}
        POST sys/mounts/{name}
        DELETE sys/mounts/{name}
        GET sys/mounts/{name}/tune
        POST sys/mounts/{name}/tune
        GET sys/auth
        GET sys/auth/{name}
        POST sys/auth/{name}
        DELETE sys/auth/{name}
        GET sys/auth/{name}/tune
        POST sys/auth/{name}/tune
        POST sys/capabilities-self
        POST sys/capabilities
        POST sys/capabilities-accessor
        GET auth/token/lookup-self
        POST auth/token/lookup
        POST auth/token/lookup-accessor
        POST auth/token/create
        POST auth/token/create-orphan
        POST auth/token/create/{name}
        POST auth/token/renew-self
        POST auth/token/renew
        POST auth/token/renew-accessor
        POST auth/token/revoke-self
        POST auth/token/revoke
        POST auth/token/revoke-accessor
        LIST auth/token/accessors
        LIST auth/token/roles
        GET auth/token/roles/{name}
        POST auth/token/roles/{name}
        DELETE auth/token/roles/{name}
        LIST sys/policies/acl
        GET sys/policies/acl/{name}
        POST sys/policies/acl/{name}
        DELETE sys/policies/acl/{name}
        GET sys/policy
        LIST sys/policy
        GET sys/policy/{name}
        POST sys/policy/{name}
        DELETE sys/policy/{name}
        """,
    ),
    "wrapping": Group(
        "wrapping",
        """
        POST sys/wrapping/wrap
        POST sys/wrapping/lookup
        POST sys/wrapping/rewrap
        POST sys/wrapping/unwrap
        """,
    ),
    "approle": Group(
        "logins/test_approle.py",
        """
        POST auth/approle/login
        LIST auth/approle/role
        GET auth/approle/role/{name}
        POST auth/approle/role/{name}
        DELETE auth/approle/role/{name}
        GET auth/approle/role/{name}/role-id
        POST auth/approle/role/{name}/role-id
        LIST auth/approle/role/{name}/secret-id
        POST auth/approle/role/{name}/secret-id
        POST auth/approle/role/{name}/custom-secret-id
        POST auth/approle/role/{name}/secret-id/lookup
        POST auth/approle/role/{name}/secret-id/destroy
        POST auth/approle/role/{name}/secret-id-accessor/lookup
        POST auth/approle/role/{name}/secret-id-accessor/destroy
        """,
    ),
    "kubernetes": Group(
        "logins/test_kubernetes.py",
        """
        POST auth/kubernetes/login
        GET auth/kubernetes/config
        POST auth/kubernetes/config
        LIST auth/kubernetes/role
        GET auth/kubernetes/role/{name}
        POST auth/kubernetes/role/{name}
        DELETE auth/kubernetes/role/{name}
        """,
    ),
    "jwt": Group(
        "logins/test_jwt.py",
        """
        POST auth/jwt/login
        GET auth/jwt/config
        POST auth/jwt/config
        LIST auth/jwt/role
        GET auth/jwt/role/{name}
        POST auth/jwt/role/{name}
        DELETE auth/jwt/role/{name}
        """,
    ),
    "userpass": Group(
        "logins/test_userpass.py",
        """
        POST auth/userpass/login/{name}
        LIST auth/userpass/users
        GET auth/userpass/users/{name}
        POST auth/userpass/users/{name}
        DELETE auth/userpass/users/{name}
        POST auth/userpass/users/{name}/password
        POST auth/userpass/users/{name}/policies
        """,
    ),
    "cert": Group(
        "logins/test_cert.py",
        """
        POST auth/cert/login
        LIST auth/cert/certs
        GET auth/cert/certs/{name}
        POST auth/cert/certs/{name}
        DELETE auth/cert/certs/{name}
        """,
    ),
    "database": Group("engines/test_database.py"),
    "transit": Group("engines/test_transit.py"),
    "pki": Group("engines/test_pki.py"),
    "acme": Group("engines/test_acme.py"),
    "aws": Group("aws"),
    "programs": Group("programs"),
    "later": Group("later"),
}


def missing(group: Group, made: set[tuple[str, str]]) -> list[str]:
    """The calls of the group that none of those `made` is."""
    known = [line.strip() for line in group.calls.strip().splitlines()]
    seen = {_normal(method, path) for method, path in made}
    return [call for call in known if not any(_expression(call).fullmatch(one) for one in seen)]


def _normal(method: str, path: str) -> str:
    url = urlsplit(path)
    if method == "GET" and parse_qs(url.query).get("list"):
        method = "LIST"
    return f"{'POST' if method == 'PUT' else method} {url.path.rstrip('/')}"


def _expression(call: str) -> re.Pattern[str]:
    return re.compile(re.escape(call).replace(r"\{path\}", ".+").replace(r"\{name\}", "[^/]+"))
