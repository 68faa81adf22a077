"""Has both servers cross-sign the same roots with `sign-self-issued`, and compares what the certificates say."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from .client import Client
from .compare import Mismatches
from .step import Exchange, Object, Response, Step

MOUNT = "crossing"
PATHS = (f"{MOUNT}/root/sign-self-issued", f"{MOUNT}/issuer/old/sign-self-issued")
POLICY = "sys/policies/acl/crossing"
URLS = {"issuing_certificates": "https://example.com/ca", "crl_distribution_points": "https://example.com/crl"}
OWN_CRL = x509.DistributionPoint([x509.UniformResourceIdentifier("https://example.org/crl")], None, None, None)
# Each with whether it is critical.
EXTENSIONS = (
    (x509.SubjectKeyIdentifier(b"chosen"), False),
    (x509.AuthorityKeyIdentifier(b"chosen", None, None), False),
    (x509.SubjectAlternativeName([x509.UniformResourceIdentifier("spiffe://example.consul")]), False),
    (x509.NameConstraints([x509.DNSName("example.org")], None), True),
    (x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH]), False),
    (x509.CRLDistributionPoints([OWN_CRL]), False),
    (x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b"\x05\x00"), False),
)


def results(pair: tuple[Client, Client], reference: str) -> Iterator[tuple[Exchange, Mismatches]]:
    for step in _steps(reference):
        exchange = Exchange(step, *(client.call(step) for client in pair))
        theirs, ours = (_properties(step, response) for response in (exchange.openbao, exchange.vault))
        found = {name: (theirs.get(name), ours.get(name)) for name in theirs | ours}
        yield exchange, {name: values for name, values in found.items() if values[0] != values[1]}


def _steps(reference: str) -> Iterator[Step]:
    yield Step("POST", f"sys/mounts/{MOUNT}", {"type": "pki"})
    for name, key_type in (("old", "ec"), ("other", "ed25519")):
        root = {"common_name": name, "issuer_name": name, "key_type": key_type, "ttl": "24h"}
        yield Step("POST", f"{MOUNT}/root/generate/internal", root)
    repeated = _certificate()
    for path in PATHS:
        # HashiCorp Vault refuses a chain.
        chain = _certificate() + (repeated if reference == "openbao" else "")
        for text in (repeated, chain, _certificate(is_ca=False), _certificate("CN=else"), "junk"):
            yield Step("POST", path, {"certificate": text})
        yield Step("POST", path, {"certificate": _certificate(), "require_matching_certificate_algorithms": True})
        yield Step("POST", path, {"certificate": _certificate(), "issuer_ref": "other"})
        yield Step("POST", f"{MOUNT}/config/urls", URLS)
        repeated = _certificate()
        yield Step("POST", path, {"certificate": repeated})
    yield Step("PUT", POLICY, {"policy": 'path "other" { capabilities = ["read"] }'})
    yield Step("POST", "auth/token/create", {"policies": ["crossing"]}, number=41)
    for pattern in (f"{MOUNT}/*", *PATHS):
        for capabilities in ('"update"', '"update", "sudo"', '"create", "sudo"'):
            yield Step("PUT", POLICY, {"policy": f'path "{pattern}" {{ capabilities = [{capabilities}] }}'})
            yield from (Step("POST", path, {"certificate": repeated}, caller="$token:41") for path in PATHS)
    yield Step("POST", "auth/token/revoke", {"token": "$token:41"})
    yield from (Step("DELETE", path) for path in (POLICY, f"sys/mounts/{MOUNT}"))


def _certificate(issuer: str = "CN=new", *, is_ca: bool = True) -> str:
    """It ends before the issuers of the mount. Only this vault would shorten one that outlasts them."""
    key = ec.generate_private_key(ec.SECP256R1())
    now = datetime.now(UTC)
    name = x509.Name.from_rfc4514_string
    builder = x509.CertificateBuilder(name(issuer), name("CN=new"), key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(hours=12))
    for extension, is_critical in ((x509.BasicConstraints(is_ca, 2 if is_ca else None), True), *EXTENSIONS):
        builder = builder.add_extension(extension, is_critical)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def _properties(step: Step, response: Response) -> Object:
    if step.path not in PATHS or not response.ok:
        return {"status": 200 if response.ok else response.status}
    data = response.raw["data"]
    signed, issuer = (x509.load_pem_x509_certificate(data[name].encode()) for name in ("certificate", "issuing_ca"))
    signed.verify_directly_issued_by(issuer)
    extensions: Object = {each.oid.dotted_string: (each.critical, each.value) for each in signed.extensions}
    # Each server has its own key.
    authority = signed.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
    own = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value.digest
    extensions[authority.oid.dotted_string] = authority.value.key_identifier == own
    return extensions | {
        "status": response.status,
        "fields": sorted(data),
        "names": (signed.subject, signed.issuer),
        "serial": signed.serial_number,
        "key": signed.public_key(),
        "validity": (signed.not_valid_before_utc, signed.not_valid_after_utc),
    }
