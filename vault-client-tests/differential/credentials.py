"""JWTs and Kubernetes tokens that both servers receive. Steps refer to them by symbol."""

import contextlib
from collections.abc import Iterator

from pki import Pki
from services import Issuer, Kubernetes, serving

from .step import Object

ISSUER = "https://ci.example"
USUAL_CLAIMS: Object = {"sub": "job", "ref": "heads/main", "project": {"path": "shop/web"}, "teams": ["dev", "ops"]}
JWTS: dict[str, Object] = {
    "$jwt:usual": {},
    "$jwt:tag": {"ref": "tags/v1", "teams": ["ops"]},
    "$jwt:audiences": {"aud": ["other", "vault"]},
    "$jwt:other-subject": {"sub": "Job"},
    "$jwt:other-audience": {"aud": "other"},
    "$jwt:other-issuer": {"iss": "https://other.example"},
    "$jwt:no-ref": {"ref": None},
    "$jwt:expired": {"iat": 1, "nbf": 1, "exp": 2},
}
ACCOUNTS = {
    f"$account:{name}.{namespace}": (name, namespace) for name in ("shop", "shop-2") for namespace in ("prod", "test")
}
FORGED = "$jwt:forged"


@contextlib.contextmanager
def start(pki: Pki) -> Iterator[dict[str, str]]:
    """Serves token reviews, and yields the value of each symbol."""
    issuer, kubernetes = Issuer(ISSUER), Kubernetes()
    with serving(kubernetes, pki):
        yield {
            "$issuer_key": issuer.public_key(),
            "$kubernetes": kubernetes.address,
            FORGED: Kubernetes().token("shop", "prod", **USUAL_CLAIMS, iss=ISSUER),
            **{symbol: issuer.token(**USUAL_CLAIMS | claims) for symbol, claims in JWTS.items()},
            **{symbol: kubernetes.token(*account) for symbol, account in ACCOUNTS.items()},
        }
