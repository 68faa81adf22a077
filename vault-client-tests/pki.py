"""An authority for the time of a run, with a server's certificate and clients' ones, as files."""

import datetime
import ipaddress
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

LOOPBACK = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]


@dataclass(frozen=True)
class Pki:
    """Where the files are: `NAME.pem` and `NAME.key`."""

    folder: Path

    def certificate(self, name: str) -> Path:
        return self.folder / f"{name}.pem"

    def key(self, name: str) -> Path:
        return self.folder / f"{name}.key"

    def text(self, name: str) -> str:
        return self.certificate(name).read_text()


@dataclass(frozen=True)
class _Issued:
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey


def make(folder: Path) -> Pki:
    """`ca` issued `server` and `client`; `stranger` comes from an authority that nobody knows."""
    folder.mkdir(parents=True, exist_ok=True)
    pki = Pki(folder)
    authority = _issue(pki, "ca", None, [], is_authority=True)
    other = _issue(pki, "other-ca", None, [], is_authority=True)
    _issue(pki, "server", authority, LOOPBACK)
    _issue(pki, "client", authority, [x509.DNSName("client.app.example")])
    _issue(pki, "stranger", other, [])
    return pki


def _issue(
    pki: Pki, name: str, issuer: _Issued | None, names: list[x509.GeneralName], *, is_authority: bool = False
) -> _Issued:
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    signer = issuer.key if issuer else key
    now = datetime.datetime.now(datetime.UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer.certificate.subject if issuer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(hours=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    if not is_authority:
        usage = ExtendedKeyUsageOID.SERVER_AUTH if name == "server" else ExtendedKeyUsageOID.CLIENT_AUTH
        builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
    if name == "client":
        team = x509.UnrecognizedExtension(x509.ObjectIdentifier("2.1.1.1"), b"\x0c\x04shop")
        builder = builder.add_extension(team, critical=False)
    certificate = builder.sign(signer, hashes.SHA256())
    pki.certificate(name).write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    pki.key(name).write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return _Issued(certificate, key)
