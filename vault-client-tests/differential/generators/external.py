"""Access to the settings of the auth methods that rely on an external issuer: JWT, Kubernetes and certificates."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from ..step import Object
from .draw import Area, Draw, Generator
from .mounts import enable

ROLES = ("deploy", "test")
JWT_ROLE = {"role_type": "jwt", "user_claim": "sub", "bound_subject": "job", "bound_audiences": "vault"}
KUBERNETES_ROLE = {"bound_service_account_names": "shop", "bound_service_account_namespaces": "prod"}


def _kubernetes_config(draw: Draw) -> Object:
    # No login is generated, so the host is never contacted.
    return {
        "kubernetes_host": "https://127.0.0.1",
        "kubernetes_ca_cert": draw.certificate,
        "disable_local_ca_jwt": True,
    }


def _public_key(certificate: str) -> str:
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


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
        *_roles("auth/jwt/role", lambda _: JWT_ROLE),
        *_roles("auth/kubernetes/role", lambda _: KUBERNETES_ROLE),
        *_roles("auth/cert/certs", lambda draw: {"certificate": draw.certificate, "allowed_common_names": "shop"}),
        Generator("GET auth/cert/config"),
        Generator("POST auth/cert/config", body=lambda draw: {"disable_binding": draw.flag()}),
        *_roles("auth/cert/crls", lambda _: {"crl": _crl()}),
        Generator("GET auth/jwt/config"),
        Generator(
            "POST auth/jwt/config", body=lambda draw: {"jwt_validation_pubkeys": [_public_key(draw.certificate)]}
        ),
        Generator("GET auth/kubernetes/config"),
        Generator("POST auth/kubernetes/config", body=_kubernetes_config),
    ],
    lambda draw: [enable(draw, method) for method in ("jwt", "kubernetes", "cert")],
)
