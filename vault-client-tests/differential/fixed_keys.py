"""Transit keys with the same material on both servers, so that each must accept the results of the other.

A sequence restores them at its start and never rotates or deletes them.
"""

import base64
import hashlib
import json

from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from .step import Object, Step

VERSIONS = (1, 2, 3)
# The numbers of the key types in a backup.
AES_256, P256, ED25519, RSA_2048, CHACHA20, P384, AES_128 = 0, 1, 2, 3, 5, 6, 8
DERIVED: Object = {"derived": True, "kdf": 1}
KEYS: dict[str, Object] = {
    "fixed-aes": {"type": AES_256},
    "fixed-aes128": {"type": AES_128},
    "fixed-chacha": {"type": CHACHA20},
    "fixed-derived": {"type": AES_256} | DERIVED,
    "fixed-convergent": {"type": CHACHA20, "convergent_encryption": True, "convergent_version": -1} | DERIVED,
    "fixed-rsa": {"type": RSA_2048},
    "fixed-ed25519": {"type": ED25519},
    "fixed-derived-ed25519": {"type": ED25519} | DERIVED,
    "fixed-p256": {"type": P256},
    "fixed-p384": {"type": P384},
}
# Probes restore the backups of fixed keys under this name.
COPY = "fixed-copy"
# The first primes above 25, 26, … times 2^1019.
PRIMES = tuple(factor * 2**1019 + offset for factor, offset in enumerate((197, 1125, 287, 309, 55, 1627), 25))
RSA_EXPONENT = 65537
# The vault refuses other hashes for RSA signatures.
RSA_HASHES = ("sha2-256", "sha2-384", "sha2-512")


def is_used_by(step: Step) -> bool:
    return step.path.startswith("transit/") and "/fixed-" in step.path


def backup(name: str) -> str:
    keys = [_version(name, number) for number in VERSIONS]
    policy = KEYS[name] | {
        "name": name,
        "keys": dict(zip(VERSIONS, keys, strict=True)),
        "latest_version": VERSIONS[-1],
        "archive_version": VERSIONS[-1],
        "min_decryption_version": 1,
        "exportable": True,
        "allow_plaintext_backup": True,
    }
    return encode(json.dumps({"policy": policy, "archived_keys": {"keys": [{}, *keys]}}).encode())


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _version(name: str, number: int) -> Object:
    secret, hmac_key = (hashlib.sha256(f"{name} {number} {use}".encode()).digest() for use in ("key", "HMAC"))
    return _material(KEYS[name]["type"], number, secret) | {
        "hmac_key": encode(hmac_key),
        "time": "2020-01-01T00:00:00Z",
        "creation_time": 1_577_836_800,
        "convergent_version": 3 if KEYS[name].get("convergent_encryption") else 0,
    }


def _material(kind: int, number: int, secret: bytes) -> Object:
    if kind == ED25519:
        public = ed25519.Ed25519PrivateKey.from_private_bytes(secret).public_key().public_bytes_raw()
        return {"key": encode(secret + public), "public_key": encode(public)}
    if kind in (P256, P384):
        key = ec.derive_private_key(int.from_bytes(secret), ec.SECP256R1() if kind == P256 else ec.SECP384R1())
        point = key.public_key().public_numbers()
        pem = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
        return {"ec_d": int.from_bytes(secret), "ec_x": point.x, "ec_y": point.y, "public_key": pem}
    if kind == RSA_2048:
        p, q = PRIMES[2 * number - 2 : 2 * number]
        exponent = pow(RSA_EXPONENT, -1, (p - 1) * (q - 1))
        crt = {"Dp": exponent % (p - 1), "Dq": exponent % (q - 1), "Qinv": pow(q, -1, p)}
        return {"rsa_key": {"N": p * q, "E": RSA_EXPONENT, "D": exponent, "Primes": [p, q], "Precomputed": crt}}
    return {"key": encode(secret[:16] if kind == AES_128 else secret)}
