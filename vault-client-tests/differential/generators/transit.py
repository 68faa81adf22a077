"""The Transit engine. Most requests use the fixed keys, whose results probes send to the other server."""

import hashlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from .. import fixed_keys
from ..fixed_keys import encode
from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

# Sequences create, rotate and delete these.
CREATED = ("app", "app", "App", "signer")
CIPHERS = (*(f"fixed-{name}" for name in ("aes", "aes128", "chacha", "derived", "convergent", "rsa")), "app", "app")
SIGNERS = (*(f"fixed-{name}" for name in ("ed25519", "derived-ed25519", "p256", "p384", "rsa", "rsa")), "signer")
KEYS = (*fixed_keys.KEYS, *CREATED, UNKNOWN)
# Generating an RSA key would take most of a sequence's time.
TYPES = ("aes256-gcm96", "aes128-gcm96", "chacha20-poly1305", "xchacha20-poly1305", "ed25519", "ecdsa-p521")
HASHES = ("sha2-224", "sha2-256", "sha2-384", "sha2-512", "sha3-256", "sha3-512")
EXPORTS = ("encryption-key", "signing-key", "hmac-key", "public-key")
MESSAGES = (b"a", b"the quick brown fox", bytes(range(100)))

Item = Callable[[Draw, str], Object]
Adjust = Callable[[Draw, Step], Step]


def _key(step: Step) -> str:
    return step.path.split("/")[3 if step.path.startswith("transit/datakey/") else 2]


def _bytes(draw: Draw) -> str:
    return draw.one("", "not base64") if draw.chance(0.06) else encode(draw.one(*MESSAGES))


def _version(draw: Draw) -> int:
    return draw.one(0, 1, 2, 2, 3, 4)


def _context(draw: Draw, key: str) -> Object:
    chance = 0.95 if "derived" in key or "convergent" in key else 0.1 if key in fixed_keys.KEYS else 0.7
    return draw.fields(chance, context=encode(draw.one(b"tenant a", b"tenant b")))


def _earlier(draw: Draw, key: str, kind: str) -> Object:
    """Returns a result of the key with the fields that produced it. Sometimes one of them is changed."""
    results = [(name, result) for name, result in draw.world.results if kind in result]
    own = [result for name, result in results if name == key or draw.chance(0.03)]
    if not own or draw.chance(0.05):
        return {kind: draw.one("vault:v1:AAAA", "vault:v9:AAAA", "vault:v1:?", "AAAA"), "input": _bytes(draw)}
    result = draw.one(*own[-4:])
    if kind == "ciphertext":
        return result | (_context(draw, key) if draw.chance(0.1) else {})
    return result | draw.fields(0.15, input=_bytes(draw))


def _plaintext(draw: Draw, key: str) -> Object:
    # With a convergent or RSA key, associated data is a deliberate difference.
    chance = 0.4 if key in CIPHERS[:4] else 0
    return {"plaintext": _bytes(draw)} | _context(draw, key) | draw.fields(chance, associated_data=encode(b"row 7"))


def _ciphertext(draw: Draw, key: str) -> Object:
    return {name: value for name, value in _earlier(draw, key, "ciphertext").items() if name != "input"}


def _rewrapped(draw: Draw, key: str) -> Object:
    """Omits associated data, which only the vault supports here."""
    return {name: value for name, value in _ciphertext(draw, key).items() if name != "associated_data"}


def _input(draw: Draw, key: str) -> Object:
    return {"input": _bytes(draw)} | _context(draw, key)


def _request(item: Item, shared: Callable[[Draw], Object] = lambda _: {}) -> Adjust:
    def adjust(draw: Draw, step: Step) -> Step:
        if draw.chance(0.25):
            batch = [item(draw, _key(step)) | draw.fields(0.3, reference="r") for _ in range(draw.one(1, 2, 3))]
            return replace(step, body={"batch_input": batch} | shared(draw))
        return replace(step, body=item(draw, _key(step)) | shared(draw))

    return adjust


def _using(kinds: set[str], adjust: Adjust) -> Adjust:
    """Mostly redirects the request to a key that has produced one of these kinds of result."""

    def redirect(draw: Draw, step: Step) -> Step:
        keys = [key for key, result in draw.world.results if kinds & set(result)]
        if keys and draw.chance(0.85):
            step = replace(step, path=step.path.replace(_key(step), draw.recent(keys)), spelling="")
        return adjust(draw, step)

    return redirect


def _key_version(draw: Draw) -> Object:
    return draw.fields(0.25, key_version=_version(draw))


def _batch_options(draw: Draw) -> Object:
    return draw.fields(0.3, partial_failure_response_code=draw.one(200, 207))


def _hashes(key: str) -> Sequence[str]:
    return fixed_keys.RSA_HASHES if key == "fixed-rsa" else HASHES


def _signing_options(draw: Draw, key: str) -> Object:
    return _key_version(draw) | draw.fields(
        0.25,
        hash_algorithm=draw.one(*_hashes(key)),
        signature_algorithm=draw.one("pss", "pkcs1v15"),
        marshaling_algorithm=draw.one("asn1", "jws"),
        salt_length=draw.one("auto", "hash", "20"),
    )


def _sign(draw: Draw, step: Step) -> Step:
    if draw.chance(0.15):
        digest = {"input": encode(hashlib.sha256(draw.one(*MESSAGES)).digest()), "prehashed": True}
        return replace(step, body=digest | _context(draw, _key(step)))
    return _request(_input, lambda draw: _signing_options(draw, _key(step)))(draw, step)


def _verify(draw: Draw, step: Step) -> Step:
    is_signer = any(key == _key(step) and "signature" in result for key, result in draw.world.results)
    kind = "signature" if draw.chance(0.85 if is_signer else 0.1) else "hmac"
    item = _earlier(draw, _key(step), kind)
    batch = [{name: value for name, value in item.items() if name in (kind, "input", "context")}] * 2
    return replace(step, body=item | draw.fields(0.2, batch_input=batch))


def _data_key(draw: Draw, step: Step) -> Step:
    bits = draw.fields(0.4, bits=draw.one(128, 256, 512, 100))
    return replace(step, body=_context(draw, _key(step)) | bits | _key_version(draw))


def _new_key(draw: Draw) -> Object:
    derivation: Object = draw.one({}, {}, {}, {"derived": True}, {"derived": True, "convergent_encryption": True})
    return (
        derivation
        | draw.fields(0.4, type=draw.one(*TYPES), auto_rotate_period=draw.duration())
        | draw.fields(0.6, exportable=True, allow_plaintext_backup=True)
    )


def _configuration(draw: Draw) -> Object:
    flags = {name: draw.chance(0.8) for name in ("deletion_allowed", "exportable", "allow_plaintext_backup")}
    minimum = _version(draw)
    versions = {"min_decryption_version": minimum, "min_encryption_version": draw.one(minimum, _version(draw))}
    return draw.fields(0.55, **versions, **flags)


def _restore(draw: Draw) -> Object:
    backups = [result["backup"] for key, result in draw.world.results if "backup" in result and key in CREATED]
    return {"backup": draw.recent(backups)} | draw.fields(0.6, force=True)


def _format(draw: Draw) -> Object:
    return draw.fields(0.5, format=draw.one("hex", "base64", "base64", UNKNOWN))


def _digest(draw: Draw) -> Object:
    return {"input": _bytes(draw)} | _format(draw) | draw.fields(0.4, algorithm=draw.one(*HASHES, UNKNOWN))


def _random(draw: Draw) -> Object:
    return _format(draw) | draw.fields(0.4, bytes=draw.one(0, 1, 100))


def _pairs(first: Sequence[str], second: Sequence[str]) -> list[str]:
    return [f"{one}/{other}" for one in first for other in second]


def _setup(draw: Draw) -> Iterator[Step]:
    yield Step("POST", "sys/mounts/transit", {"type": "transit"})
    for name in fixed_keys.KEYS:
        yield Step("POST", f"transit/restore/{name}", {"backup": fixed_keys.backup(name)})
    yield Step("POST", "transit/keys/app", _new_key(draw) | {"type": draw.one(*TYPES[:4])})
    limits = {"min_decryption_version": 2, "min_encryption_version": 2}
    yield from (Step("POST", f"transit/keys/{name}/config", limits) for name in draw.some(list(fixed_keys.KEYS), 2, 4))
    yield Step("POST", "transit/keys/app/config", {"deletion_allowed": draw.flag()})
    signer = {"type": draw.one(*TYPES[4:]), "exportable": True, "allow_plaintext_backup": True}
    yield Step("POST", "transit/keys/signer", signer)
    yield Step("GET", "transit/backup/signer")


SIGNERS_WITH_HASH = [f"{key}/{name}" for key in SIGNERS for name in _hashes(key)]
DECRYPT = _using({"ciphertext"}, _request(_ciphertext, _batch_options))
REWRAP = _using({"ciphertext"}, _request(_rewrapped, _key_version))
VERIFY = _using({"signature", "hmac"}, _verify)

AREA = Area(
    [
        Generator("LIST transit/keys"),
        Generator("GET transit/keys/{}", KEYS, weight=2),
        Generator("POST transit/keys/{}", CREATED, _new_key, weight=2),
        Generator("DELETE transit/keys/{}", (*CREATED, UNKNOWN)),
        Generator("POST transit/keys/{}/rotate", (*CREATED, UNKNOWN), weight=2),
        Generator("POST transit/keys/{}/config", (*KEYS, *CREATED, *CREATED), _configuration, weight=4),
        Generator("POST transit/keys/{}/trim", KEYS, lambda draw: {"min_available_version": _version(draw)}, weight=2),
        Generator("GET transit/config/keys", weight=0.4),
        Generator("POST transit/config/keys", body=lambda draw: {"disable_upsert": draw.flag()}, weight=0.4),
        Generator(
            "POST transit/encrypt/{}",
            (*CIPHERS, *CIPHERS, "App", "fixed-p256"),
            adjust=_request(_plaintext, lambda draw: _key_version(draw) | _batch_options(draw)),
            weight=12,
        ),
        Generator("POST transit/decrypt/{}", CIPHERS, adjust=DECRYPT, weight=7),
        Generator("POST transit/rewrap/{}", CIPHERS, adjust=REWRAP, weight=4),
        Generator("POST transit/datakey/plaintext/{}", CIPHERS, adjust=_data_key),
        Generator("POST transit/datakey/wrapped/{}", CIPHERS, adjust=_data_key),
        Generator("POST transit/sign/{}", (*SIGNERS, "fixed-aes"), adjust=_sign, weight=7),
        Generator("POST transit/sign/{}/{}", SIGNERS_WITH_HASH, adjust=_request(_input), weight=2),
        Generator("POST transit/hmac/{}", KEYS, adjust=_request(_input, _key_version), weight=3),
        Generator("POST transit/hmac/{}/{}", _pairs(KEYS, HASHES), adjust=_request(_input)),
        Generator("POST transit/verify/{}", (*SIGNERS, "fixed-aes", "app"), adjust=VERIFY, weight=5),
        Generator("POST transit/verify/{}/{}", _pairs(SIGNERS, ("sha2-256", "sha2-512")), adjust=VERIFY),
        Generator("POST transit/hash", body=_digest),
        Generator("POST transit/hash/{}", (*HASHES, UNKNOWN), _digest, weight=0.5),
        Generator("POST transit/random", body=_random, weight=0.5),
        Generator("POST transit/random/{}", ("16", "platform", "all", UNKNOWN), _random, weight=0.5),
        Generator("POST transit/random/{}/{}", ("platform/8", "all/64"), _random, weight=0.5),
        Generator("POST sys/tools/hash", body=_digest, weight=0.5),
        Generator("POST sys/tools/hash/{}", (*HASHES, UNKNOWN), _digest, weight=0.5),
        Generator("POST sys/tools/random", body=_random, weight=0.5),
        Generator("POST sys/tools/random/{}", ("16", "platform", "all/64", UNKNOWN), _random, weight=0.5),
        Generator("GET transit/export/{}/{}", _pairs(EXPORTS, KEYS), weight=2),
        Generator("GET transit/export/{}/{}/{}", _pairs(_pairs(EXPORTS, KEYS), ("1", "v2", "latest", "9")), weight=2),
        Generator("GET transit/export/public-key/{}", KEYS, weight=0.5),
        Generator("GET transit/export/public-key/{}/{}", _pairs(KEYS, ("1", "latest")), weight=0.5),
        Generator("GET transit/backup/{}", (*KEYS, *CREATED, *CREATED), weight=3),
        Generator("POST transit/restore", body=_restore),
        Generator("POST transit/restore/{}", CREATED, _restore),
    ],
    _setup,
    mount="transit",
)
