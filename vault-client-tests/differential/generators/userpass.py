"""Users and password logins. A password hash costs as much as 50 other operations, so those steps are rare."""

from collections.abc import Iterator
from dataclasses import replace

from ..step import Object, Step
from .draw import Area, Draw, Generator
from .mounts import enable

USERS = ("ada", "ada", "bob")
USER = "auth/userpass/users/{}"
PASSWORD = "correct horse"


def _password(draw: Draw) -> Object:
    return {"password": PASSWORD if draw.chance(0.75) else draw.one("battery staple", "", "")}


def _user(draw: Draw) -> Object:
    return draw.token_settings() | (_password(draw) if draw.chance(0.08) else {})


def _new_password(draw: Draw) -> Object:
    return _password(draw) | draw.fields(0.2, token_policies=draw.login_policies())


def _new_policies(draw: Draw) -> Object:
    policies = draw.fields(0.9, token_policies=draw.login_policies())
    return policies | draw.fields(0.1, token_bound_cidrs=draw.cidrs(), token_ttl=draw.duration())


def _without_token(_: Draw, step: Step) -> Step:
    return replace(step, caller="")


def _setup(draw: Draw) -> Iterator[Step]:
    yield enable(draw, "userpass")
    yield Step("POST", USER.format("ada"), draw.token_settings() | {"password": PASSWORD})
    yield Step("POST", "auth/userpass/login/ada", {"password": PASSWORD}, caller="")


AREA = Area(
    [
        Generator("LIST auth/userpass/users", weight=3),
        Generator(f"GET {USER}", USERS, weight=4, folds_case=True),
        Generator(f"POST {USER}", USERS, _user, weight=6, folds_case=True),
        Generator(f"DELETE {USER}", USERS, weight=0.2, folds_case=True),
        Generator(f"POST {USER}/password", USERS, _new_password, weight=0.5, folds_case=True),
        Generator(f"POST {USER}/policies", USERS, _new_policies, weight=2, folds_case=True),
        Generator("POST auth/userpass/login/{}", USERS, _password, _without_token, weight=0.7, folds_case=True),
    ],
    _setup,
)
