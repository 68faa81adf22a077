"""A valid request for each operation that has fields. Every address that a server could contact is the test's own."""

from dataclasses import dataclass, field, replace
from typing import Any

from fake_aws import ARN

from . import postgres
from .generators import aws, aws_engine
from .step import Object
from .sweep_requests import EC, MISSING_ID, SUBJECT, TEXT

MOUNT = "blank"

# Paths and the bodies to write there, or `None` for a read.
Requests = dict[str, Any]


@dataclass(frozen=True)
class Case:
    # The type to mount, or empty for built-in paths.
    mount: str
    # Below the mount, unless it starts with a slash.
    path: str
    body: Object = field(default_factory=dict)
    # The path that shows what was written. Without one, only success is compared.
    read: str = ""
    # Prepares a new mount.
    setup: Requests = field(default_factory=dict)
    # Prepares each use of `@new`.
    each: Requests = field(default_factory=dict)
    method: str = "POST"
    # Whether each request makes the next one slower, so that every field needs a new mount.
    fills_mount: bool = False
    # Whether the reference lacks the operation.
    is_extension: bool = False
    # False if success needs something that the test lacks.
    succeeds: bool = True

    def full_path(self, path: str) -> str:
        if path.startswith("/") or not self.mount:
            return path.lstrip("/")
        return f"auth/{MOUNT}/{path}" if self.mount.startswith("auth/") else f"{MOUNT}/{path}"


def _record(mount: str, path: str, body: Object | None = None, **options: Any) -> Case:
    return Case(mount, path, body or {}, path, **options)


PASSWORD = {"password": "correct horse battery"}
APPROLE = {"role/@new": {"bind_secret_id": True}}
SECRET_ID: Requests = APPROLE | {"role/@new/secret-id": {}}
SOURCE = {"address": "@issuer_url", "ca_pem": "@ca", "token": "a", "until": "@tomorrow"}
JWT_ROLE = {"role_type": "jwt", "user_claim": "sub", "bound_subject": "a", "bound_audiences": ["a"]}
PODS = {"bound_service_account_names": ["a"], "bound_service_account_namespaces": ["a"]}
AWS_ROLE = {"auth_type": "iam", "bound_iam_principal_arn": [f"{ARN}:role/*"]}

AUTH_METHODS = {
    "approle/role/{}": _record("auth/approle", "role/@new"),
    "approle/role/{}/role-id": _record("auth/approle", "role/@new/role-id", {"role_id": "@new"}, each=APPROLE),
    "approle/role/{}/secret-id": Case("auth/approle", "role/@new/secret-id", each=APPROLE),
    "approle/role/{}/custom-secret-id": Case(
        "auth/approle", "role/@new/custom-secret-id", {"secret_id": MISSING_ID}, each=APPROLE
    ),
    **{
        f"approle/role/{{}}/{path}/{action}": Case(
            "auth/approle", f"role/@new/{path}/{action}", {name: f"@{name}"}, each=SECRET_ID
        )
        for path, name in (("secret-id", "secret_id"), ("secret-id-accessor", "secret_id_accessor"))
        for action in ("destroy", "lookup")
    },
    "approle/transition": Case("auth/approle", "transition", SOURCE, is_extension=True, succeeds=False),
    "aws/config/client": _record("auth/aws", "config/client", aws.CLIENT),
    "aws/config/identity": _record("auth/aws", "config/identity"),
    "aws/config/sts/{}": _record("auth/aws", "config/sts/123456789012", {"sts_role": f"{ARN}:role/web"}),
    "aws/role/{}": _record("auth/aws", "role/@new", AWS_ROLE, setup={"config/client": aws.CLIENT}),
    "cert/certs/{}": _record("auth/cert", "certs/@new", {"certificate": "@ca"}),
    "cert/config": _record("auth/cert", "config"),
    "cert/crls/{}": Case("auth/cert", "crls/@new", {"crl": "@empty_crl"}),
    "jwt/config": _record("auth/jwt", "config", {"jwt_validation_pubkeys": ["$issuer_key"]}),
    "jwt/group/{*}": _record("auth/jwt", "group/@new", is_extension=True),
    "jwt/role/{}": _record("auth/jwt", "role/@new", JWT_ROLE),
    "kubernetes/config": _record(
        "auth/kubernetes", "config", {"kubernetes_host": "$kubernetes", "kubernetes_ca_cert": "@ca"}
    ),
    "kubernetes/role/{}": _record("auth/kubernetes", "role/@new", PODS),
    "ldap/config": _record("auth/ldap", "config", {"url": "$ldap_url", "userdn": "dc=example"}),
    "ldap/groups/{*}": _record("auth/ldap", "groups/@new"),
    "ldap/users/{}": _record("auth/ldap", "users/@new"),
    "userpass/transition": Case("auth/userpass", "transition", SOURCE, is_extension=True, succeeds=False),
    "userpass/users/{}": _record("auth/userpass", "users/@new", each={"users/@new": PASSWORD}),
    "userpass/users/{}/password": Case("auth/userpass", "users/a/password", PASSWORD, setup={"users/a": PASSWORD}),
    "userpass/users/{}/policies": Case("auth/userpass", "users/a/policies", {}, "users/a", {"users/a": PASSWORD}),
}

CA = SUBJECT | EC | {"ttl": "8760h"}
ROOT: Requests = {"root/generate/internal": CA | {"ttl": "87600h"}}
ISSUING = ROOT | {"roles/a": EC | {"allow_any_name": True}}
ISSUED = {"issue/a": SUBJECT}
CSR = {"csr": "@request"}
CLUSTER = {"config/cluster": {"path": "https://example.com/v1/pki"}}
SERIAL = {"serial_number": "@serial_number"}

PKI = {
    "pki.acme_account_status": Case(
        "pki", f"acme/mgmt/account/keyid/{MISSING_ID}", {"status": "revoked"}, succeeds=False
    ),
    "pki.acme_config_write": _record("pki", "config/acme", setup=ISSUING | CLUSTER),
    "pki.bundle_import": Case("pki", "issuers/import/bundle", {"pem_bundle": "@ca"}),
    "pki.cluster_write": _record("pki", "config/cluster"),
    "pki.crl_config_write": _record("pki", "config/crl"),
    "pki.default_issuer_write": _record("pki", "config/issuers", {"default": "@issuer_id"}, setup=ROOT),
    "pki.default_key_write": _record("pki", "config/keys", {"default": "@key_id"}, setup=ROOT),
    "pki.intermediate_export": Case("pki", "intermediate/generate/exported", SUBJECT | EC),
    "pki.intermediate_generate": Case("pki", "intermediate/generate/internal", SUBJECT | EC),
    "pki.intermediate_set": Case("pki", "intermediate/set-signed", {"certificate": "@certificate"}, setup=ROOT),
    "pki.intermediate_sign": Case("pki", "root/sign-intermediate", SUBJECT | CSR, setup=ROOT),
    "pki.issue": Case("pki", "issue/a", SUBJECT, setup=ISSUING),
    "pki.issuer_import": Case("pki", "issuers/import/cert", {"pem_bundle": "@ca"}),
    "pki.issuer_patch": _record("pki", "issuer/default", setup=ROOT | CLUSTER, method="PATCH"),
    "pki.issuer_write": _record("pki", "issuer/default", setup=ROOT | CLUSTER),
    "pki.key_export": Case("pki", "keys/generate/exported", EC),
    "pki.key_generate": Case("pki", "keys/generate/internal", EC),
    "pki.key_import": Case("pki", "keys/import", {"pem_bundle": "@client_key"}),
    "pki.key_rename": _record("pki", "key/default", setup=ROOT),
    "pki.revoke": Case("pki", "revoke", SERIAL, setup=ISSUING, each=ISSUED),
    "pki.revoke_with_key": Case(
        "pki", "revoke-with-key", SERIAL | {"private_key": "@private_key"}, setup=ISSUING, each=ISSUED
    ),
    "pki.role_patch": _record("pki", "roles/@new", each={"roles/@new": {}}, method="PATCH"),
    "pki.role_write": _record("pki", "roles/@new"),
    "pki.root_export": Case("pki", "root/generate/exported", CA, fills_mount=True),
    "pki.root_generate": Case("pki", "root/generate/internal", CA, fills_mount=True),
    "pki.self_issued_sign": Case("pki", "root/sign-self-issued", {"certificate": "@ca"}, setup=ROOT),
    "pki.sign": Case("pki", "sign/a", SUBJECT | CSR, setup=ISSUING),
    "pki.sign_verbatim": Case("pki", "sign-verbatim", CSR | {"ttl": "1h"}, setup=ROOT),
    "pki.tidy": Case("pki", "tidy", {"tidy_cert_store": True, "tidy_revoked_certs": True}),
    "pki.tidy_config_write": _record("pki", "config/auto-tidy", {"tidy_cert_store": True, "tidy_revoked_certs": True}),
    "pki.urls_write": _record("pki", "config/urls", setup=CLUSTER),
}

SSH_KEY = {"generate_signing_key": True, "key_type": "ssh-ed25519"}
SSH_ROLE = {"key_type": "ca", "allow_user_certificates": True, "allow_host_certificates": True}
SSH_CA: Requests = {"config/ca": SSH_KEY, "roles/a": SSH_ROLE | {"allowed_users": "a", "default_user": "a"}}
SSH_SIGN = {"public_key": "@public_key"}

SSH = {
    "ssh.ca_write": Case("ssh", "/@new/config/ca", SSH_KEY, each={"/sys/mounts/@new": {"type": "ssh"}}),
    "ssh.default_write": _record("ssh", "config/issuers", {"default": "@issuer_id"}, setup=SSH_CA),
    "ssh.issue": Case("ssh", "issue/a", {"key_type": "ed25519"}, setup=SSH_CA),
    "ssh.issuer_add": Case("ssh", "issuers/import", SSH_KEY),
    "ssh.issuer_rename": _record("ssh", "issuer/default", {"issuer_name": "a"}, setup=SSH_CA),
    "ssh.revoke": Case("ssh", "revoke", SERIAL, setup=SSH_CA, each={"sign/a": SSH_SIGN}, is_extension=True),
    "ssh.role_write": _record("ssh", "roles/@new", SSH_ROLE, setup=SSH_CA),
    "ssh.sign": Case("ssh", "sign/a", SSH_SIGN, setup=SSH_CA),
}

INPUT = {"input": TEXT}
ENCRYPTED: Requests = {"encrypt/a": {"plaintext": TEXT}}
SIGNED: Requests = {"keys/a": {"type": "ecdsa-p256"}, "sign/a": INPUT}
ROTATED: Requests = {"keys/@new": {}, "keys/@new/rotate": {}}
TRIMMABLE = ROTATED | {"keys/@new/config": {"min_decryption_version": 2, "min_encryption_version": 2}}
BACKED_UP: Requests = {"keys/a": {"exportable": True, "allow_plaintext_backup": True}, "backup/a": None}
PUBLIC_KEY = {"type": "ecdsa-p256", "public_key": "@request_key"}

TRANSIT = {
    "transit.config_write": _record("transit", "config/keys"),
    "transit.datakey": Case("transit", "datakey/plaintext/a", setup=ENCRYPTED),
    "transit.decrypt": Case("transit", "decrypt/a", {"ciphertext": "@ciphertext"}, setup=ENCRYPTED),
    "transit.encrypt": Case("transit", "encrypt/a", {"plaintext": TEXT}),
    "transit.hash": Case("transit", "hash", INPUT),
    "transit.hmac": Case("transit", "hmac/a", INPUT, setup=ENCRYPTED),
    "transit.key_config": Case("transit", "keys/@new/config", read="keys/@new", each=ROTATED),
    "transit.key_create": Case("transit", "keys/@new"),
    "transit.key_import": Case("transit", "keys/@new/import", PUBLIC_KEY),
    "transit.key_import_version": Case(
        "transit", "keys/@new/import_version", PUBLIC_KEY, each={"keys/@new/import": PUBLIC_KEY}
    ),
    "transit.key_restore": Case("transit", "restore/@new", {"backup": "@backup"}, setup=BACKED_UP),
    "transit.key_trim": Case("transit", "keys/@new/trim", {"min_available_version": 2}, each=TRIMMABLE),
    "transit.random": Case("transit", "random"),
    "transit.rewrap": Case("transit", "rewrap/a", {"ciphertext": "@ciphertext"}, setup=ENCRYPTED),
    "transit.sign": Case("transit", "sign/a", INPUT, setup=SIGNED),
    "transit.verify": Case("transit", "verify/a", INPUT | {"signature": "@signature"}, setup=SIGNED),
}

CONNECTION = {
    "plugin_name": "postgresql-database-plugin",
    "connection_url": postgres.URL,
    "username": postgres.ADMIN,
    "password": postgres.ADMIN_PASSWORD,
    "allowed_roles": ["*"],
    "verify_connection": False,
}
CONNECTED = {"config/a": CONNECTION}
STATIC_ROLE = {"db_name": "a", "username": postgres.STATIC_ACCOUNTS[0], "rotation_period": "24h"}
SESSION = {"credential_type": "assumed_role", "role_arns": [aws_engine.ROLE_ARNS[0]]}
SESSIONS: Requests = {"config/root": aws_engine.ENDPOINTS | aws_engine.KEY, "roles/a": SESSION}
SIGNING_KEY = {"identity/oidc/key/a": {"algorithm": "ES256"}}
TOTP_KEY = {"generate": True, "issuer": "a", "account_name": "a", "qr_size": 0}
REPLACED = {"keys/@new": TOTP_KEY, f"/{MOUNT}/keys/@new": TOTP_KEY}

OTHER_ENGINES = {
    "aws.creds": Case("aws", "sts/a", setup=SESSIONS),
    "aws.write_lease": _record("aws", "config/lease", {"lease": "1h", "lease_max": "24h"}),
    "aws.write_role": _record("aws", "roles/@new", SESSION),
    "aws.write_root": _record("aws", "config/root", aws_engine.ENDPOINTS),
    "database.check_connection": Case("database", "config/a/check", setup=CONNECTED, is_extension=True),
    "database.write_connection": _record("database", "config/@new", CONNECTION),
    "database.write_role": _record("database", "roles/@new", {"db_name": "a"}),
    "database.write_static_role": _record("database", "static-roles/a", STATIC_ROLE, setup=CONNECTED),
    "identity_tokens.config_write": _record("", "identity/oidc/config"),
    "identity_tokens.introspect": Case("", "identity/oidc/introspect", {"token": "$jwt:usual"}),
    "identity_tokens.key_rotate": Case("", "identity/oidc/key/a/rotate", setup=SIGNING_KEY),
    "identity_tokens.key_write": _record("", "identity/oidc/key/@new", {"algorithm": "ES256"}),
    "identity_tokens.role_write": _record("", "identity/oidc/role/@new", {"key": "a"}, setup=SIGNING_KEY),
    "totp.code_validate": Case("totp", "code/@new", {"code": "123456"}, each={"keys/@new": TOTP_KEY}),
    "totp.key_rollback": Case("totp", "keys/@new/rollback", {"version": 1}, each=REPLACED, is_extension=True),
    "totp.key_write": Case("totp", "keys/@new", TOTP_KEY),
}

ACCESSOR: Requests = {f"/sys/auth/{MOUNT}": None}
ALIAS = {"name": "@new", "mount_accessor": "@accessor"}
OWNED_ALIAS = ALIAS | {"canonical_id": "@canonical_id"}
ENTITY_ALIAS: Requests = {"/identity/entity-alias": ALIAS}
GROUP_ALIAS = {"/identity/group": {"type": "external"}, "/identity/group-alias": ALIAS | {"canonical_id": "@id"}}
MFA_METHOD: Requests = {"/identity/mfa/method/totp": {"issuer": "a"}}
# Leaves the ID of an entity in `@canonical_id`, and that of a group in `@id`.
MEMBERS: Requests = ACCESSOR | ENTITY_ALIAS | {"/identity/group": {}}
ENFORCEMENT = {"mfa_method_ids": ["@method_id"], "auth_method_types": ["approle"], "identity_group_ids": ["@id"]}
KV_METADATA = _record("", "secret/metadata/@new", each={"secret/data/@new": {"data": {"a": "b"}}})

BUILT_IN = {
    "core.auth_tuning": _record("auth/approle", f"/sys/auth/{MOUNT}/tune"),
    "core.entity": _record("", "identity/entity/name/@new"),
    "core.entity_alias": _record(
        "auth/approle", "/identity/entity-alias/id/@id", OWNED_ALIAS, setup=ACCESSOR, each=ENTITY_ALIAS
    ),
    "core.group": _record("auth/approle", "/identity/group/name/@new", setup=MEMBERS),
    "core.group_alias": _record(
        "auth/approle", "/identity/group-alias/id/@id", OWNED_ALIAS, setup=ACCESSOR, each=GROUP_ALIAS
    ),
    "core.kv_config": _record("", "secret/config"),
    "core.kv_metadata": KV_METADATA,
    "core.kv_metadata_patch": replace(KV_METADATA, method="PATCH"),
    "core.mfa_enforcement": _record(
        "auth/approle", "/identity/mfa/login-enforcement/@new", ENFORCEMENT, setup=MFA_METHOD | MEMBERS
    ),
    "core.mfa_method": _record("", "identity/mfa/method/totp/@method_id", {"issuer": "a"}, each=MFA_METHOD),
    "core.quota": _record("transit", "/sys/quotas/rate-limit/a", {"path": f"{MOUNT}/", "rate": 100_000}),
    "core.quota_config": _record("", "sys/quotas/config"),
    "core.token_role": _record("", "auth/token/roles/@new"),
    "core.tuning": _record("transit", f"/sys/mounts/{MOUNT}/tune"),
}
CASES = AUTH_METHODS | PKI | SSH | TRANSIT | OTHER_ENGINES | BUILT_IN


def _fields(**names_by_kind: str) -> dict[str, str]:
    return {name: kind for kind, names in names_by_kind.items() for name in names.split()}


TUNING = _fields(
    duration="default_lease_ttl max_lease_ttl",
    text="description listing_visibility",
    list="allowed_response_headers audit_non_hmac_request_keys audit_non_hmac_response_keys "
    "passthrough_request_headers",
)
KV_SETTINGS = _fields(boolean="cas_required", number="max_versions", duration="delete_version_after")
# The built-in routes have no declarations.
UNDECLARED = {
    "core.auth_tuning": TUNING | _fields(text="token_type"),
    "core.entity": _fields(list="policies roles", json="metadata", boolean="disabled"),
    "core.entity_alias": _fields(text="name mount_accessor canonical_id", json="custom_metadata"),
    "core.group": _fields(list="policies roles member_entity_ids member_group_ids", json="metadata", text="type"),
    "core.group_alias": _fields(text="name mount_accessor canonical_id"),
    "core.kv_config": KV_SETTINGS,
    "core.kv_metadata": KV_SETTINGS | _fields(json="custom_metadata"),
    "core.kv_metadata_patch": KV_SETTINGS | _fields(json="custom_metadata"),
    "core.mfa_enforcement": _fields(
        list="mfa_method_ids auth_method_accessors auth_method_types identity_entity_ids identity_group_ids"
    ),
    "core.mfa_method": _fields(
        text="method_name issuer algorithm",
        number="digits key_size qr_size skew max_validation_attempts",
        duration="period",
        boolean="enable_self_enrollment",
    ),
    "core.quota": _fields(text="path", number="rate", duration="interval block_interval"),
    "core.quota_config": _fields(
        list="rate_limit_exempt_paths", boolean="enable_rate_limit_audit_logging enable_rate_limit_response_headers"
    ),
    "core.token_role": _fields(
        list="allowed_policies allowed_policies_glob disallowed_policies disallowed_policies_glob allowed_roles "
        "allowed_entity_aliases token_bound_cidrs bound_cidrs",
        boolean="orphan renewable token_no_default_policy",
        duration="token_explicit_max_ttl explicit_max_ttl token_period period",
        number="token_num_uses",
        text="path_suffix token_type",
    ),
    "core.tuning": TUNING,
}
