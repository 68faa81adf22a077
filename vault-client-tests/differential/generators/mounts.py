"""Mounts, their tuning, and the status endpoints."""

from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

AUTH_MOUNTS = ("token", "approle", "approle")
SECRET_MOUNTS = ("secret", "secret", UNKNOWN)


def lease_limits(draw: Draw) -> Object:
    """Always sets the default TTL, because an auth method's own default differs deliberately."""
    default_hours, max_hours = sorted(draw.some((1, 3, 48, 768, 900, 2000), 2, 2))
    return {"default_lease_ttl": f"{default_hours}h", "max_lease_ttl": f"{max_hours}h"}


def tuning(draw: Draw) -> Object:
    return draw.fields(0.8, **lease_limits(draw))


def enable(draw: Draw, method: str) -> Step:
    return Step("POST", f"sys/auth/{method}", _auth_mount(draw, method))


def _auth_mount(draw: Draw, method: str = "approle") -> Object:
    return {"type": method, "config": lease_limits(draw)}


AREA = Area(
    [
        *(Generator(f"GET sys/{name}", weight=0.4) for name in ("health", "seal-status", "leader", "init")),
        Generator("GET sys/internal/ui/mounts/{}", ("secret", "secret/data/app", UNKNOWN)),
        Generator("GET sys/mounts"),
        Generator("GET sys/mounts/{}", SECRET_MOUNTS),
        # The vault has exactly one KV mount, so these two never change the mount table.
        Generator("POST sys/mounts/{}", ("secret",), lambda _: {"type": "kv-v2"}),
        Generator("DELETE sys/mounts/{}", (UNKNOWN,)),
        Generator("GET sys/mounts/{}/tune", SECRET_MOUNTS),
        Generator("POST sys/mounts/{}/tune", SECRET_MOUNTS, lease_limits),
        Generator("GET sys/mounts/auth/{}", AUTH_MOUNTS),
        Generator("GET sys/mounts/auth/{}/tune", AUTH_MOUNTS),
        Generator("POST sys/mounts/auth/{}/tune", AUTH_MOUNTS, tuning),
        Generator("GET sys/auth"),
        Generator("GET sys/auth/{}", AUTH_MOUNTS),
        Generator("POST sys/auth/{}", AUTH_MOUNTS, _auth_mount),
        Generator("DELETE sys/auth/{}", AUTH_MOUNTS, weight=0.5),
        Generator("GET sys/auth/{}/tune", AUTH_MOUNTS),
        Generator("POST sys/auth/{}/tune", AUTH_MOUNTS, tuning),
    ],
    lambda draw: [enable(draw, "approle")],
)
