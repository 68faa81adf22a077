"""Computes codes as an authenticator app does (RFC 6238)."""

import base64
import hmac
import time
from urllib.parse import parse_qsl, urlsplit


def code(url: str, steps_ahead: int = 0) -> str:
    key = dict(parse_qsl(urlsplit(url).query))
    seed = base64.b32decode(key["secret"] + "=" * (-len(key["secret"]) % 8))
    step = int(time.time()) // int(key["period"]) + steps_ahead
    digest = hmac.digest(seed, step.to_bytes(8, "big"), key["algorithm"].lower())
    offset = digest[-1] & 0x0F
    return f"{int.from_bytes(digest[offset : offset + 4], 'big') & 0x7FFF_FFFF:010}"[-int(key["digits"]) :]
