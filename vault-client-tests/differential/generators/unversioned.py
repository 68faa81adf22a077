"""KV version 1 and the cubbyhole."""

from collections.abc import Iterator

from ..step import Object, Step
from .draw import Area, Draw, Generator
from .kv import VALUES, as_scan

# Stands for any version 1 mount in the vault's routing table, and is a valid path too.
MOUNT = "KV_V1"
SECRETS = ("app/db", "app/db", "app", "App/db", "app/é 1+%/key")
FOLDERS = ("app", "App", "app/db")


def _value(draw: Draw) -> Object:
    return {key: draw.one(*VALUES) for key in draw.some("abc", 0, 2)} | draw.fields(0.2, ttl="2h")


def _routes(mount: str) -> Iterator[Generator]:
    yield Generator(f"GET {mount}/{{}}", SECRETS, weight=3)
    yield Generator(f"POST {mount}/{{}}", SECRETS, _value, weight=4)
    yield Generator(f"DELETE {mount}/{{}}", SECRETS)
    yield Generator(f"LIST {mount}")
    yield Generator(f"LIST {mount}/{{}}", FOLDERS)
    if mount != "cubbyhole":
        yield Generator(f"LIST {mount}", adjust=as_scan)


AREA = Area(
    [*_routes(MOUNT), *_routes("cubbyhole"), Generator("GET cubbyhole/response", weight=0.3)],
    lambda _: [Step("POST", f"sys/mounts/{MOUNT}", {"type": "kv"})],
)
