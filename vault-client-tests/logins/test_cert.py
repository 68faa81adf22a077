"""Machines with a certificate: the connection asks for one and does without."""

import ssl
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography import x509

from caller import Caller, token_of
from pattern import having, like
from pki import Pki
from shapes import AUTH, ROLE_TOKEN, TOKEN, holding, policies
from target import by_target

ByTls = Callable[[str | None], Caller]
VERSION_1 = Path(__file__).resolve().parents[2] / "crates/sql/tests/vectors/x509_v1"


@pytest.fixture
def role(by_tls: ByTls, pki: Pki, name: str) -> str:
    """The name of one for what the authority issued to `client`."""
    settings = {"certificate": pki.text("ca"), "allowed_common_names": "client", "token_policies": "default"}
    by_tls(None).post(f"auth/cert/certs/{name}", {**settings, "token_ttl": "10m"}).expect_nothing()
    return name


def test_a_certificate_logs_in(by_tls: ByTls, role: str) -> None:
    answer = by_tls("client").with_token(None).post("auth/cert/login", {"name": role})
    identity = having(cert_name=role, common_name="client")
    auth = answer.expect_auth(AUTH.but(metadata=identity, orphan=True, lease_duration=600, **policies("default")))
    told = TOKEN.but(meta=identity, orphan=True, path="auth/cert/login")
    by_tls("client").with_token(auth["client_token"]).get("auth/token/lookup-self").expect_data(told)


def test_no_certificate_and_a_stranger_s_are_refused(by_tls: ByTls, role: str) -> None:
    for certificate in (None, "stranger"):
        by_tls(certificate).with_token(None).post("auth/cert/login", {"name": role}).expect_error(400)
    by_tls("client").with_token(None).post("auth/cert/login", {"name": "no-such-role"}).expect_error(400)


def test_names_are_bound(by_tls: ByTls, role: str) -> None:
    client = by_tls("client").with_token(None)
    for bound, is_taken in (
        ({"allowed_common_names": "other"}, False),
        ({"allowed_common_names": "", "allowed_dns_sans": "*.app.example"}, True),
        ({"allowed_dns_sans": "other.example"}, False),
    ):
        by_tls(None).post(f"auth/cert/certs/{role}", bound).expect_done()
        client.post("auth/cert/login", {"name": role}).expect_status(200 if is_taken else 400)


def test_a_role_may_name_the_certificate_itself(by_tls: ByTls, pki: Pki, name: str) -> None:
    by_tls(None).post(f"auth/cert/certs/{name}", {"certificate": pki.text("client")}).expect_nothing()
    by_tls("client").with_token(None).post("auth/cert/login", {"name": name}).expect_status(200)


def test_a_role_comes_back_as_it_was_made(by_tls: ByTls, role: str) -> None:
    root = by_tls(None)
    path = f"auth/cert/certs/{role}"
    own = {"certificate": like("BEGIN CERTIFICATE"), "allowed_common_names": ["client"]}
    expected = {**ROLE_TOKEN, **own, "token_policies": ["default"], "token_ttl": 600}
    root.get(path).expect_data(having(**expected))
    root.list("auth/cert/certs").expect_data({"keys": holding(role)})
    for _ in range(2):
        root.delete(path).expect_nothing()
    root.get(path).expect_missing()
    root.post(path, {"certificate": "none"}).expect_error(400)


def test_everything_else_does_without_a_certificate(by_tls: ByTls) -> None:
    by_tls(None).get("auth/token/lookup-self").expect_status(200)
    by_tls("client").get("auth/token/lookup-self").expect_status(200)


def test_a_token_renews_only_with_its_certificate(by_tls: ByTls, role: str) -> None:
    token = token_of(by_tls("client").with_token(None).post("auth/cert/login", {"name": role}))
    for certificate in (None, "stranger"):
        by_tls(certificate).with_token(token).post("auth/token/renew-self").expect_status(400, 500)
    by_tls("client").with_token(token).post("auth/token/renew-self").expect_status(200)


def test_the_display_name_defaults_to_the_role_name(by_tls: ByTls, role: str) -> None:
    assert by_tls(None).get(f"auth/cert/certs/{role}").data()["display_name"] == role
    token = token_of(by_tls("client").with_token(None).post("auth/cert/login", {"name": role}))
    assert by_tls(None).with_token(token).get("auth/token/lookup-self").data()["display_name"] == f"cert-{role}"


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_version_1_certificate_does_not_abort_the_handshake(
    by_tls: ByTls, role: str, version: ssl.TLSVersion
) -> None:
    client = by_tls(None)
    client.tls.maximum_version = version
    client.tls.load_cert_chain(VERSION_1 / "server.pem", VERSION_1 / "server.key")
    client.get("auth/token/lookup-self").expect_status(200)
    refusal = by_target(openbao=like("."), vault=like("version 3"), because="the vault names the remedy")
    client.with_token(None).post("auth/cert/login", {"name": role}).expect_error(400, refusal)


@pytest.mark.parametrize("is_enabled", [True, False])
def test_alias_metadata_fills_policy_templates(by_tls: ByTls, pki: Pki, name: str, *, is_enabled: bool) -> None:
    root = by_tls(None)
    root.post(f"sys/auth/{name}", {"type": "cert"}).expect_nothing()
    root.post(f"auth/{name}/config", {"enable_identity_alias_metadata": is_enabled}).expect_nothing()
    accessor = root.get("sys/auth").data()[f"{name}/"]["accessor"]
    certificate = x509.load_pem_x509_certificate(pki.text("client").encode())
    key_id = certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value.digest
    values = {
        "cert_name": "web",
        "common_name": "client",
        "serial_number": str(certificate.serial_number),
        "subject_key_id": key_id.hex(":"),
        "2-1-1-1": "shop",
    }
    template = "/".join(f"{{{{identity.entity.aliases.{accessor}.metadata.{key}}}}}" for key in values)
    rule = f'path "secret/data/{template}" {{ capabilities = ["create", "update"] }}'
    root.put(f"sys/policies/acl/{name}", {"policy": rule}).expect_nothing()
    role = {"certificate": pki.text("ca"), "allowed_metadata_extensions": "2.1.1.1", "token_policies": name}
    root.post(f"auth/{name}/certs/web", role).expect_nothing()

    client = by_tls("client").with_token(None)
    client = client.with_token(token_of(client.post(f"auth/{name}/login", {"name": "Web"})))
    client.put(f"secret/data/{'/'.join(values.values())}", {"data": {}}).expect_status(200 if is_enabled else 403)
    client.post("auth/token/renew-self", {}).expect_status(200)
    root.delete(f"sys/auth/{name}").expect_nothing()
