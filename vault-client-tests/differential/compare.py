"""Reduces a response to the properties that both servers must agree on."""

import re
from typing import Any

from . import phrases
from .step import HOUR_SECS, Exchange, Object, Response, Step

# These describe the server itself, or settings that are tested through their logins.
STATUS_ONLY = re.compile(
    r"sys/(health|seal-status|unseal|leader|mounts|internal/ui/mounts|audit)"
    r"|auth/token/accessors|auth/(jwt|kubernetes|cert)/(?!login$).*"
)
WITHOUT_ENVELOPE = re.compile(r"identity/oidc/(introspect|\.well-known/openid-configuration)")
# Identifiers and descriptions that each server chooses itself, and OpenBao's fields for features that the vault lacks.
IGNORED = frozenset(
    {
        *("accessor", "uuid", "description", "entity_id", "deprecation_status", "error"),
        *("running_plugin_version", "current_metadata_version", "modified", "last_renewal", "last_renewal_time"),
        *("modify_index", "backup_info", "restore_info"),
    }
)
# These count down while the test runs.
REMAINING_SECS = frozenset({"ttl", "lease_duration"})
# Lists whose order has no meaning.
UNORDERED = re.compile(r".*(policies|policies_glob|cidrs|cidr_list|_ids)")
LEASE_FIELDS = ("lease_id", "lease_duration", "renewable")
ZERO_TIME = "0001-01-01T00:00:00Z"

Mismatches = dict[str, tuple[Any, Any]]


def mismatches(exchange: Exchange) -> Mismatches:
    """Returns OpenBao's and the vault's value of each property that differs."""
    openbao, vault = (_properties(exchange.step, response) for response in (exchange.openbao, exchange.vault))
    if openbao["status"] != vault["status"]:
        return {"status": exchange.statuses}
    if openbao == vault:
        if missing := phrases.mismatches(exchange):
            return missing
        # A warning turns 204 into 200, and other warnings aren't compared.
        has_warning = exchange.openbao.warns("") or exchange.vault.warns("")
        return {} if has_warning or exchange.openbao.status == exchange.vault.status else {"status": exchange.statuses}
    pairs = {name: (openbao.get(name), vault.get(name)) for name in sorted(openbao | vault)}
    return {name: pair for name, pair in pairs.items() if pair[0] != pair[1]}


def _properties(step: Step, response: Response) -> Object:
    properties: Object = {"status": 200 if response.ok else response.status}
    if not STATUS_ONLY.fullmatch(step.path):
        for section in ("data", "auth", "wrap_info"):
            _flatten(section, response.section(section), properties)
    if step.method == "GET" and step.path.startswith(("KV_V1/", "cubbyhole/")) and response.ok:
        properties |= {"data": response.body["data"], "lease_duration": response.body["lease_duration"]}
    if response.ok and WITHOUT_ENVELOPE.fullmatch(step.path):
        properties |= {name: value for name, value in response.body.items() if name not in IGNORED}
    if response.body.get("lease_id"):
        _flatten("lease", {name: response.body[name] for name in LEASE_FIELDS}, properties)
    if step.path.startswith("sys/polic"):
        # OpenBao's counter for check-and-set of policies.
        properties.pop("data.version", None)
    if "data.keys" in properties and (step.method == "SCAN" or not step.path.startswith("secret/")):
        properties["data.keys"] = sorted(properties["data.keys"])
    return properties


def _flatten(prefix: str, fields: Object, into: Object) -> None:
    """Omits empty values, which clients treat as absent ones, except within a secret."""
    for name, value in fields.items():
        if name in ("data", "subkeys") and value is not None:
            into[f"{prefix}.{name}"] = value
        elif not value or name in IGNORED:
            continue
        elif name == "aliases":
            _flatten(f"{prefix}.{name}", {alias["id"]: alias for alias in value}, into)
        elif name == "batch_results":
            batch = {str(index): item | {"failed": bool(item.get("error"))} for index, item in enumerate(value)}
            _flatten(f"{prefix}.{name}", batch, into)
        elif isinstance(value, dict):
            _flatten(f"{prefix}.{name}", value, into)
        else:
            into[f"{prefix}.{name}"] = _normalize(name, value)


def _normalize(name: str, value: Any) -> Any:
    if name.endswith("_time") or name in ("wrapped_accessor", "last_vault_rotation", "generated", "barcode"):
        return value != ZERO_TIME
    if name == "backup" or (name.isdigit() and isinstance(value, int)):
        # A backup includes its time, and a number is the creation time of a key version.
        return True
    if isinstance(value, int):
        return _without_elapsed_time(name, value)
    if name == "token_policies":
        # OpenBao normalizes a role's policy names at login, the vault when it stores them.
        return sorted({item.lower() for item in value})
    if isinstance(value, list) and UNORDERED.fullmatch(name):
        return sorted({item.removesuffix("/32") for item in value})
    return value


def _without_elapsed_time(name: str, value: int) -> int:
    if name in REMAINING_SECS:
        return round(value / HOUR_SECS) * HOUR_SECS
    # OpenBao's `creation_ttl` can be a second short if it is capped at a maximum.
    return value + 1 if name == "creation_ttl" and (value + 1) % HOUR_SECS == 0 else value
