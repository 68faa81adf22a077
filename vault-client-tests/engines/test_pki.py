"""The PKI engine with hvac and OpenBao's agent, and the requests of cert-manager."""

from collections.abc import Callable, Iterator
from pathlib import Path

import hvac
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from hvac.exceptions import InvalidPath, InvalidRequest

from caller import Caller
from clients import bao_program
from engines.certificates import ROLE, Until, authority, check_agent, dns_names, verify

HOST = "app.example.test"


@pytest.fixture
def trusted(root: Caller, name: str) -> Iterator[str]:
    with authority(root, name) as certificate:
        yield certificate


def csr(host: str) -> str:
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string(f"CN={host}"))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host)]), critical=False)
    request = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM).decode()


def test_hvac_issues_and_revokes_below_an_intermediate(
    python: hvac.Client, name: str, until: Until, tmp_path: Path
) -> None:
    api, top = python.secrets.pki, f"{name}-root"
    for mount in (top, name):
        python.sys.enable_secrets_engine("pki", path=mount)
    trusted = api.generate_root("internal", "Root", {"ttl": "240h"}, mount_point=top)["data"]["certificate"]
    request = api.generate_intermediate("internal", "Issuing", {"key_type": "ec"}, mount_point=name)["data"]["csr"]
    issuing = api.sign_intermediate(request, "Issuing", {"ttl": "120h"}, mount_point=top)["data"]["certificate"]
    api.set_signed_intermediate(f"{issuing}\n{trusted}", mount_point=name)
    assert api.read_ca_certificate(mount_point=name).strip() == issuing
    assert api.read_ca_certificate_chain(mount_point=name).strip() == f"{issuing}\n{trusted}"

    api.create_or_update_role("web", dict(ROLE), mount_point=name)
    issued = api.generate_certificate("web", HOST, {"alt_names": "www.example.test"}, mount_point=name)["data"]
    chain, serial = "\n".join([issued["certificate"], *issued["ca_chain"]]), issued["serial_number"]
    assert dns_names(chain) == {HOST, "www.example.test"}
    assert verify(tmp_path, trusted, chain, api.read_crl(mount_point=name)) == "OK"
    assert serial in api.list_certificates(mount_point=name)["data"]["keys"]

    revoked_at = api.revoke_certificate(serial, mount_point=name)["data"]["revocation_time"]
    assert api.read_certificate(serial, mount_point=name)["data"]["revocation_time"] == revoked_at
    assert api.tidy({"tidy_cert_store": True, "tidy_revoked_certs": True}, mount_point=name).status_code == 202
    until(lambda: "certificate revoked" in verify(tmp_path, trusted, chain, api.read_crl(mount_point=name)))
    for mount in (top, name):
        python.sys.disable_secrets_engine(mount)


def test_hvac_signs_requests(python: hvac.Client, name: str, trusted: str, tmp_path: Path) -> None:
    api = python.secrets.pki
    signed = api.sign_certificate("web", csr(HOST), HOST, mount_point=name)["data"]["certificate"]
    assert verify(tmp_path, trusted, signed) == "OK"
    with pytest.raises(InvalidRequest, match="not allowed"):
        api.sign_certificate("web", csr("other.test"), HOST, mount_point=name)
    verbatim = api.sign_verbatim(csr("other.test"), extra_params={"ttl": "1h"}, mount_point=name)
    assert dns_names(verbatim["data"]["certificate"]) == {"other.test"}


def test_hvac_manages_settings_roles_and_issuers(python: hvac.Client, name: str, trusted: str) -> None:
    api, url = python.secrets.pki, "http://vault.example.test/crl"
    api.set_urls({"crl_distribution_points": [url]}, mount_point=name)
    assert api.read_urls(mount_point=name)["data"]["crl_distribution_points"] == [url]
    api.set_crl_configuration(expiry="48h", disable=False, mount_point=name)
    assert api.read_crl_configuration(mount_point=name)["data"]["expiry"] == "48h"
    assert api.rotate_crl(mount_point=name)["data"]["success"]

    assert api.list_roles(mount_point=name)["data"]["keys"] == ["web"]
    assert api.read_role("web", mount_point=name)["data"]["allowed_domains"] == ["example.test"]
    api.delete_role("web", mount_point=name)
    with pytest.raises(InvalidPath):
        api.read_role("web", mount_point=name)

    [issuer] = api.list_issuers(mount_point=name)["data"]["keys"]
    api.update_issuer(issuer, {"issuer_name": "first"}, mount_point=name)
    assert api.read_issuer("first", mount_point=name)["data"]["certificate"].strip() == trusted
    exported = api.generate_root("exported", "Second", {"key_type": "ec"}, mount_point=name)["data"]
    assert api.delete_root(mount_point=name)["data"] is None
    api.submit_ca_information(f"{exported['private_key']}\n{exported['certificate']}", mount_point=name)
    assert api.read_ca_certificate(mount_point=name).strip() == exported["certificate"]


def test_cert_manager_sends_every_field_as_text(
    granted: Callable[..., Caller], name: str, trusted: str, tmp_path: Path
) -> None:
    manager = granted(f'path "{name}/sign/web" {{ capabilities = ["update"] }}')
    names = {"common_name": HOST, "alt_names": HOST, "ip_sans": "", "uri_sans": "", "exclude_cn_from_sans": "true"}
    signed = manager.post(f"{name}/sign/web", {**names, "ttl": "1h0m0s", "csr": csr(HOST)}).data()
    assert (signed["issuing_ca"], signed["ca_chain"]) == (trusted, [trusted])
    assert verify(tmp_path, trusted, signed["certificate"]) == "OK"


def test_agent_renews_a_certificate(root: Caller, granted: Callable[..., Caller], until: Until, tmp_path: Path) -> None:
    check_agent(bao_program(), tmp_path, root, granted, until)
