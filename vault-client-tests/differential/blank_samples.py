"""The value that a field has before a blank is written to it."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from fake_aws import ARN, LIST_BUCKETS
from pki import Pki
from services import Issuer, serving

from .blank_cases import CASES
from .generators import aws_engine
from .step import Object


@dataclass(frozen=True)
class Sample:
    value: Any
    # Other fields without which the value is invalid.
    beside: Object = field(default_factory=dict)


BY_KIND: Object = {"list": ["sample"], "json": {"a": "b"}, "boolean": True, "number": 2, "duration": "5h"}
DISCOVERY = {"jwt_validation_pubkeys": [], "oidc_discovery_url": "@issuer_url", "oidc_discovery_ca_pem": "@ca"}
KEY_SET = {"jwt_validation_pubkeys": [], "jwks_url": "@issuer_url/keys", "jwks_ca_pem": "@ca"}
IAM_USER = {"credential_type": "iam_user", "role_arns": [], "policy_document": LIST_BUCKETS}
MYSQL = {"plugin_name": "mysql-database-plugin", "connection_url": "@mysql_url", "tls_ca": "@ca"}
SELECTOR = '{"matchLabels": {"a": "b"}}'
SCHEDULE = {"rotation_period": None, "rotation_schedule": "0 0 1 1 *"}

# By a pattern for `OPERATION FIELD`. The first match applies, and else the case's own value or one for the kind.
SAMPLES: Object = {
    # No read shows these, so only success is compared.
    r".* (password|bindpass|secret_key|oidc_client_secret|token_reviewer_jwt|client_tls_\w+)": None,
    r".* (credentials_at_source|verify_connection|same_server)|jwt/config (source|keys|ca)": None,
    r"(approle|aws)/role/\{\} (role_id|bound_iam_principal_id)|aws.write_role (arn|policy)": None,
    r"identity_tokens.key_write name": None,
    # These would reach beyond the test's own services, or the vault refuses every value.
    r"aws.write_root (use_node_identity|role_arn|identity_\w+|\w*rotation\w*)": None,
    r"ldap/config case_sensitive_names": None,
    r"database.* (auth_type|credential_\w+|plugin_version|private_key|self_\w+|service_\w+|skip_\w+|use_\w+)": None,
    r"database.write_connection (rotation_\w+|tls_certificate\w*|password_policy)": None,
    r".* \w*(cidr|ip_ranges)\w*": ["10.0.0.0/8"],
    r".* (\w+_oids|policy_identifiers|allowed_metadata_extensions)": ["1.2.3.4"],
    r".* (allowed_redirect_uris|crl_distribution_points|issuing_certificates|ocsp_servers)": ["https://example.com/a"],
    r".* \w+_statements": ["ALTER ROLE {{name}} PASSWORD '{{password}}'"],
    r".* token_type": "service",
    r".* \w*region": "eu-west-1",
    r"ldap/config certificate": "@ca",
    r".* tls_ca": Sample("@ca", MYSQL),
    r".* tls_server_name": Sample("localhost", MYSQL),
    r".* tls_skip_host_name": Sample(True, MYSQL),
    r".* tls_skip_verify": Sample(True, MYSQL | {"tls_ca": ""}),
    r"pki.cluster_write \w+|identity_tokens.config_write issuer": "https://example.com",
    r".* bind_secret_id": Sample(True, {"secret_id_bound_cidrs": ["10.0.0.0/8"]}),
    r".* iam_alias": "full_arn",
    r".* (iam|ec2)_metadata": ["account_id"],
    r"jwt/config oidc_discovery_url": Sample("@issuer_url", DISCOVERY),
    r"jwt/config oidc_discovery_ca_pem": Sample("@ca", DISCOVERY),
    r"jwt/config oidc_client_id": Sample("a", DISCOVERY | {"oidc_client_secret": "a"}),
    r"jwt/config jwks_url": Sample("@issuer_url/keys", KEY_SET),
    r"jwt/config jwks_ca_pem": Sample("@ca", KEY_SET),
    r".* jwt_supported_algs": ["ES256"],
    r".* refuse_merge_requests": True,
    r".* provider_config": {"provider": "azure"},
    r".* bound_claims_type": "glob",
    r".* clock_skew_leeway": 90,
    r".* alias_name_source": "serviceaccount_name",
    r".* bound_service_account_namespace_selector": SELECTOR,
    r".* bound_service_account_namespaces": Sample(["a"], {"bound_service_account_namespace_selector": SELECTOR}),
    r"ldap/config tls_m\w+": Sample("tls13", {"tls_max_version": "tls13"}),
    r"ldap/config \w+filter": "(uid={{.Username}})",
    r"ldap/config \w+_timeout": 20,
    r"ldap/config dereference_aliases": "always",
    r"ldap/config schema": "ad",
    r"aws.write_root access_key": Sample(aws_engine.KEY["access_key"], aws_engine.KEY),
    r"aws.write_root sts_fallback_endpoints": Sample(["$aws_engine:address"], {"sts_fallback_regions": ["eu-west-1"]}),
    r"aws.write_root sts_fallback_regions": Sample(["eu-west-1"], {"sts_fallback_endpoints": ["$aws_engine:address"]}),
    r".* username_template": "a-{{random 20}}",
    r".* policy_arns": [aws_engine.POLICY_ARN],
    r".* policy_document": LIST_BUCKETS,
    r".* iam_tags": Sample({"a": "b"}, IAM_USER),
    r".* session_tags": {"a": "b"},
    r".* user_path": Sample("/a/", IAM_USER),
    r".* permissions_boundary_arn": Sample(aws_engine.POLICY_ARN, IAM_USER),
    r".* mfa_serial_number": Sample(f"{ARN}:mfa/a", {"credential_type": "session_token", "role_arns": []}),
    r".* password_authentication": "scram-sha-256",
    r".* rotation_schedule": Sample("0 0 1 1 *", SCHEDULE),
    r".* rotation_window": Sample("5h", SCHEDULE),
    r".* template": '{"a": "b"}',
    r"pki.acme_config_write allowed_roles": Sample(["a"], {"default_directory_policy": "role:a"}),
    r".* allowed_issuers": ["@issuer_id"],
    r".* default_directory_policy": "role:a",
    r".* dns_resolver": "192.0.2.1:53",
    r".* eab_policy": "always-required",
    r".* expiry": "100h",
    r".* enable_delta": Sample(True, {"auto_rebuild": True}),
    r".* leaf_not_after_behavior": "truncate",
    r".* manual_chain": ["self"],
    r".* revocation_signature_algorithm": "ECDSAWithSHA256",
    r".* usage": ["read-only", "crl-signing"],
    r".* allowed_other_sans": ["1.2.3.4;utf8:a"],
    r".* cn_validations": ["email"],
    r".* ext_key_usage": ["ServerAuth"],
    r".* key_usage": ["DigitalSignature"],
    r".* key_bits": 3072,
    r"pki.* key_type": Sample("ec", {"key_bits": 0}),
    r".* signature_bits": 384,
    r".* country": ["NL"],
    r".* not_(after|before)": "@tomorrow",
    r".* not_\w+_bound": "forbid",
    r".* serial_number_source": "json",
    r"ssh.* issuer_ref": "@issuer_id",
    r".* algorithm_signer": "rsa-sha2-512",
    r".* allowed_user_key_lengths": {"rsa": [2048]},
    r"ssh.* allowed_(users|domains|extensions|critical_options)": "sample",
    r".* listing_visibility": "unauth",
    r"core.* \w+_entity_ids": ["@canonical_id"],
    r"core.* \w+_group_ids": ["@id"],
    r"core.* roles": ["admin"],
    r"core.group type": "external",
    r".* auth_method_accessors": ["@accessor"],
    r"core.mfa_method algorithm": "SHA256",
    r"core.mfa_method digits": 8,
    r"core.mfa_method (\w+_size|period)": 100,
    r"core.mfa_method skew": 1,
}


def sample_of(operation: str, name: str, kind: str) -> Sample | None:
    usual = CASES[operation].body.get(name, BY_KIND.get(kind, "sample"))
    value = next((value for fields, value in SAMPLES.items() if re.fullmatch(fields, f"{operation} {name}")), usual)
    return value if value is None or isinstance(value, Sample) else Sample(value)


@contextlib.contextmanager
def values(pki: Pki) -> Iterator[Object]:
    """Serves an issuer, and yields the values that cases and samples name with `@`."""
    pem = serialization.Encoding.PEM
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=example.com")
    now = datetime.now(UTC)
    tomorrow = now + timedelta(days=1)
    request = x509.CertificateSigningRequestBuilder(name).sign(key, hashes.SHA256())
    crl = x509.CertificateRevocationListBuilder(name, now, tomorrow).sign(key, hashes.SHA256())
    issuer = Issuer()
    with serving(issuer, pki):
        yield {
            "ca": pki.text("ca"),
            "client_key": pki.key("client").read_text(),
            "empty_crl": crl.public_bytes(pem).decode(),
            "issuer_url": issuer.address,
            # Only stored, and never verified.
            "mysql_url": "{{username}}:{{password}}@tcp(" + issuer.address.removeprefix("https://") + ")/",
            "request": request.public_bytes(pem).decode(),
            "request_key": key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo).decode(),
            "tomorrow": tomorrow.strftime("%Y-%m-%dT%H:%M:%SZ"),
        }
