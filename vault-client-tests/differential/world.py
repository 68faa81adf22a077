"""What exists during a sequence, learned from the responses. It guides generation and narrows the exceptions."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network

from .random_values import items
from .step import ROOT, Exchange, Object, Response, Step

TOKEN_CAP = "its token cannot last longer"
# Ends the path of one field of a user or role, whose change can affect running tokens.
RIGHTS_FIELD = re.compile(r"/(policies|password|bound-cidr-list|[a-z-]+-bound-cidrs)$")
RESULTS = ("ciphertext", "signature", "hmac", "backup")
# The fields of a Transit request that are needed to use its result.
PARAMETERS = (
    *("input", "context", "associated_data", "prehashed"),
    *("hash_algorithm", "signature_algorithm", "marshaling_algorithm", "salt_length"),
)


@dataclass
class World:
    # Credentials that are probably still valid, by symbol.
    tokens: list[str] = field(default_factory=list)
    wrappings: list[str] = field(default_factory=list)
    # Tokens and wrapping tokens that were revoked or used up.
    stale: list[str] = field(default_factory=list)
    # The `auth` section with which each token was issued.
    issued: dict[str, Object] = field(default_factory=dict)
    # The step that issued each token.
    origins: dict[str, Step] = field(default_factory=dict)
    # Tokens whose role or user was deleted after the login.
    sourceless: set[str] = field(default_factory=set)
    # Callers of requests that got 403.
    refused: set[str] = field(default_factory=set)
    # The number of the last step that wrote to each role or user.
    written: dict[str, int] = field(default_factory=dict)
    # The number of the last step that wrote or deleted an LDAP mapping.
    directory_changed: int = 0
    # The last operation, and OpenBao's error for it. Probes don't count.
    last_step: Step | None = None
    last_error: str = ""
    # The last lookup of each token. From the vault, because OpenBao omits limits that come from a token role.
    lookups: dict[str, Object] = field(default_factory=dict)
    # What the root token last read at each path below `auth/`.
    settings: dict[str, Object] = field(default_factory=dict)
    # By the path of their AppRole role.
    role_ids: dict[str, str] = field(default_factory=dict)
    secret_ids: dict[str, list[str]] = field(default_factory=dict)
    # The IDs of all entities, groups and aliases that were created, by resource, and the accessors of auth mounts.
    identities: dict[str, list[str]] = field(default_factory=dict)
    # Transit's results with their parameters, and the name of their key.
    results: list[tuple[str, Object]] = field(default_factory=list)
    # The token that took each lease.
    leases: dict[str, str] = field(default_factory=dict)
    # Leases that the vault shortened to the lifetime of their token.
    capped_leases: set[str] = field(default_factory=set)
    # `max_versions` by the path that it was written to.
    version_limits: dict[str, int] = field(default_factory=dict)
    # The newest version of each KV secret, or 0 if a limit applied when it was written.
    current_versions: dict[str, int] = field(default_factory=dict)
    # Tokens whose entity may have been deleted.
    entityless: set[str] = field(default_factory=set)
    group_deleted: bool = False
    # The group that last received each alias.
    alias_groups: dict[str, str] = field(default_factory=dict)
    alias_write_refused: bool = False
    # Whether a policy has granted `sudo`, without which no policy can make an admin.
    sudo_granted: bool = False

    def observe(self, exchange: Exchange) -> None:
        step, response = exchange.step, exchange.openbao
        if response.ok:
            self._add(step, response)
            self._note_for_rules(step, response.section("data"))
        self.alias_write_refused |= response.status == 400 and step.path.startswith("identity/entity-alias")
        self.sudo_granted |= response.ok and "sudo" in str(step.field("policy"))
        if exchange.vault.warns(TOKEN_CAP):
            self.capped_leases.add(exchange.vault.body.get("lease_id", ""))
        if response.status == 403:
            self.refused.add(step.caller)
        if step.path == "auth/token/lookup" and exchange.vault.ok:
            self.lookups[subject(step)] = exchange.vault.section("data")
        if step.path == "auth/token/lookup" and step.caller == ROOT and not response.ok:
            self.retire(subject(step))
        if step.route:
            self.last_step, self.last_error = step, response.error
        if step.path in ("sys/wrapping/unwrap", "sys/wrapping/rewrap") and response.ok:
            self.retire(subject(step))

    def batch_logins_revoked_by(self, step: Step | None) -> list[str]:
        """Returns the batch tokens that were issued below the prefix that a step revokes."""
        _, is_revocation, prefix = (step.path if step else "").partition("sys/leases/revoke-prefix/")
        below = (token for token in self.tokens if is_revocation and self.origins[token].path.startswith(prefix))
        return [token for token in below if self.issued[token]["token_type"] == "batch"]

    def source(self, token: str) -> str:
        """Returns the path of the role or user that a token was issued for, or an empty string."""
        path = self.origins[token].path if token in self.origins else ""
        if path == "auth/approle/login":
            return f"auth/approle/role/{self.issued[token]['metadata']['role_name']}"
        if path in ("auth/jwt/login", "auth/kubernetes/login"):
            return path.replace("login", f"role/{self.issued[token]['metadata']['role']}")
        if path.startswith("auth/ldap/login/"):
            return "auth/ldap/config"
        if path == "auth/aws/login":
            login = self.origins[token]
            return f"auth/aws/role/{login.field('role') or login.field('iam_request_headers').split(':')[1]}"
        if path == "auth/cert/login":
            return f"auth/cert/certs/{self.issued[token]['metadata']['cert_name']}"
        source = path.replace("/create/", "/roles/").replace("/login/", "/users/")
        return "" if source == path else source

    def source_changed(self, token: str) -> bool:
        return token in self.origins and self.written.get(self.source(token), 0) > self.origins[token].number

    def login_changed(self, token: str) -> bool:
        """Whether the token descends from a login whose role, user or mappings were written afterwards."""
        while token in self.origins and not self.issued[token]["orphan"]:
            token = self.origins[token].caller
        if token not in self.origins or self.origins[token].path.startswith("auth/token/"):
            return False
        is_directory = self.source(token) == "auth/ldap/config"
        return self.source_changed(token) or (is_directory and self.directory_changed > self.origins[token].number)

    def ancestor_excludes(self, token: str, address: str) -> bool:
        while token in self.origins and not self.issued[token]["orphan"]:
            token = self.origins[token].caller
            if not covers(self.lookups.get(token, {}).get("bound_cidrs"), address):
                return True
        return False

    def with_descendants(self, tokens: set[str]) -> list[str]:
        """Returns these tokens and all that were created from them, orphans included, in the order of creation."""
        family = set(tokens)
        for token, origin in self.origins.items():
            # The creator of an unwrapped token is unknown.
            if origin.caller in family or (family and origin.path == "sys/wrapping/unwrap"):
                family.add(token)
        return [token for token in self.tokens if token in family]

    def _note_for_rules(self, step: Step, data: Object) -> None:
        if step.field("max_versions") is not None:
            self.version_limits[step.path] = step.field("max_versions")
        if step.path.startswith("identity/entity/") and (step.method == "DELETE" or step.field("entity_ids")):
            self.entityless |= {token for token, auth in self.issued.items() if auth.get("entity_id")}
        self.group_deleted |= step.method == "DELETE" and step.path.startswith("identity/group/")
        if step.path.startswith("identity/group-alias") and step.field("canonical_id"):
            self.alias_groups[alias_of(step)] = step.field("canonical_id")
        if step.path.startswith("secret/data/") and "version" in data:
            name = step.path.removeprefix("secret/data/")
            has_limit = any(self.version_limits.get(path) for path in ("secret/config", f"secret/metadata/{name}"))
            self.current_versions[name] = 0 if has_limit else data["version"]

    def _add(self, step: Step, response: Response) -> None:
        auth, data = response.section("auth"), response.section("data")
        if (token := auth.get("client_token")) and token not in self.issued:
            self.issued[token] = auth
            self.origins[token] = step
            self.tokens.append(token)
        if step.method == "DELETE" and not step.path.startswith("auth/token/"):
            self.sourceless |= {token for token in self.tokens if self.source(token) == step.path}
        if step.method == "GET" and step.caller == ROOT and step.path.startswith("auth/"):
            self.settings[step.path] = data
        if wrapping := response.section("wrap_info").get("token"):
            self.wrappings.append(wrapping)
        if step.method in ("POST", "DELETE") and step.path.startswith(("auth/ldap/users/", "auth/ldap/groups/")):
            self.directory_changed = step.number
        if step.method == "POST":
            self.written[RIGHTS_FIELD.sub("", step.path)] = step.number
        if step.path.startswith("identity/") and data.get("id") == f"$id:{step.number}":
            self.identities.setdefault(step.path.split("/")[1], []).append(data["id"])
        if step.path.startswith("sys/auth/") and "accessor" in data:
            self.identities.setdefault("mount", []).append(data["accessor"])
        # The plaintext of a data key differs between the servers.
        if step.path.startswith("transit/") and not step.path.startswith("transit/datakey/"):
            self.results += results(step, data)
        if lease := response.body.get("lease_id"):
            self.leases.setdefault(lease, step.caller)
        role = step.path.rpartition("/")[0]
        if "role_id" in data:
            self.role_ids[role] = data["role_id"]
        if "secret_id" in data:
            self.secret_ids.setdefault(role, []).append(data["secret_id"])

    def retire(self, symbol: str) -> None:
        for valid in (self.tokens, self.wrappings):
            if symbol in valid:
                valid.remove(symbol)
                self.stale.append(symbol)


def results(step: Step, data: Object) -> Iterator[tuple[str, Object]]:
    """Yields the key's name with each result of a Transit request, in the form in which another request uses it."""
    _, operation, *rest = step.path.split("/")
    key, *algorithm = rest[operation == "datakey" :] or [""]
    body = step.body or {}
    for request, result in zip(items(body), items(data), strict=False):
        given = body | request | ({"hash_algorithm": algorithm[0]} if algorithm else {})
        parameters = {name: given[name] for name in PARAMETERS if name in given}
        yield from ((key, parameters | {kind: result[kind]}) for kind in RESULTS if result.get(kind))


def alias_of(step: Step) -> str:
    """Returns the mount and name of the alias that a step writes. Names ignore case."""
    return f"{step.field('mount_accessor')}/{step.field('name')}".lower()


def covers(cidrs: list[str] | None, address: str) -> bool:
    return not cidrs or any(ip_address(address) in ip_network(cidr) for cidr in cidrs)


def subject(step: Step) -> str:
    """Returns the token that a step acts on: the one that its body names, or else the caller's."""
    return str(step.field("token") or step.field("accessor") or step.caller).replace("_accessor:", ":")
