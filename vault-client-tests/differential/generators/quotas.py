"""Rate limit quotas, and requests that exceed them."""

from collections.abc import Iterator

from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

NAMES = ("a", "b", "c", "d", "A")
SECRETS = ("a", "ab", "a/b", "b")
LIMITED = ("secret", "/secret/", "secret/data/a", "secret/data/a*", "secret/data/a/*", "secret/*", UNKNOWN)
# These cover quota administration or the probes, so their rate is never reached.
UNLIMITED = ("", "/", "sys", "auth/token/create", "auth")
ROLES = ("web", "job")


def _quota(draw: Draw) -> Object:
    if draw.chance(0.2):
        return {"path": draw.one(*UNLIMITED), "rate": 100_000} | draw.fields(
            0.3, interval=draw.duration(), inheritable=draw.flag(), role="web"
        )
    scope = {"path": "auth/approle", "role": draw.one("", *ROLES)} if draw.chance(0.3) else {"path": draw.one(*LIMITED)}
    rates: tuple[float | str, ...] = (1, 2, "3", 0.3, 2.4, 2.6, 0)
    return {"rate": draw.one(*rates), "interval": "1h", **scope} | draw.fields(0.3, block_interval=draw.duration())


def _config(draw: Draw) -> Object:
    return draw.fields(
        0.5,
        enable_rate_limit_audit_logging=draw.flag(),
        enable_rate_limit_response_headers=draw.flag(),
        rate_limit_exempt_paths=draw.some(("secret/data/ab", "secret/data/a/", "secret/data/b*"), 0, 2),
    )


def _login(draw: Draw) -> Object:
    """A failed login counts too."""
    return {"role_id": draw.one(*ROLES, UNKNOWN), "secret_id": UNKNOWN}


def _setup(draw: Draw) -> Iterator[Step]:
    yield Step("POST", "sys/quotas/config", _config(draw))
    yield Step("POST", "sys/auth/approle", {"type": "approle"})
    for role in ROLES:
        yield Step("POST", f"auth/approle/role/{role}", {"role_id": role})
    for name in SECRETS:
        yield Step("POST", f"secret/data/{name}", {"data": {"value": name}})
    for name in NAMES:
        yield Step("POST", f"sys/quotas/rate-limit/{name}", _quota(draw))


AREA = Area(
    [
        Generator("LIST sys/quotas/rate-limit"),
        Generator("GET sys/quotas/rate-limit/{}", NAMES),
        Generator("POST sys/quotas/rate-limit/{}", NAMES, _quota, weight=5),
        Generator("DELETE sys/quotas/rate-limit/{}", NAMES),
        Generator("GET sys/quotas/config"),
        Generator("POST sys/quotas/config", body=_config),
        Generator("GET secret/data/{}", SECRETS, weight=6),
        Generator("POST auth/approle/login", body=_login, weight=2),
    ],
    _setup,
)
