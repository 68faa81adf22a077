"""Token roles, and tokens that are created with them."""

from collections.abc import Iterator

from ..step import Object, Step
from .draw import Area, Draw, Generator
from .tokens import token_request

ROLES = ("ci", "nomad", "CI")
GLOBS = ("dev*", "*i*", "*-ops", "d*", "*")


def _role(draw: Draw) -> Object:
    if draw.chance(0.08):
        return {"token_type": "batch", "orphan": True, "renewable": False, "token_period": 0, "token_num_uses": 0}
    return draw.fields(
        0.1, disallowed_policies=draw.policies(), disallowed_policies_glob=draw.some(GLOBS, 0, 1)
    ) | draw.fields(
        0.22,
        # OpenBao drops all other names from a list that contains `root`.
        allowed_policies=["root"] if draw.chance(0.05) else draw.policies(root=0),
        allowed_policies_glob=draw.some(GLOBS, 0, 2),
        orphan=draw.flag(),
        renewable=draw.flag(),
        path_suffix=draw.one("", "rev-1"),
        token_period=draw.duration(),
        token_explicit_max_ttl=draw.duration(),
        token_num_uses=draw.uses(),
        token_bound_cidrs=draw.cidrs(),
        token_no_default_policy=draw.flag(),
        token_type=draw.one("service", "default-batch", "default-service"),
    )


def _setup(draw: Draw) -> Iterator[Step]:
    for name in ROLES[:2]:
        yield Step("POST", f"auth/token/roles/{name}", _role(draw))


AREA = Area(
    [
        Generator("LIST auth/token/roles"),
        Generator("GET auth/token/roles/{}", ROLES),
        Generator("POST auth/token/roles/{}", ROLES, _role, weight=4),
        Generator("DELETE auth/token/roles/{}", ROLES, weight=0.6),
        Generator("POST auth/token/create/{}", ROLES, token_request, weight=10),
    ],
    _setup,
)
