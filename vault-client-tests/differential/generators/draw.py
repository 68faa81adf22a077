"""The building blocks of generators: seeded random values, and the types that describe a route."""

import random
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

from pki import Pki

from ..step import HOUR_SECS, Object, Step
from ..world import World

T = TypeVar("T")

# Names come from small sets, so that steps often concern the same resource.
POLICIES = ("dev", "dev-ops", "limited", "wide")
CIDRS = ("127.0.0.0/8", "127.0.0.0/24", "127.0.0.0/30", "127.0.0.1/32", "127.0.1.0/24")
UNKNOWN = "unknown"


class Draw:
    """The only source of randomness in a sequence."""

    def __init__(self, seed: int, world: World, certificate: str) -> None:
        self._random = random.Random(seed)
        self.world = world
        self.certificate = certificate
        self.mount = ""
        self.generators: list[Generator] = []
        self.weights: list[float] = []

    def chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def one(self, *choices: T) -> T:
        return self._random.choice(choices)

    def some(self, choices: Sequence[T], least: int, most: int) -> list[T]:
        return self._random.sample(choices, self._random.randint(least, most))

    def fields(self, probability: float, **candidates: Any) -> Object:
        return {name: value for name, value in candidates.items() if self.chance(probability)}

    def generator(self) -> "Generator":
        return self._random.choices(self.generators, self.weights)[0]

    def path(self) -> str:
        """Returns a path that the sequence is likely to request."""
        return self.generator().path(self)

    def flag(self) -> bool:
        return self.chance(0.5)

    def duration(self) -> int | str:
        hours = self.one(0, 1, 2, 5, 24, 100, 1000)
        forms: tuple[int | str, ...] = (f"{hours}h", f"{hours * 60}m", str(hours * HOUR_SECS), hours * HOUR_SECS)
        return self.one(*forms)

    def uses(self) -> int:
        return self.one(0, 1, 2, 3, 8)

    def cidrs(self) -> list[str] | str:
        cidrs = self.some(CIDRS, 0, 2)
        return ",".join(cidrs) if cidrs and self.chance(0.3) else cidrs

    def stored_policies(self) -> list[str]:
        return self.some(POLICIES, 1, 3)

    def policies(self, root: float = 0.05) -> list[str]:
        unusual = [self.one("default", "default", "Limited", " dev", UNKNOWN)] if self.chance(0.2) else []
        unusual += ["root"] if self.chance(root) else []
        return self.some(POLICIES, int(self.chance(0.7)), 2) + unusual

    def login_policies(self) -> list[str]:
        return self.policies(root=0.003)

    def recent(self, symbols: Sequence[str]) -> str:
        return self.one(*(symbols[-3:] if self.flag() else symbols)) if symbols else UNKNOWN

    def token(self) -> str:
        return self.recent(self.world.stale if self.chance(0.04) else self.world.tokens)

    def caller(self) -> str:
        return "" if self.chance(0.01) else self.token()

    def token_settings(self) -> Object:
        """Returns fields that the roles and users of all auth methods share."""
        return self.fields(0.6, token_policies=self.login_policies()) | self.fields(
            0.18,
            token_ttl=self.duration(),
            token_max_ttl=self.duration(),
            token_explicit_max_ttl=self.duration(),
            token_period=self.duration(),
            token_num_uses=self.uses(),
            token_bound_cidrs=self.cidrs(),
            token_no_default_policy=self.flag(),
            token_type=self.one("batch", "service", "default"),
        )


@dataclass(frozen=True)
class Generator:
    """Generates requests for one route."""

    # The method and the path, with `{}` in place of one of `names`. Several `{}` each take a segment of the name.
    route: str
    names: Sequence[str] = ("",)
    body: Callable[[Draw], Object] | None = None
    # Makes any further change to the step, such as to its caller or query.
    adjust: Callable[[Draw, Step], Step] | None = None
    weight: float = 1
    # The probability that response wrapping is requested.
    wrapped: float = 0
    # Whether other letter cases name the same resource. If not, `names` can list them as further resources.
    folds_case: bool = False

    @property
    def method(self) -> str:
        return self.route.split()[0]

    @property
    def pattern(self) -> str:
        return self.route.split()[1]

    def path(self, draw: Draw) -> str:
        return self.pattern.format(*draw.one(*self.names).split("/", max(0, self.pattern.count("{}") - 1)))

    def vary_case(self, path: str, change: Callable[[str], str]) -> str:
        if not self.folds_case:
            return path
        before, after = self.pattern.split("{}")
        return self.pattern.format(change(path.removeprefix(before).removesuffix(after)))

    def complete(self, draw: Draw, step: Step) -> Step:
        if self.body:
            step = replace(step, body=self.body(draw))
        return self.adjust(draw, step) if self.adjust else step


@dataclass(frozen=True, eq=False)
class Area:
    """Related routes, and the steps with which the root token prepares a sequence about them."""

    generators: Sequence[Generator]
    setup: Callable[[Draw], Iterable[Step]] = lambda _: ()
    # The path of the engine that `setup` mounts.
    mount: str = ""
    # Runs a service that both servers call, given a scratch directory, and yields the values of its symbols.
    service: Callable[[Path, Pki], AbstractContextManager[dict[str, str]]] | None = None
