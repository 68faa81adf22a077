"""Password policies. Each has one character, so that both servers generate the same password."""

import base64
import json
from collections.abc import Iterator

from ..step import Object, Step
from .draw import Area, Draw, Generator

NAMES = ("a", "b", "A")


def _policy(draw: Draw) -> Object:
    length, charset, minimum = draw.one(3, 4, 20, 100, 101), draw.one("a", "aa", "ä", "!", ""), draw.one(0, 1, 5)
    text = draw.one(
        f'length = {length}\nrule "charset" {{\n  charset = "{charset}"\n  min-chars = {minimum}\n}}\n',
        json.dumps({"length": length, "rule": [{"charset": [{"charset": charset, "min-chars": minimum}]}]}),
    )
    return {"policy": base64.b64encode(text.encode()).decode() if draw.chance(0.2) else text}


def _setup(draw: Draw) -> Iterator[Step]:
    for name in NAMES:
        yield Step("POST", f"sys/policies/password/{name}", _policy(draw))


AREA = Area(
    [
        Generator("LIST sys/policies/password"),
        Generator("GET sys/policies/password/{}", NAMES),
        Generator("POST sys/policies/password/{}", NAMES, _policy, weight=4),
        Generator("DELETE sys/policies/password/{}", NAMES),
        Generator("GET sys/policies/password/{}/generate", NAMES, weight=2),
    ],
    _setup,
)
