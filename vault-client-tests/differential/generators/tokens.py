"""Token creation, lookup, renewal and revocation."""

from collections.abc import Iterator

from ..step import Object, Step, accessor_of
from .draw import Area, Draw, Generator
from .mounts import lease_limits


def token_request(draw: Draw) -> Object:
    return (
        draw.fields(0.55, policies=draw.policies())
        | draw.fields(0.3, ttl=_duration_text(draw), explicit_max_ttl=_duration_text(draw))
        | draw.fields(
            0.15,
            period=_duration_text(draw),
            num_uses=draw.uses(),
            renewable=draw.flag(),
            no_parent=draw.flag(),
            no_default_policy=draw.flag(),
            display_name=draw.one("job", "Build 7"),
            meta={"team": "a"},
            type=draw.one("batch", "batch", "service"),
        )
    )


def _duration_text(draw: Draw) -> str:
    return str(draw.duration())


def _increment(draw: Draw) -> Object:
    return draw.fields(0.6, increment=draw.duration())


def _token(draw: Draw) -> Object:
    return {"token": draw.token()}


def _accessor(draw: Draw) -> Object:
    return {"accessor": accessor_of(draw.token())}


def _setup(draw: Draw) -> Iterator[Step]:
    if draw.chance(0.4):
        yield Step("POST", "sys/auth/token/tune", lease_limits(draw))
    for _ in range(3):
        yield Step("POST", "auth/token/create", {"policies": draw.stored_policies()})


AREA = Area(
    [
        Generator("POST auth/token/create", body=token_request, weight=4),
        Generator("POST auth/token/create-orphan", body=token_request, weight=1.5),
        Generator("GET auth/token/lookup-self"),
        Generator("POST auth/token/lookup-self", weight=0.5),
        Generator("POST auth/token/lookup", body=_token),
        Generator("POST auth/token/lookup-accessor", body=_accessor),
        Generator("POST auth/token/renew-self", body=_increment, weight=3),
        Generator("POST auth/token/renew", body=lambda draw: _token(draw) | _increment(draw), weight=2),
        Generator("POST auth/token/renew-accessor", body=lambda draw: _accessor(draw) | _increment(draw)),
        Generator("POST auth/token/revoke-self", weight=0.3),
        Generator("POST auth/token/revoke", body=_token, weight=0.4),
        Generator("POST auth/token/revoke-accessor", body=_accessor, weight=0.4),
        Generator("POST auth/token/revoke-orphan", body=_token, weight=0.4),
        Generator("POST auth/token/tidy", weight=0.1),
        Generator("LIST auth/token/accessors", weight=0.4),
    ],
    _setup,
)
