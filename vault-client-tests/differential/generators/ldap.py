"""LDAP configuration, mappings and logins. Both servers use one OpenLDAP directory."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import slapd
from pki import Pki

from ..step import Object, Step
from .draw import Area, Draw, Generator
from .mounts import enable

GROUPS = ("unix", "unix", "staff", "local")
USERS = ("ada", "ada", "bob", "eve")
GROUP, USER = "auth/ldap/groups/{}", "auth/ldap/users/{}"


@contextlib.contextmanager
def _directory(scratch: Path, pki: Pki) -> Iterator[dict[str, str]]:
    with slapd.running(scratch, pki) as url:
        yield {"$ldap_url": url}


def _config(draw: Draw) -> Object:
    return draw.token_settings() | draw.fields(
        0.2,
        userattr=draw.one("uid", "CN"),
        userfilter=draw.one("({{.UserAttr}}={{.Username}})", "(&({{.UserAttr}}={{.Username}})(mail=a*))"),
        groupfilter=draw.one("(memberUid={{.Username}})", "(member={{.UserDN}})", "(cn=*)"),
        username_as_alias=draw.flag(),
        anonymous_group_search=draw.flag(),
        max_page_size=draw.one(-1, 0, 1),
        request_timeout=draw.one("1m", "20"),
    )


def _group(draw: Draw) -> Object:
    return draw.fields(0.9, policies=draw.policies(root=0))


def _user(draw: Draw) -> Object:
    return _group(draw) | draw.fields(0.6, groups=draw.one("", "local", "Staff, local"))


def _with_password(draw: Draw, step: Step) -> Step:
    password = f"password-of-{step.path.rpartition('/')[2]}" if draw.chance(0.9) else "wrong"
    return replace(step, caller="", body={"password": password})


def _setup(draw: Draw) -> Iterator[Step]:
    yield enable(draw, "ldap")
    yield Step("POST", "auth/ldap/config", {"url": "$ldap_url", **slapd.CONFIG})
    yield Step("POST", GROUP.format("unix"), _group(draw))
    yield Step("POST", "auth/ldap/login/ada", {"password": "password-of-ada"}, caller="")


AREA = Area(
    [
        Generator("GET auth/ldap/config"),
        Generator("POST auth/ldap/config", body=_config, weight=2),
        Generator("LIST auth/ldap/groups"),
        Generator(f"GET {GROUP}", GROUPS, folds_case=True),
        Generator(f"POST {GROUP}", GROUPS, _group, weight=2, folds_case=True),
        Generator(f"DELETE {GROUP}", GROUPS, weight=0.5),
        Generator("LIST auth/ldap/users"),
        Generator(f"GET {USER}", USERS, folds_case=True),
        Generator(f"POST {USER}", USERS, _user, weight=2, folds_case=True),
        Generator(f"DELETE {USER}", USERS, weight=0.5),
        Generator("POST auth/ldap/login/{}", USERS, adjust=_with_password, weight=5),
    ],
    _setup,
    service=_directory,
)
