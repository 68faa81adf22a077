"""Patterns of JSON, and how a value differs from one."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest


@dataclass(frozen=True)
class Some:
    """Any value that `holds`; a report calls it by its name."""

    name: str
    holds: Callable[[Any], bool]

    def __str__(self) -> str:
        return self.name


@dataclass(frozen=True)
class Map:
    """An object with all members of `must`, perhaps some of `may`, and no other."""

    must: Mapping[str, object]
    may: Mapping[str, object] = field(default_factory=dict)

    def but(self, **changed: object) -> "Map":
        """The same with other patterns for some members, which must then be there."""
        return Map({**self.must, **changed}, self.may)


def like(expression: str) -> Some:
    """Text that has a match of the regular expression anywhere in it."""
    return Some(f"text like /{expression}/", lambda got: isinstance(got, str) and bool(re.search(expression, got)))


def either(*patterns: object) -> Some:
    """What at least one of the patterns describes."""
    name = " or ".join(_shown(pattern) for pattern in patterns)
    return Some(name, lambda got: any(not list(differences(pattern, got)) for pattern in patterns))


def each(pattern: object) -> Some:
    """A list, or the values of an object, each of which the pattern describes."""

    def holds(got: Any) -> bool:
        values = got.values() if isinstance(got, dict) else got if isinstance(got, list) else None
        return values is not None and all(not list(differences(pattern, value)) for value in values)

    return Some(f"only {_shown(pattern)}", holds)


def having(**members: object) -> Some:
    """An object with these members, whatever else is in it."""

    def holds(got: Any) -> bool:
        return isinstance(got, dict) and not any(
            name not in got or list(differences(pattern, got[name])) for name, pattern in members.items()
        )

    shown = ", ".join(f"{name}: {_shown(pattern)}" for name, pattern in members.items())
    return Some(f"an object with {shown}", holds)


def within(lowest: int, highest: int) -> Some:
    """A whole number of this range, both ends included."""
    return Some(f"{lowest} to {highest}", lambda got: type(got) is int and lowest <= got <= highest)


ANYTHING = Some("anything", lambda _: True)
TEXT = Some("some text", lambda got: isinstance(got, str) and got != "")
ANY_TEXT = Some("text, perhaps none", lambda got: isinstance(got, str))
FLAG = Some("true or false", lambda got: isinstance(got, bool))
COUNT = Some("a whole number, 0 or more", lambda got: type(got) is int and got >= 0)
# RFC 3339, with up to nanoseconds.
TIME = Some(
    "a time",
    lambda got: (
        isinstance(got, str) and bool(re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)", got))
    ),
)


def check(expected: object, got: object, what: str) -> None:
    """Ends the test unless `got`, which came of `what`, is as `expected`."""
    if wrong := list(differences(expected, got)):
        pytest.fail("\n".join([what, *(f"  {line}" for line in wrong)]), pytrace=False)


def differences(expected: object, got: object, at: str = "") -> Iterator[str]:
    """One line for each place where `got` isn't as `expected`, with what stands there."""
    match expected:
        case Map():
            yield from _members(expected, got, at)
        case dict():
            yield from _members(Map(expected), got, at)
        case list() if isinstance(got, list) and len(got) == len(expected):
            for number, (pattern, value) in enumerate(zip(expected, got, strict=True)):
                yield from differences(pattern, value, f"{at}[{number}]")
        case Some():
            if not expected.holds(got):
                yield _line(at, expected, got)
        case _:
            # 1 and true are equal to Python, and not to a client.
            if type(expected) is not type(got) or expected != got:
                yield _line(at, expected, got)


def _members(expected: Map, got: object, at: str) -> Iterator[str]:
    if not isinstance(got, dict):
        yield _line(at, "an object", got)
        return
    for name, pattern in expected.must.items():
        if name in got:
            yield from differences(pattern, got[name], _below(at, name))
        else:
            yield f"{_below(at, name)}: expected {_shown(pattern)}, is missing"
    for name, value in got.items():
        if name in expected.may:
            yield from differences(expected.may[name], value, _below(at, name))
        elif name not in expected.must:
            yield f"{_below(at, name)}: expected no such member, got {_shown(value)}"


def _below(at: str, name: str) -> str:
    return f"{at}.{name}" if at else name


def _line(at: str, expected: object, got: object) -> str:
    return f"{at or 'the whole'}: expected {_shown(expected)}, got {_shown(got)}"


def _shown(value: object) -> str:
    if isinstance(value, Map):
        return "an object with " + ", ".join(value.must)
    text = str(value) if isinstance(value, Some) else repr(value)
    return text if len(text) <= 300 else f"{text[:300]}…"
