"""Entities, groups and aliases, and a policy with templates and parameter constraints."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from ..step import Object, Step
from .draw import POLICIES, UNKNOWN, Area, Draw, Generator
from .mounts import enable
from .userpass import PASSWORD

NAMES = {"entity": ("ada", "bob", "ci"), "group": ("dev", "ops", "all")}
ALIASES = ("ada", "ADA", "eve", "job")
MOUNTS = ("token", "userpass")
OWN_POLICY = """
path "identity/entity/name/{{identity.entity.name}}" { capabilities = ["read"] }
path "identity/entity/name/{{identity.entity.metadata.team}}" { capabilities = ["read", "update"] }
path "identity/group/name/{{identity.groups.names.dev.metadata.team}}" { capabilities = ["read"] }
path "identity/group/name/*" {
  capabilities = ["update", "delete"]
  allowed_parameters = { "metadata" = [], "policies" = [["dev"], []], "type" = ["int*"], "member_entity_ids" = [] }
}
path "identity/entity" {
  capabilities = ["update"]
  denied_parameters = { "disabled" = [true] }
  required_parameters = ["metadata"]
}
"""


def _id(draw: Draw, resource: str) -> str:
    return draw.recent(draw.world.identities.get(resource, []))


def _ids(draw: Draw, resource: str) -> list[str]:
    return list(dict.fromkeys(_id(draw, resource) for _ in range(draw.one(0, 1, 1, 2))))


def _mount(draw: Draw) -> str:
    return UNKNOWN if draw.chance(0.03) else draw.recent(draw.world.identities.get("mount", []))


def _shared(draw: Draw) -> Object:
    policies = [*draw.some((*POLICIES, "own"), 0, 2), *(["root"] if draw.chance(0.03) else [])]
    return draw.fields(0.4, policies=policies, metadata=draw.fields(0.8, team=draw.one("bob", "ci", "ops")))


def _entity(draw: Draw) -> Object:
    return _shared(draw) | draw.fields(0.2, disabled=draw.chance(0.3))


def _group(draw: Draw) -> Object:
    if draw.chance(0.2):
        return _shared(draw) | {"type": "external"}
    members = {"member_entity_ids": _ids(draw, "entity"), "member_group_ids": _ids(draw, "group")}
    return _shared(draw) | {"type": "internal"} | draw.fields(0.4, **members)


def _alias(draw: Draw, kind: str) -> Object:
    fields = {"name": draw.one(*ALIASES), "mount_accessor": _mount(draw), "canonical_id": _id(draw, kind)}
    return fields | ({"custom_metadata": {"note": draw.one("a", "b")}} if kind == "entity" else {})


def _criteria(draw: Draw, kind: str) -> Object:
    by_alias: Object = {"alias_name": draw.one(*ALIASES), "alias_mount_accessor": _mount(draw)}
    by_id: Object = {"id": _id(draw, kind)}
    by_name: Object = {"name": draw.one(*NAMES[kind])}
    return draw.one(by_id, by_name, {"alias_id": _id(draw, f"{kind}-alias")}, by_alias, by_id | by_name)


def _with_id(resource: str) -> Callable[[Draw, Step], Step]:
    return lambda draw, step: replace(step, path=f"identity/{resource}/id/{_id(draw, resource)}", spelling="")


def _routes(kind: str, body: Callable[[Draw], Object]) -> Iterator[Generator]:
    base, alias, names = f"identity/{kind}", f"{kind}-alias", NAMES[kind]
    yield Generator(f"POST {base}", body=lambda draw: body(draw) | {"name": draw.one(*names)}, weight=2)
    yield Generator(f"LIST {base}/name")
    yield Generator(f"GET {base}/name/{{}}", names, weight=3)
    yield Generator(f"POST {base}/name/{{}}", names, body, weight=4)
    yield Generator(f"DELETE {base}/name/{{}}", names, weight=0.3)
    yield Generator(f"POST {base}-alias", body=lambda draw: _alias(draw, kind), weight=2)
    yield Generator(f"POST identity/lookup/{kind}", body=lambda draw: _criteria(draw, kind), weight=2)
    for resource, update in ((kind, body), (alias, lambda draw: _alias(draw, kind))):
        path, adjust = f"identity/{resource}/id", _with_id(resource)
        yield Generator(f"LIST {path}")
        yield Generator(f"GET {path}/{{}}", (UNKNOWN,), adjust=adjust, weight=2)
        yield Generator(f"POST {path}/{{}}", (UNKNOWN,), update, adjust)
        yield Generator(f"DELETE {path}/{{}}", (UNKNOWN,), adjust=adjust, weight=0.3)


def _batch(draw: Draw) -> Object:
    return {"entity_ids": _ids(draw, "entity")}


def _merge(draw: Draw) -> Object:
    return {"from_entity_ids": [_id(draw, "entity")], "to_entity_id": _id(draw, "entity")}


def _setup(draw: Draw) -> Iterator[Step]:
    """Creates the alias before the login, because the ID and name of an automatic entity differ between the servers."""
    yield enable(draw, "userpass")
    yield from (Step("GET", f"sys/auth/{mount}") for mount in MOUNTS)
    yield Step("POST", "sys/policies/acl/own", {"policy": OWN_POLICY})
    yield Step("POST", "identity/entity", {"name": "ada", "policies": ["own", "wide"], "metadata": {"team": "bob"}})
    owner, mount = _id(draw, "entity"), draw.world.identities["mount"][-1]
    yield Step("POST", "identity/entity-alias", {"name": "ada", "mount_accessor": mount, "canonical_id": owner})
    yield Step("POST", "identity/group", {"name": "dev", "member_entity_ids": [owner], "metadata": {"team": "ops"}})
    yield Step("POST", "identity/group", {"name": "ops", "type": "external"})
    yield Step("POST", "auth/userpass/users/ada", {"password": PASSWORD})
    yield Step("POST", "auth/userpass/login/ada", {"password": PASSWORD}, caller="")


AREA = Area(
    [
        *_routes("entity", _entity),
        *_routes("group", _group),
        Generator("POST identity/entity/batch-delete", body=_batch, weight=0.3),
        Generator("POST identity/entity/merge", body=_merge, weight=0.7),
    ],
    _setup,
)
