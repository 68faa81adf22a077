"""The TOTP engine. Its keys have a period of decades, so both servers must return the same codes."""

import base64
import hmac
import time
from collections.abc import Iterator
from dataclasses import replace

from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

PERIOD_SECS = 1_000_000_000
SEEDS = ("JBSWY3DPEHPK3PXP", "mfrggzdfmztwq2lk", "MFRGGZA=", "MFRGGZA")
IMPORTED = ("mail", "Mail", "ops@example.com")
# Each server has its own seed for this key, so nothing requests its codes.
GENERATED = "generated"
# These keys never change, because OpenBao remembers a used code even after its key is replaced.
VALIDATED = ("door", "gate", "safe")


def _settings(draw: Draw) -> Object:
    return draw.fields(0.4, algorithm=draw.one("SHA1", "SHA256", "SHA512", "MD5"), digits=draw.one(6, 8, "8", 7))


def _import(draw: Draw) -> Object:
    seed = draw.one(*SEEDS, *SEEDS, "", "1")
    body = _settings(draw) | draw.fields(0.4, issuer="Shop", account_name="ops", skew=draw.one(0, 1, 1, 2))
    if draw.flag():
        return body | {"key": seed, "period": draw.one(PERIOD_SECS, f"{PERIOD_SECS}s")}
    query = _settings(draw) | draw.fields(0.5, issuer="Big+Shop") | {"secret": seed, "period": PERIOD_SECS}
    label = draw.one("ops", "Mail:ops@example.com", "Big%20Mail%3Aops")
    return {"url": f"otpauth://totp/{label}?" + "&".join(f"{name}={value}" for name, value in query.items())}


def _write(draw: Draw, step: Step) -> Step:
    if GENERATED not in step.path:
        return replace(step, body=_import(draw))
    options = draw.fields(0.3, exported=draw.flag(), qr_size=draw.one(0, 100), key_size=draw.one(0, 10, 32))
    names = draw.fields(0.9, issuer="Shop", account_name="ops@example.com")
    return replace(step, body={"generate": True} | _settings(draw) | options | names)


def _code(draw: Draw) -> Object:
    digest = hmac.digest(base64.b32decode(SEEDS[0]), (int(time.time()) // PERIOD_SECS).to_bytes(8, "big"), "sha1")
    offset = digest[-1] & 0x0F
    code = f"{(int.from_bytes(digest[offset : offset + 4], 'big') & 0x7FFF_FFFF) % 1_000_000:06}"
    return {"code": draw.one(code, code, code, f"{code} ", "123456", "12345", "")}


def _setup(draw: Draw) -> Iterator[Step]:
    yield Step("POST", "sys/mounts/totp", {"type": "totp"})
    for name in (*VALIDATED, *IMPORTED):
        yield Step("POST", f"totp/keys/{name}", {"key": SEEDS[0], "period": PERIOD_SECS, "skew": draw.one(0, 1)})


AREA = Area(
    [
        Generator("LIST totp/keys"),
        Generator("GET totp/keys/{}", (*IMPORTED, GENERATED, UNKNOWN), weight=3),
        Generator("POST totp/keys/{}", (*IMPORTED, GENERATED), adjust=_write, weight=5),
        Generator("DELETE totp/keys/{}", (*IMPORTED, GENERATED)),
        Generator("GET totp/code/{}", (*IMPORTED, *IMPORTED, UNKNOWN), weight=5),
        Generator("POST totp/code/{}", (*VALIDATED, UNKNOWN), _code, weight=2),
    ],
    _setup,
    "totp",
)
