"""Login MFA. A time step lasts decades, so each key has one code. The symbols stand for the latest value."""

from collections.abc import Iterator
from dataclasses import replace

from ..step import ROOT, Object, Step
from .draw import UNKNOWN, Area, Draw, Generator
from .totp import PERIOD_SECS
from .userpass import PASSWORD

METHODS = "identity/mfa/method/totp"
ENFORCEMENTS = "identity/mfa/login-enforcement"
METHOD = "$mfa_method"
MISSING = "00000000-0000-0000-0000-000000000000"
# The delays after wrong codes differ, so the limit is out of reach.
SETTINGS: Object = {"method_name": "app", "issuer": "Shop", "period": PERIOD_SECS, "max_validation_attempts": 999}


def _method(draw: Draw) -> Object:
    return SETTINGS | draw.fields(
        0.25,
        issuer=draw.one("Mail", ""),
        algorithm=draw.one("SHA1", "SHA256", "SHA512", "MD5"),
        digits=draw.one(6, 8, 7),
        skew=draw.one(0, 1, 2),
        key_size=draw.one(0, 32),
        qr_size=draw.one(0, 100),
    )


def _known(draw: Draw, kind: str) -> str:
    return MISSING if draw.chance(0.05) else draw.world.identities[kind][0]


def _enforcement(draw: Draw) -> Object:
    field, target = draw.one(
        ("auth_method_types", "userpass"),
        ("auth_method_accessors", _known(draw, "mount")),
        ("identity_entity_ids", _known(draw, "entity")),
        ("identity_group_ids", _known(draw, "group")),
    )
    return {"mfa_method_ids": [MISSING if draw.chance(0.1) else METHOD], field: [target]}


def _owner(draw: Draw) -> Object:
    return draw.fields(0.95, method_id=METHOD, entity_id=_known(draw, "entity"))


def _answer(draw: Draw) -> Object:
    payload = {draw.one(METHOD, METHOD, "app", MISSING): [draw.one("$mfa_code", "$mfa_code", "$mfa_code", "1")]}
    return {"mfa_request_id": UNKNOWN if draw.chance(0.1) else "$mfa_request", "mfa_payload": payload}


def _mostly_root(draw: Draw, step: Step) -> Step:
    return replace(step, caller=ROOT) if draw.chance(0.6) else step


def _at_method(draw: Draw, step: Step) -> Step:
    if step.method == "POST" or draw.chance(0.7):
        step = replace(step, path=step.path.replace(MISSING, METHOD), spelling="")
    return _mostly_root(draw, step)


def _anonymous(_: Draw, step: Step) -> Step:
    return replace(step, caller="")


def _setup(draw: Draw) -> Iterator[Step]:
    known = draw.world.identities
    yield Step("POST", "sys/auth/userpass", {"type": "userpass"})
    yield Step("GET", "sys/auth/userpass")
    yield Step("POST", "auth/userpass/users/ada", {"password": PASSWORD, "token_policies": "wide", "token_ttl": "5h"})
    yield Step("POST", "identity/entity", {"name": "ada"})
    alias = {"name": "ada", "mount_accessor": known["mount"][0], "canonical_id": known["entity"][0]}
    yield Step("POST", "identity/entity-alias", alias)
    yield Step("POST", "identity/group", {"name": "ops", "member_entity_ids": known["entity"][:1]})
    yield Step("POST", METHODS, SETTINGS)
    # This one applies to nobody, and keeps the method from being deleted.
    yield Step("POST", "identity/group", {"name": "empty"})
    yield Step("POST", f"{ENFORCEMENTS}/idle", {"mfa_method_ids": [METHOD], "identity_group_ids": known["group"][1:]})
    yield Step("POST", f"{ENFORCEMENTS}/staff", _enforcement(draw))


AREA = Area(
    [
        Generator("LIST identity/mfa/method", adjust=_mostly_root),
        Generator("GET identity/mfa/method/{}", (MISSING,), adjust=_at_method),
        Generator(f"LIST {METHODS}", adjust=_mostly_root),
        Generator(f"POST {METHODS}", body=_method, adjust=_mostly_root),
        Generator(f"GET {METHODS}/{{}}", (MISSING,), adjust=_at_method),
        Generator(f"POST {METHODS}/{{}}", (MISSING,), _method, _at_method),
        Generator(f"DELETE {METHODS}/{{}}", (MISSING,), adjust=_at_method),
        Generator(f"POST {METHODS}/generate", body=lambda _: {"method_id": METHOD}, weight=2),
        Generator(f"POST {METHODS}/admin-generate", body=_owner, adjust=_mostly_root, weight=4),
        Generator(f"POST {METHODS}/admin-destroy", body=_owner, adjust=_mostly_root, weight=2),
        Generator(f"LIST {ENFORCEMENTS}", adjust=_mostly_root),
        Generator(f"GET {ENFORCEMENTS}/{{}}", ("staff", UNKNOWN), adjust=_mostly_root),
        Generator(f"POST {ENFORCEMENTS}/{{}}", ("staff",), _enforcement, _mostly_root, weight=3),
        Generator(f"DELETE {ENFORCEMENTS}/{{}}", ("staff", UNKNOWN), adjust=_mostly_root),
        Generator("POST auth/userpass/login/{}", ("ada",), lambda _: {"password": PASSWORD}, _anonymous, weight=2),
        Generator("POST sys/mfa/validate", body=_answer, adjust=_anonymous, weight=5),
    ],
    _setup,
)
