"""Rate limit quotas, and requests that exceed them."""

from collections.abc import Iterator
from dataclasses import replace

from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

ROLES = ("web", "job")
NAMES = ("a", "b", "c", "A", *ROLES)
SECRETS = ("a", "ab", "a/b", "b")
LIMITED = ("secret", "/secret/", "secret/data/a", "secret/data/a*", "secret/data/a/*", "secret/*", UNKNOWN)
# These cover the probes, so their rate is never reached.
UNLIMITED = ("", "/", "sys", "auth/token/create", "auth")


def _quota(draw: Draw) -> Object:
    if draw.chance(0.2):
        return {"path": draw.one(*UNLIMITED), "rate": 100_000} | draw.fields(
            0.3, interval=draw.duration(), inheritable=draw.flag(), role="web"
        )
    path = "auth/approle" if draw.chance(0.2) else draw.one(*LIMITED)
    rates: tuple[float | str, ...] = (1, 2, "3", 0.3, 2.4, 2.6, 0)
    return {"rate": draw.one(*rates), "interval": "1h", "path": path} | draw.fields(0.3, block_interval=draw.duration())


def _with_role(_: Draw, step: Step) -> Step:
    """OpenBao ignores a changed role, so a quota's name decides its role."""
    name = step.path.rpartition("/")[2]
    return replace(step, body=(step.body or {}) | {"path": "auth/approle", "role": name}) if name in ROLES else step


def _config(draw: Draw) -> Object:
    exempt = draw.some(("secret/data/ab", "secret/data/a/", "secret/data/b*"), 0, 2)
    return {"rate_limit_exempt_paths": [*exempt, "sys/quotas/"]} | draw.fields(
        0.5,
        enable_rate_limit_audit_logging=draw.flag(),
        enable_rate_limit_response_headers=draw.flag(),
    )


def _login(draw: Draw) -> Object:
    """A failed login counts too."""
    return {"role_id": draw.one(*ROLES, UNKNOWN), "secret_id": UNKNOWN}


def _setup(draw: Draw) -> Iterator[Step]:
    yield Step("POST", "sys/auth/approle", {"type": "approle"})
    for role in ROLES:
        yield Step("POST", f"auth/approle/role/{role}", {"role_id": role})
    for name in SECRETS:
        yield Step("POST", f"secret/data/{name}", {"data": {"value": name}})
    for name in NAMES:
        yield _with_role(draw, Step("POST", f"sys/quotas/rate-limit/{name}", _quota(draw)))


AREA = Area(
    [
        Generator("LIST sys/quotas/rate-limit"),
        Generator("GET sys/quotas/rate-limit/{}", NAMES),
        Generator("POST sys/quotas/rate-limit/{}", NAMES, _quota, _with_role, weight=5),
        Generator("DELETE sys/quotas/rate-limit/{}", NAMES),
        Generator("GET sys/quotas/config"),
        Generator("POST sys/quotas/config", body=_config),
        Generator("GET secret/data/{}", SECRETS, weight=6),
        Generator("POST auth/approle/login", body=_login, weight=2),
    ],
    _setup,
)
