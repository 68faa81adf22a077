"""Decides whether the vault may treat a blank field differently. See "Null and empty fields" in vault-api.md."""

import re
from dataclasses import dataclass

from .step import Response

# Field names, by a pattern for the start of their operations.
Fields = dict[str, str]

# `null` leaves these in place with a warning. A grant doesn't belong here: declare it with `cleared_by_null`.
KEPT: Fields = {
    r"\w+/|core.token_role": "alias_metadata bound_cidrs num_uses token_bound_cidrs token_no_default_policy "
    "token_num_uses token_roles token_type",
    "approle/": "bind_secret_id bound_cidr_list secret_id_bound_cidrs secret_id_num_uses",
    "aws/": "access_key external_id iam_endpoint iam_server_id_header_value sts_endpoint sts_region",
    "cert/": "allowed_common_names allowed_dns_sans allowed_email_sans allowed_metadata_extensions "
    "allowed_organizational_units allowed_uri_sans display_name enable_identity_alias_metadata",
    # Groups can bring denials and second factors.
    "jwt/": "allowed_redirect_uris bound_audiences bound_claims bound_subject claim_mappings groups_claim "
    "groups_claim_required oidc_scopes refuse_merge_requests trust_unverified_emails",
    "kubernetes/": "audience",
    "ldap/": "anonymous_group_search binddn certificate deny_null_bind dereference_aliases discoverdn groupattr "
    "groupdn groupfilter max_page_size nested_groups schema starttls upndomain url use_pre111_group_cn_behavior "
    "use_token_groups userattr userdn userfilter username_as_alias",
    "aws.write": "access_key mfa_serial_number permissions_boundary_arn",
    "database": "disable_escaping max_idle_connections max_open_connections renew_statements revocation_statements "
    "rollback_statements root_rotation_statements rotation_schedule rotation_statements tls_ca tls_server_name "
    "username",
    "identity_tokens": "client_id issuer",
    "pki.acme": "challenge_excluded_ip_ranges challenge_permitted_ip_ranges dns_resolver http_challenge_port "
    "max_accounts max_ordered_names",
    "pki.(crl|default|issuer|key)": "auto_rebuild default_follows_latest_issuer key_name usage",
    # A certificate without usages is valid for all of them.
    "pki.role": "allowed_ip_sans_cidr client_flag cn_validations enforce_hostnames key_type key_usage not_after "
    "require_cn serial_number_source server_flag use_csr_common_name use_csr_sans",
    "pki.tidy": "enabled tidy_cert_store tidy_revoked_certs",
    "transit": "disable_upsert min_decryption_version min_encryption_version",
    "core.*tuning": "allowed_response_headers audit_non_hmac_request_keys audit_non_hmac_response_keys description "
    "listing_visibility passthrough_request_headers token_type",
    "core.entity": "disabled",
    "core.kv": "cas_required custom_metadata max_versions",
    "core.mfa": "auth_method_accessors auth_method_types enable_self_enrollment identity_entity_ids "
    "identity_group_ids mfa_method_ids",
    "core.token_role": "allowed_policies allowed_policies_glob allowed_roles disallowed_policies "
    "disallowed_policies_glob path_suffix",
}
# The reference lacks or hides these, and here `null` clears them although an omission does not.
CLEARED: Fields = {
    r"\w+/|core": "policies roles token_policies",
    "aws.write_role": "verbatim_session_name",
    "pki": "allow_token_displayname enable_aia_url_templating",
}
# The reference refuses to be without these, and the vault uses the default.
DEFAULTED: Fields = {
    r"\w+/": "alias_name_source bound_claims_type kubernetes_ca_cert tls_max_version tls_min_version",
    "core|identity_tokens": "algorithm digits key_size token_type",
    "pki|ssh": "aia_path issuer_name key_type leaf_not_after_behavior not_after_bound not_before_bound path",
}
# The vault refuses to be without these.
REQUIRED: Fields = {
    "aws.write_root": "access_key",
    "core.mfa_enforcement": "mfa_method_ids",
    "database.write_connection": "password username",
    "identity_tokens.role_write": "ttl",
    "ldap/config": "url",
    "pki.(crl|root|tidy)": "common_name expiry interval_duration",
    "totp.key_write": "skew",
    "transit.(sign|verify)": "input",
}
# By the form, the effect in the reference and that in the vault.
OTHERS: dict[tuple[str, str, str], Fields] = {
    # A partial write, as the CLI sends it, changes no other field.
    ("nothing", "cleared", "kept"): {
        r"\w+/": "alias_metadata bound_service_account_namespace_selector",
        "pki.key_rename|ssh.issuer_rename|transit.config_write": "disable_upsert issuer_name key_name",
    },
    ("nothing", "reset", "kept"): {"aws.write_root": "username_template", "jwt/role": "bound_claims_type"},
    # The default applies instead of an empty value.
    ("empty", "cleared", "reset"): {"ldap/config": "dereference_aliases groupattr groupfilter userattr userfilter"},
    ("null", "cleared", "reset"): {
        "aws.write_root": "max_retries",
        "core.mfa_method": "qr_size",
        "pki.crl": "auto_rebuild_grace_period delta_rebuild_interval ocsp_expiry",
        "pki.role_write": "key_usage",
    },
    ("null", "kept", "reset"): {"pki.tidy_config": "interval_duration safety_buffer"},
    # Durations, and a sample that is the default.
    ("null", "cleared", "kept"): {"core.mfa_method": "skew", "database": "max_connection_lifetime"},
    ("null", "reset", "kept"): {"ldap/config": "connection_timeout request_timeout"},
    # These identify their record, so there is nothing to clear.
    ("null", "refused", "kept"): {"core.group": "mount_accessor name type"},
    ("empty", "kept", "cleared"): {"core.kv_metadata_patch": "delete_version_after"},
}


@dataclass(frozen=True)
class Outcome:
    # The former value is `kept`, `cleared` or `reset` to a default, or the write is `refused`. Without a former value
    # it is `accepted` or `refused`. `unset` means that the server refused the sample or doesn't show it.
    effect: str
    response: Response

    def __str__(self) -> str:
        return f"{self.effect} ({self.response.status} {self.response.error})"


@dataclass(frozen=True)
class Trial:
    operation: str
    name: str
    kind: str
    # `null`, `empty` or `nothing`.
    form: str
    # `None` if it lacks the operation.
    reference: Outcome | None
    vault: Outcome
    # What the vault does if the field is omitted.
    omitted: Outcome

    def __str__(self) -> str:
        return f"{self.operation} {self.name}, {self.form}: {self.vault} here, {self.reference} in the reference"


def is_explained(trial: Trial) -> bool:
    ours = trial.vault.effect
    theirs = trial.reference.effect if trial.reference else "unset"
    is_warned = trial.vault.response.warns(f"{trial.name} keeps its value")
    if ours == "unset" or trial.vault.response.status >= 500 or (is_warned and ours not in ("kept", "accepted")):
        return False
    if ours == theirs or _is_among(OTHERS.get((trial.form, theirs, ours), {}), trial):
        return True
    if trial.form == "null" and ours == "kept" and trial.kind != "duration":
        return is_warned and (theirs == "refused" or _is_among(KEPT, trial))
    if theirs == "unset":
        return trial.form != "null" or ours == trial.omitted.effect or _is_among(CLEARED, trial)
    if theirs == "refused":
        return ours in ("accepted", "kept") or _is_among(DEFAULTED, trial)
    return ours == "refused" and _is_among(REQUIRED, trial)


def _is_among(fields: Fields, trial: Trial) -> bool:
    return any(re.match(start, trial.operation) and trial.name in names.split() for start, names in fields.items())
