"""Settings and logins of the auth methods that rely on an external issuer: JWT, Kubernetes and certificates."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from ..credentials import ACCOUNTS, FORGED, ISSUER, JWTS
from ..step import Object, Step
from .draw import Area, Draw, Generator
from .mounts import enable

ROLES = ("deploy", "test")
JWT_ROLE = {"role_type": "jwt", "user_claim": "sub", "bound_subject": "job", "bound_audiences": "vault"}
KUBERNETES_ROLE = {"bound_service_account_names": "shop", "bound_service_account_namespaces": "prod"}


def _kubernetes_config(draw: Draw) -> Object:
    return {
        "kubernetes_host": "$kubernetes",
        "kubernetes_ca_cert": draw.certificate,
        "disable_local_ca_jwt": True,
    }


def _jwt_config(draw: Draw) -> Object:
    return {"jwt_validation_pubkeys": ["$issuer_key"]} | draw.fields(0.5, bound_issuer=ISSUER, default_role=ROLES[0])


def _jwt_role(draw: Draw) -> Object:
    claims = draw.one({"ref": "heads/*"}, {"ref": ["heads/main", "tags/v1"]}, {"teams": "dev"}, {"/project/path": "s*"})
    options = draw.fields(
        0.3,
        bound_claims=claims,
        bound_subject="",
        bound_audiences=["vault", "other"],
        user_claim="ref",
        claim_mappings={"ref": "ref", "/project/path": "project"},
    )
    return JWT_ROLE | draw.token_settings() | options | {"bound_claims_type": draw.one("string", "glob", "glob")}


def _kubernetes_role(draw: Draw) -> Object:
    options = draw.fields(
        0.5,
        bound_service_account_names=draw.one("*", "shop*", "*-2"),
        bound_service_account_namespaces=draw.one("prod,test", "pr*"),
    )
    return KUBERNETES_ROLE | draw.token_settings() | options | {"audience": "vault" if draw.chance(0.9) else "other"}


def _certificate_role(draw: Draw) -> Object:
    names = draw.fields(
        0.4,
        allowed_common_names=draw.one("client", "cli*", "shop", "shop,client"),
        allowed_dns_sans=draw.one("*.app.example", "client.*", "app.example"),
    )
    return {"certificate": draw.certificate} | draw.token_settings() | names


def _jwt_login(draw: Draw) -> Object:
    return {"jwt": "$jwt:usual" if draw.chance(0.4) else draw.one(*JWTS, FORGED)} | draw.fields(
        0.9, role=draw.one(*ROLES)
    )


def _kubernetes_login(draw: Draw) -> Object:
    return {"jwt": draw.one(*ACCOUNTS, "$account:shop.prod", FORGED), "role": draw.one(*ROLES)}


def _without_token(_: Draw, step: Step) -> Step:
    return replace(step, caller="")


def _with_certificate(draw: Draw, step: Step) -> Step:
    return replace(step, caller="", has_certificate=draw.chance(0.9))


def _setup(draw: Draw) -> Iterator[Step]:
    yield from (enable(draw, method) for method in ("jwt", "kubernetes", "cert"))
    yield Step("POST", "auth/jwt/config", _jwt_config(draw))
    yield Step("POST", "auth/kubernetes/config", _kubernetes_config(draw))
    for role in ROLES:
        yield Step("POST", f"auth/jwt/role/{role}", _jwt_role(draw))
        yield Step("POST", f"auth/kubernetes/role/{role}", _kubernetes_role(draw))
        yield Step("POST", f"auth/cert/certs/{role}", _certificate_role(draw))


@cache
def _crl() -> str:
    now = datetime.now(UTC)
    issuer = x509.Name.from_rfc4514_string("CN=ca")
    revoked = x509.RevokedCertificateBuilder(7, now).build()
    builder = x509.CertificateRevocationListBuilder(issuer, now, now + timedelta(days=1), [], [revoked])
    return builder.sign(Ed25519PrivateKey.generate(), None).public_bytes(Encoding.PEM).decode()


def _roles(base: str, body: Callable[[Draw], Object]) -> Iterator[Generator]:
    yield Generator(f"LIST {base}")
    yield Generator(f"GET {base}/{{}}", ROLES)
    yield Generator(f"POST {base}/{{}}", ROLES, body, weight=2)
    yield Generator(f"DELETE {base}/{{}}", ROLES, weight=0.5)


AREA = Area(
    [
        *_roles("auth/jwt/role", _jwt_role),
        *_roles("auth/kubernetes/role", _kubernetes_role),
        *_roles("auth/cert/certs", _certificate_role),
        Generator("GET auth/cert/config"),
        Generator("POST auth/cert/config", body=lambda draw: {"disable_binding": draw.flag()}),
        *_roles("auth/cert/crls", lambda _: {"crl": _crl()}),
        Generator("GET auth/jwt/config"),
        Generator("POST auth/jwt/config", body=_jwt_config),
        Generator("GET auth/kubernetes/config"),
        Generator("POST auth/kubernetes/config", body=_kubernetes_config),
        Generator("POST auth/jwt/login", body=_jwt_login, adjust=_without_token, weight=6),
        Generator("POST auth/kubernetes/login", body=_kubernetes_login, adjust=_without_token, weight=4),
        Generator(
            "POST auth/cert/login",
            body=lambda draw: draw.fields(0.7, name=draw.one(*ROLES)),
            adjust=_with_certificate,
            weight=4,
        ),
    ],
    _setup,
)
