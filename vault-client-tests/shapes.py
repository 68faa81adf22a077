"""The bodies of the API that several calls answer with, each with every member that a client may look for.

Members under `may` are OpenBao's or HashiCorp's own: a vault without them contents all known clients.
"""

from pattern import ANY_TEXT, ANYTHING, COUNT, FLAG, TEXT, TIME, Map, Some, each, either

# A version of a secret as a write answers it, and a read in `metadata`.
VERSION = Map(
    {"version": COUNT, "created_time": TIME, "deletion_time": "", "destroyed": False, "custom_metadata": None}
)

# A version as the metadata of its secret lists it.
LISTED_VERSION = Map({"created_time": TIME, "deletion_time": "", "destroyed": False})

METADATA = Map(
    {
        "cas_required": False,
        "created_time": TIME,
        "current_version": COUNT,
        "custom_metadata": None,
        "delete_version_after": "0s",
        "max_versions": 0,
        "oldest_version": COUNT,
        "updated_time": TIME,
        "versions": ANYTHING,
    },
    may={"current_metadata_version": COUNT, "metadata_cas_required": False},
)

CONFIG = Map(
    {"cas_required": False, "delete_version_after": "0s", "max_versions": 0}, may={"metadata_cas_required": False}
)

MOUNT_CONFIG = Map(
    {"default_lease_ttl": COUNT, "max_lease_ttl": COUNT, "force_no_cache": FLAG},
    may={"token_type": TEXT, "listing_visibility": ANY_TEXT, "passthrough_request_headers": each(TEXT)},
)

# A mount, of secrets or of a login method. A typed client that misses one member refuses the whole list.
MOUNT = Map(
    {
        "accessor": TEXT,
        "config": MOUNT_CONFIG,
        "description": ANY_TEXT,
        "external_entropy_access": FLAG,
        "local": FLAG,
        "options": either(None, each(ANY_TEXT)),
        "seal_wrap": FLAG,
        "type": TEXT,
        "uuid": TEXT,
    },
    may={
        "deprecation_status": TEXT,
        "plugin_version": ANY_TEXT,
        "running_plugin_version": ANY_TEXT,
        "running_sha256": ANY_TEXT,
    },
)

KV_MOUNT = MOUNT.but(type="kv", options={"version": "2"})

# What `auth` holds after a login, a creation and a renewal.
AUTH = Map(
    {
        "accessor": TEXT,
        "client_token": TEXT,
        "entity_id": ANY_TEXT,
        "lease_duration": COUNT,
        "metadata": None,
        "num_uses": 0,
        "orphan": False,
        "policies": ANYTHING,
        "renewable": True,
        "token_policies": ANYTHING,
        "token_type": "service",
    },
    may={"identity_policies": ANYTHING, "mfa_requirement": None},
)

# A token as it is looked up.
TOKEN = Map(
    {
        "accessor": TEXT,
        "creation_time": COUNT,
        "creation_ttl": COUNT,
        "display_name": TEXT,
        "entity_id": ANY_TEXT,
        "expire_time": TIME,
        "explicit_max_ttl": 0,
        "id": TEXT,
        "issue_time": TIME,
        "meta": None,
        "num_uses": 0,
        "orphan": False,
        "path": TEXT,
        "policies": ANYTHING,
        "renewable": True,
        "ttl": COUNT,
        "type": "service",
    },
    may={
        "bound_cidrs": each(TEXT),
        "identity_policies": ANYTHING,
        "last_renewal": TIME,
        "last_renewal_time": COUNT,
        "period": COUNT,
        "role": TEXT,
    },
)

WRAPPED = Map({"accessor": TEXT, "creation_path": TEXT, "creation_time": TIME, "token": TEXT, "ttl": COUNT})

# What every role of a login method has besides its own.
ROLE_TOKEN = {
    "token_bound_cidrs": [],
    "token_explicit_max_ttl": 0,
    "token_max_ttl": 0,
    "token_no_default_policy": False,
    "token_num_uses": 0,
    "token_period": 0,
    "token_policies": [],
    "token_ttl": 0,
    "token_type": "default",
}


def policies(*names: str) -> dict[str, object]:
    """The two members of `auth` that name a token's policies, `default` among them, in order."""
    return {"policies": list(names), "token_policies": list(names)}


def holding(*wanted: str) -> Some:
    """A list with at least these texts."""
    return Some(f"a list with {', '.join(wanted)}", lambda got: isinstance(got, list) and set(wanted) <= set(got))
