"""Response wrapping, and wrapping tokens in the places of ordinary ones."""

from dataclasses import replace

from ..step import Object, Step, accessor_of
from .draw import Area, Draw, Generator
from .tokens import token_request


def _wrapping(draw: Draw) -> str:
    return draw.recent(draw.world.stale if draw.chance(0.15) else draw.world.wrappings)


def _as_caller(draw: Draw, step: Step) -> Step:
    return replace(step, caller=_wrapping(draw))


def _present(draw: Draw, step: Step) -> Step:
    """Sends a wrapping token as the client token, or in the body with or without a client token."""
    if draw.chance(0.3):
        return _as_caller(draw, step)
    token = draw.token() if draw.chance(0.05) else _wrapping(draw)
    return replace(step, body={"token": token}, caller="" if draw.chance(0.15) else step.caller)


def _accessor(draw: Draw) -> Object:
    return {"accessor": accessor_of(_wrapping(draw))}


AREA = Area(
    [
        Generator("POST sys/wrapping/wrap", body=lambda draw: {"n": draw.one(1, 2, 3)}, weight=4, wrapped=0.9),
        Generator("POST sys/wrapping/unwrap", adjust=_present, weight=5, wrapped=0.2),
        Generator("POST sys/wrapping/rewrap", adjust=_present, weight=3, wrapped=0.2),
        Generator("POST sys/wrapping/lookup", adjust=_present, weight=2),
        Generator("GET sys/wrapping/lookup", adjust=_as_caller),
        Generator("POST auth/token/create", body=token_request, weight=3, wrapped=1),
        Generator("GET secret/data/{}", ("app", "app", "absent"), weight=2, wrapped=1),
        Generator("LIST secret/metadata", wrapped=1),
        Generator("GET secret/data/{}", ("app",), adjust=_as_caller, weight=0.3),
        Generator("POST auth/token/revoke", body=lambda draw: {"token": _wrapping(draw)}, weight=0.5),
        Generator("POST auth/token/revoke-accessor", body=_accessor, weight=0.5),
    ],
    lambda _: [Step("POST", "secret/data/app", {"data": {"key": "value"}})],
)
