"""JSON web tokens, as GitLab, GitHub and others give them to a job."""

import time
from operator import attrgetter
from typing import Any

import hvac
import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.utils import base64url_encode

from caller import Caller, token_of
from pattern import having
from pki import Pki
from services import Issuer, serving
from shapes import AUTH, ROLE_TOKEN, TOKEN, VERSION, holding, policies
from target import by_target


@pytest.fixture
def role(root: Caller, issuer: Issuer, name: str, policy: str) -> str:
    """The name of one for tokens of the issuer, whose key the method was told."""
    settings = {"jwt_validation_pubkeys": [issuer.public_key()], "bound_issuer": issuer.address}
    root.post("auth/jwt/config", settings).expect_nothing()
    return _make(root, name, bound_audiences="vault", token_policies=[policy], token_ttl="10m")


def _make(root: Caller, name: str, **settings: object) -> str:
    role = {"role_type": "jwt", "user_claim": "sub", **settings}
    root.post(f"auth/jwt/role/{name}", role).expect_nothing()
    return name


def test_a_login_gives_a_token_as_the_role_says(
    root: Caller, nobody: Caller, issuer: Issuer, role: str, policy: str
) -> None:
    answer = nobody.put("auth/jwt/login", {"role": role, "jwt": issuer.token()})
    expected = AUTH.but(metadata={"role": role}, orphan=True, lease_duration=600, **policies("default", policy))
    auth = answer.expect_auth(expected)
    told = TOKEN.but(meta={"role": role}, orphan=True, path="auth/jwt/login")
    root.with_token(auth["client_token"]).get("auth/token/lookup-self").expect_data(told)


def test_a_job_of_gitlab_logs_in_and_reads(root: Caller, nobody: Caller, issuer: Issuer, role: str, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": "b"}}).expect_status(200)
    token = token_of(nobody.put("auth/jwt/login", {"role": role, "jwt": issuer.token()}))
    read = root.with_token(token).get(f"secret/data/{path}")
    read.expect_data({"data": {"a": "b"}, "metadata": VERSION})


def test_tokens_that_are_not_for_this_vault_are_refused(nobody: Caller, issuer: Issuer, role: str) -> None:
    now = int(time.time())
    refused = {
        "another audience": issuer.token(aud="other"),
        "no audience": issuer.token(aud=None),
        "another issuer": issuer.token(iss="https://issuer.example"),
        "expired": issuer.token(exp=now - 3600),
        "not valid yet": issuer.token(nbf=now + 3600),
        "another key": Issuer(issuer.address).token(),
        "no user claim": issuer.token(sub=None),
        "unsigned": _forged(issuer, "none", None),
        "signed with the public key": _forged(issuer, "HS256", "of-the-public-key-or-any-other-text"),
        "no token": "a.b.c",
        "nothing": "",
    }
    for token in refused.values():
        nobody.post("auth/jwt/login", {"role": role, "jwt": token}).expect_error(400)
    nobody.post("auth/jwt/login", {"role": "no-such-role", "jwt": issuer.token()}).expect_error(400)


def _forged(issuer: Issuer, algorithm: str, key: Any) -> str:
    claims = {"iss": issuer.address, "sub": "project:a", "aud": "vault", "exp": int(time.time()) + 120}
    return jwt.encode(claims, key, algorithm=algorithm)


@pytest.mark.parametrize(
    ("bound", "claims"),
    [
        ({"bound_claims": {"ref": "main"}}, ({"ref": "main"}, {"ref": "other"})),
        ({"bound_claims": {"ref": ["main", "dev"]}}, ({"ref": "dev"}, {})),
        ({"bound_claims": {"ref": "main"}}, ({"ref": ["other", "main"]}, {"ref": ["other"]})),
        ({"bound_claims_type": "glob", "bound_claims": {"ref": "v*"}}, ({"ref": "v1.2"}, {"ref": "main"})),
        ({"bound_subject": "project:a"}, ({}, {"sub": "project:b"})),
    ],
    ids=["value", "values", "list", "glob", "subject"],
)
@pytest.mark.usefixtures("role")
def test_claims_are_bound(
    root: Caller, issuer: Issuer, name: str, bound: dict[str, Any], claims: tuple[dict[str, Any], dict[str, Any]]
) -> None:
    """Claims that the role takes, and others that it refuses."""
    taken, refused = claims
    bound_role = _make(root, f"{name}-bound", bound_audiences=["vault"], **bound)
    root.post("auth/jwt/login", {"role": bound_role, "jwt": issuer.token(**taken)}).expect_status(200)
    root.post("auth/jwt/login", {"role": bound_role, "jwt": issuer.token(**refused)}).expect_error(400)


def test_a_role_binds_something(root: Caller, name: str) -> None:
    path = f"auth/jwt/role/{name}"
    for role in ({"role_type": "jwt", "user_claim": "sub"}, {"role_type": "jwt", "bound_audiences": "vault"}):
        root.post(path, role).expect_error(400)
    root.post(path, {"role_type": "jwt", "user_claim": "sub", "bound_claims_type": "any"}).expect_error(400)
    root.get(path).expect_missing()


@pytest.mark.usefixtures("role")
def test_a_token_with_an_audience_needs_a_role_with_one(
    root: Caller, nobody: Caller, issuer: Issuer, name: str
) -> None:
    role = _make(root, f"{name}-bound", bound_subject="project:a")
    nobody.post("auth/jwt/login", {"role": role, "jwt": issuer.token()}).expect_error(400)
    nobody.post("auth/jwt/login", {"role": role, "jwt": issuer.token(aud=None)}).expect_status(200)


def test_claims_become_metadata(root: Caller, nobody: Caller, issuer: Issuer, role: str) -> None:
    root.post(f"auth/jwt/role/{role}", {"role_type": "jwt", "user_claim": "sub", "claim_mappings": {"ref": "branch"}})
    answer = nobody.post("auth/jwt/login", {"role": role, "jwt": issuer.token(ref="main")})
    answer.expect_auth(AUTH.but(metadata={"role": role, "branch": "main"}, orphan=True))


def test_a_role_comes_back_as_it_was_made(root: Caller, role: str, policy: str) -> None:
    path = f"auth/jwt/role/{role}"
    own = {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"], "bound_claims_type": "string"}
    expected = {**ROLE_TOKEN, **own, "token_policies": [policy], "token_ttl": 600}
    root.get(path).expect_data(having(**expected))
    root.list("auth/jwt/role").expect_data({"keys": holding(role)})
    for _ in range(2):
        root.delete(path).expect_nothing()
    root.get(path).expect_missing()


def test_keys_come_from_one_place(root: Caller, nobody: Caller, issuer: Issuer, role: str, pki: Pki) -> None:
    authority = pki.text("ca")
    places = [
        {"jwt_validation_pubkeys": issuer.public_key()},
        {"jwks_url": f"{issuer.address}/keys", "jwks_ca_pem": authority},
        {"oidc_discovery_url": issuer.address, "oidc_discovery_ca_pem": authority},
    ]
    for place in places:
        root.post("auth/jwt/config", {**place, "default_role": role}).expect_nothing()
        nobody.post("auth/jwt/login", {"role": role, "jwt": issuer.token()}).expect_status(200)
        # The default role is for logins that name none.
        nobody.post("auth/jwt/login", {"jwt": issuer.token()}).expect_status(200)
        nobody.post("auth/jwt/login", {"role": role, "jwt": Issuer(issuer.address).token()}).expect_error(400)
    root.get("auth/jwt/config").expect_data(having(oidc_discovery_url=issuer.address, default_role=role, jwks_url=""))
    for wrong in ({}, {**places[0], **places[1]}, {"jwt_validation_pubkeys": "no key"}):
        root.post("auth/jwt/config", wrong).expect_error(400)


def test_hvac_logs_in(root: Caller, issuer: Issuer, role: str) -> None:
    client = hvac.Client(url=root.address)
    client.token = client.auth.jwt.jwt_login(role, issuer.token())["auth"]["client_token"]
    assert client.is_authenticated()


def test_a_token_stops_renewing_when_its_group_is_removed(
    root: Caller, nobody: Caller, issuer: Issuer, role: str, policy: str
) -> None:
    """Another group that grants the same policy must not keep it alive."""
    changed, renewed = by_target(openbao=(404, 200), vault=(204, 400), because="OpenBao maps groups to identities")
    _make(root, role, bound_audiences="vault", groups_claim="groups", token_policies=[])
    for group in (role, f"{role}-other"):
        root.post(f"auth/jwt/group/{group}", {"token_policies": policy}).expect_status(changed)
    login = nobody.post("auth/jwt/login", {"role": role, "jwt": issuer.token(groups=[role])})
    member = root.with_token(token_of(login))
    member.post("auth/token/renew-self").expect_status(200)
    deleted = by_target(openbao=404, vault=200, because="the response warns that renewals stop")
    root.delete(f"auth/jwt/group/{role}").expect_status(deleted)
    member.post("auth/token/renew-self").expect_status(renewed)


def test_clock_skew_is_configurable(root: Caller, nobody: Caller, issuer: Issuer, role: str) -> None:
    now = int(time.time())
    for leeway, age, status in (
        ({"clock_skew_leeway": "10m"}, 300, 200),
        ({"clock_skew_leeway": -1}, 10, 400),
        ({"clock_skew_leeway": 0}, 10, 200),
        ({"expiration_leeway": 600}, 300, 400),
    ):
        root.post(f"auth/jwt/role/{role}", {"role_type": "jwt", **leeway}).expect_nothing()
        token = issuer.token(iat=now - 900, nbf=now - 900, exp=now - age)
        nobody.post("auth/jwt/login", {"role": role, "jwt": token}).expect_status(status)


def test_hvac_creates_a_role_without_warnings(python: hvac.Client, name: str) -> None:
    uris = ["http://vault.example/unused"]
    created = python.auth.jwt.create_role(name, "sub", uris, role_type="jwt", bound_audiences=["vault"])
    assert created.status_code == 204
    assert python.auth.jwt.read_role(name)["data"]["allowed_redirect_uris"] == uris


def test_a_certificate_serves_as_a_key(root: Caller, nobody: Caller, pki: Pki, role: str) -> None:
    root.post("auth/jwt/config", {"jwt_validation_pubkeys": [pki.text("client")]}).expect_nothing()
    for signer, status in (("client", 200), ("ca", 400)):
        token = _forged(Issuer(), "ES256", pki.key(signer).read_text())
        nobody.post("auth/jwt/login", {"role": role, "jwt": token}).expect_status(status)


@pytest.mark.parametrize("algorithm", ["ES512", "RS256"])
def test_keys_as_issuers_publish_them(root: Caller, nobody: Caller, pki: Pki, role: str, algorithm: str) -> None:
    """SPIFFE's `use`, and a modulus with a sign byte."""
    if algorithm == "ES512":
        key, other = (ec.generate_private_key(ec.SECP521R1()) for _ in range(2))
        x, y = (
            base64url_encode(n.to_bytes(66)).decode() for n in attrgetter("x", "y")(key.public_key().public_numbers())
        )
        published = {"kty": "EC", "crv": "P-521", "x": x, "y": y}
    else:
        key, other = (rsa.generate_private_key(65537, 2048) for _ in range(2))
        modulus = key.public_key().public_numbers().n.to_bytes(257)
        published = {"kty": "RSA", "e": "AQAB", "n": base64url_encode(modulus).decode()}
    issuer = Issuer()
    issuer.answer = lambda *_: {"keys": [{**published, "use": "jwt-svid", "alg": algorithm}]}
    with serving(issuer, pki):
        config = {"jwks_url": issuer.address, "jwks_ca_pem": pki.text("ca"), "jwt_supported_algs": algorithm}
        root.post("auth/jwt/config", config).expect_nothing()
        for signer, status in ((key, 200), (other, 400)):
            nobody.post("auth/jwt/login", {"role": role, "jwt": _forged(issuer, algorithm, signer)}).expect_status(
                status
            )


def test_role_is_found_in_any_case(root: Caller, nobody: Caller, issuer: Issuer, role: str) -> None:
    nobody.put("auth/jwt/login", {"role": role.upper(), "jwt": issuer.token()}).expect_status(200)
    root.delete(f"auth/jwt/role/{role.upper()}").expect_nothing()
    nobody.put("auth/jwt/login", {"role": role, "jwt": issuer.token()}).expect_error(400)
