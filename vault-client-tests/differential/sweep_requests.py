"""The mounts and requests of the sweep. A route that isn't named here is called with an empty body."""

import re

from .step import Object, Step

MISSING_ID = "00000000-0000-4000-8000-000000000000"
PRESENT = "present"
TEXT = "dGV4dA=="
SUBJECT = {"common_name": "example.com", "ttl": "1h"}
# An RSA key takes too long to generate.
EC = {"key_type": "ec"}

SKIPPED = re.compile(
    # Without a configuration, these could contact AWS or the default LDAP port.
    r"POST auth/aws/(login|role/\{\})|POST auth/ldap/(config|login/\{\})|GET auth/ldap/check/\{\}"
    # These would end the sweep, or concern a cluster, which a development server of the reference isn't.
    r"|POST (auth/token/revoke-self|sys/step-down)|\w+ sys/storage/raft/.*"
    # This generates an RSA key of 4,096 bits.
    r"|GET transit/wrapping_key"
)
# What a mount contains in the second pass, in which the first name in each path is `PRESENT`.
CONTENTS: dict[str, dict[str, Object]] = {
    "auth/approle": {f"role/{PRESENT}": {"bind_secret_id": True}},
    "pki": {
        "root/generate/internal": SUBJECT | EC | {"ttl": "24h", "issuer_name": PRESENT, "key_name": PRESENT},
        f"roles/{PRESENT}": EC | {"allow_any_name": True},
    },
    "transit": {f"keys/{PRESENT}": {}},
}
# The ends of the paths that can rename, revoke or delete those contents.
CONTENT_PATHS = (*(f"/{kind}/{PRESENT}" for kind in ("issuer", "key", "role", "roles")), "/revoke", "/root")
# Path parameters that must have a certain form.
PARAMETERS = (
    (r"^transit/export/\{\}", "transit/export/encryption-key"),
    (r"^(transit/export/[\w-]+/\{\})/\{\}", r"\1/7"),
    (r"(/hash|^transit/(?:hmac|sign|verify)/\{\})/\{\}", r"\1/sha2-256"),
    (r"/random/\{\}/\{\}", "/random/platform/8"),
    (r"/random/\{\}", "/random/8"),
    (r"(/id|/method|/method/totp|/remount/status|^pki/eab)/\{\}", rf"\1/{MISSING_ID}"),
    (r"^pki/cert/\{\}", "pki/cert/01:02"),
    (r"/config/sts/\{\}", "/config/sts/123456789012"),
)
# Bodies that pass validation, so that the server looks for the resource. The first match applies.
BODIES: dict[str, Object] = {
    r"auth/approle/login": {"role_id": MISSING_ID, "secret_id": MISSING_ID},
    r".*/(custom-secret-id|secret-id/\w+)": {"secret_id": MISSING_ID},
    r".*/secret-id-accessor/\w+": {"secret_id_accessor": MISSING_ID},
    r".*/role-id": {"role_id": MISSING_ID},
    r"auth/(jwt|kubernetes)/login": {"role": "missing", "jwt": "a.b.c"},
    r"auth/jwt/oidc/auth_url": {"role": "missing", "redirect_uri": "http://localhost:8250/oidc/callback"},
    r"auth/userpass/(login/\{\}|users/\{\}(/password)?)": {"password": "correct horse battery"},
    r"auth/userpass/users/\{\}/policies": {"token_policies": "a"},
    r"auth/token/(lookup|renew|revoke|revoke-orphan)|sys/wrapping/(lookup|rewrap|unwrap)": {"token": "missing"},
    r"auth/token/\w+-accessor": {"accessor": "m" * 24},
    r"sys/capabilities": {"token": "missing", "path": "a"},
    r"sys/capabilities-accessor": {"accessor": "m" * 24, "path": "a"},
    r"sys/capabilities-self": {"path": "a"},
    r"sys/(leases/)?(lookup|renew|revoke)": {"lease_id": "database/creds/missing/missing"},
    r"sys/remount": {"from": "missing", "to": "elsewhere"},
    r"sys/mfa/validate": {"mfa_request_id": MISSING_ID, "mfa_payload": {MISSING_ID: ["123456"]}},
    r"identity/lookup/\w+": {"name": "missing"},
    r"identity/entity/batch-delete": {"entity_ids": [MISSING_ID]},
    r"identity/entity/merge": {"from_entity_ids": [MISSING_ID.replace("4", "5")], "to_entity_id": MISSING_ID},
    r"identity/\w+-alias": {"name": "a", "mount_accessor": "missing", "canonical_id": MISSING_ID},
    r"identity/mfa/method/totp/admin-\w+": {"method_id": MISSING_ID, "entity_id": MISSING_ID},
    r"identity/mfa/method/totp/generate": {"method_id": MISSING_ID},
    r"identity/mfa/method/totp(/\{\})?": {"issuer": "a"},
    r"(secret/data|KV_V1|cubbyhole)/\{\}": {"data": {"a": "b"}},
    r"secret/(delete|destroy|undelete)/\{\}": {"versions": [1]},
    r"secret/metadata/\{\}": {"max_versions": 2},
    r"ssh/(config/ca|issuers/import.*)": {"generate_signing_key": True, "key_type": "ssh-ed25519"},
    r"(ssh|pki)/(config/(issuers|keys)|root/replace)": {"default": "missing"},
    r"totp/code/\{\}": {"code": "123456"},
    r"transit/encrypt/\{\}": {"plaintext": TEXT},
    r"transit/(decrypt|rewrap)/\{\}": {"ciphertext": f"vault:v7:{TEXT}"},
    r"transit/(hash|hmac|sign).*|sys/tools/hash.*": {"input": TEXT},
    r"transit/verify/.*": {"input": TEXT, "hmac": f"vault:v7:{TEXT}"},
    r"transit/keys/\{\}/trim": {"min_available_version": 1},
    r"pki/keys/generate/.*": EC,
    r"pki/.*/(internal|exported)": SUBJECT | EC,
    r"pki/(.*/existing|.*/cross-sign|(issuer/\{\}/)?issue/\{\})": SUBJECT,
    r"pki/revoke": {"serial_number": "01:02"},
    r"pki/tidy": {"tidy_cert_store": True},
    r"pki/acme/mgmt/account/keyid/\{\}": {"status": "revoked"},
}
QUERIES = {"sys/leases/count": "type=irrevocable"}


def request(route: str, name: str) -> Step:
    """`name` is the first name in the path. Further ones are always missing."""
    method, pattern = route.split()
    path = pattern
    for parameter, value in PARAMETERS:
        path = re.sub(parameter, value, path)
    body = next((body for paths, body in BODIES.items() if re.fullmatch(paths, pattern)), {})
    path = path.replace("{}", name, 1).replace("{}", "missing")
    return Step(method, path, body if method in ("POST", "PATCH") else None, QUERIES.get(path, ""), route=route)
