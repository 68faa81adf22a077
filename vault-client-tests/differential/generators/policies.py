"""ACL policies and capability queries."""

import json
from collections.abc import Iterator

from ..step import Object, Step, accessor_of
from .draw import POLICIES, Area, Draw, Generator

CAPABILITIES = ("create", "read", "update", "patch", "delete", "list")


def _policy(draw: Draw) -> Object:
    """Combines broad grants with narrow exceptions, so that requests fall on both sides of each rule."""
    broad = ["*"] if draw.chance(0.3) else draw.some(("auth/*", "sys/*", "secret/*", "KV_V1/*"), 3, 4)
    broad += [f"{draw.mount}/*"] if draw.mount and draw.chance(0.9) else []
    rules = [(path, _capabilities(draw, 0.85)) for path in broad]
    for _ in range(draw.one(1, 3, 6)):
        rules.append((_pattern(draw), ["deny"] if draw.chance(0.25) else _capabilities(draw, 0.5)))
    lines = (f'path "{path}" {{ capabilities = {json.dumps(capabilities)} }}' for path, capabilities in rules)
    return {"policy": "\n".join(lines)}


def _capabilities(draw: Draw, probability: float) -> list[str]:
    return [name for name in CAPABILITIES if draw.chance(probability)] + (["sudo"] if draw.chance(0.3) else [])


def _pattern(draw: Draw) -> str:
    segments = ["+" if draw.chance(0.12) else segment for segment in draw.path().split("/")]
    if "+" in segments:
        # A literal `+` before the first wildcard would show the deliberate difference "Rule precedence".
        segments[next(index for index, segment in enumerate(segments) if "+" in segment)] = "+"
    path = "/".join(segments)
    patterns = (path, path, path, f"{path}/", f"{path}/*", f"{path}*", f"{path[:-1]}*", f"{path.rpartition('/')[0]}/*")
    return draw.one(*patterns).replace("+*", "*")


def _paths(draw: Draw) -> Object:
    return {"paths": [draw.path() + draw.one("", "", "", "/") for _ in range(draw.one(1, 4))]}


def _setup(draw: Draw) -> Iterator[Step]:
    for name in POLICIES:
        yield Step("POST", f"sys/policies/acl/{name}", _policy(draw))


def _management(base: str) -> Iterator[Generator]:
    yield Generator(f"LIST {base}")
    yield Generator(f"GET {base}/{{}}", POLICIES, folds_case=True)
    yield Generator(f"POST {base}/{{}}", (*POLICIES, *POLICIES, "root"), _policy, weight=3, folds_case=True)
    yield Generator(f"DELETE {base}/{{}}", (*POLICIES, "root", "default"), weight=0.7, folds_case=True)


AREA = Area(
    [
        *_management("sys/policies/acl"),
        *_management("sys/policy"),
        Generator("GET sys/policy"),
        Generator("POST sys/capabilities-self", body=_paths, weight=2),
        Generator("POST sys/capabilities", body=lambda draw: _paths(draw) | {"token": draw.token()}),
        Generator(
            "POST sys/capabilities-accessor", body=lambda draw: _paths(draw) | {"accessor": accessor_of(draw.token())}
        ),
    ],
    _setup,
)
