"""What a vault asks at a login, on loopback and by TLS: an issuer of JSON web tokens, and Kubernetes."""

import contextlib
import json
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm

from pki import Pki

REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"


@dataclass
class Issuer:
    """Signs tokens, and publishes its key in each way that a vault may learn it."""

    address: str = ""
    key: ec.EllipticCurvePrivateKey = field(default_factory=lambda: ec.generate_private_key(ec.SECP256R1()))

    def public_key(self) -> str:
        form = serialization.PublicFormat.SubjectPublicKeyInfo
        return self.key.public_key().public_bytes(serialization.Encoding.PEM, form).decode()

    def token(self, **claims: object) -> str:
        """Of ten minutes, for `vault`; a claim that is `None` is left out."""
        now = int(time.time())
        usual = {"iss": self.address, "sub": "project:a", "aud": "vault", "iat": now, "nbf": now, "exp": now + 600}
        said = {name: claim for name, claim in {**usual, **claims}.items() if claim is not None}
        return jwt.encode(said, self.key, algorithm="ES256", headers={"kid": "1"})

    def answer(self, path: str, _body: Any, _authorization: str | None) -> Any:
        if path == "/keys":
            key = json.loads(ECAlgorithm.to_jwk(self.key.public_key()))
            return {"keys": [{**key, "kid": "1", "use": "sig", "alg": "ES256"}]}
        return {
            "issuer": self.address,
            "jwks_uri": f"{self.address}/keys",
            "authorization_endpoint": f"{self.address}/authorize",
            "token_endpoint": f"{self.address}/token",
            "id_token_signing_alg_values_supported": ["ES256"],
        }


@dataclass
class Kubernetes:
    """Issues tokens for service accounts, and reviews them."""

    address: str = ""
    issuer: Issuer = field(default_factory=lambda: Issuer("https://kubernetes.default.svc.cluster.local"))
    # What was asked, and with which `Authorization`.
    reviewed: list[Any] = field(default_factory=list)
    reviewers: list[str | None] = field(default_factory=list)

    def token(self, account: str, namespace: str, **claims: object) -> str:
        identity = {"namespace": namespace, "serviceaccount": {"name": account, "uid": f"uid-{account}"}}
        subject = f"system:serviceaccount:{namespace}:{account}"
        return self.issuer.token(**{"sub": subject, "aud": ["vault"], "kubernetes.io": identity, **claims})

    def answer(self, path: str, body: Any, authorization: str | None) -> Any:
        if path.startswith("/api/v1/namespaces/"):
            return {"metadata": {"labels": {"team": path.rpartition("/")[2].partition("-")[0]}}}
        assert path == REVIEWS
        self.reviewed.append(body)
        self.reviewers.append(authorization)
        return {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "status": self._review(body["spec"])}

    def _review(self, spec: Any) -> Any:
        try:
            claims = jwt.decode(spec["token"], self.issuer.key.public_key(), ["ES256"], audience=spec.get("audiences"))
        except jwt.InvalidTokenError as error:
            return {"authenticated": False, "error": str(error)}
        account = claims["kubernetes.io"]["serviceaccount"]
        user = {"username": claims["sub"], "uid": account["uid"], "groups": ["system:serviceaccounts"]}
        return {"authenticated": True, "user": user, "audiences": claims["aud"]}


@contextlib.contextmanager
def serving(service: Issuer | Kubernetes, pki: Pki) -> Iterator[None]:
    """Answers what it is asked, at the address that it is given here."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self._send(200, service.answer(self.path, None, None))

        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self._send(201, service.answer(self.path, body, self.headers["Authorization"]))

        def log_message(self, *_: object) -> None:
            """Says nothing."""

        def _send(self, status: int, answer: Any) -> None:
            sent = json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(sent)))
            self.end_headers()
            self.wfile.write(sent)

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki.certificate("server"), pki.key("server"))
    server.socket = context.wrap_socket(server.socket, server_side=True)
    service.address = f"https://127.0.0.1:{server.server_port}"
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield
    finally:
        server.shutdown()
        server.server_close()
