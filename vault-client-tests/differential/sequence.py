"""Generates a sequence: chooses each step's route, caller and spelling."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import quote

from .generators import AREAS, FOUNDATION, HASHICORP_AREAS
from .generators.draw import Area, Draw, Generator
from .step import LOCALHOST, ROOT, Step
from .world import World

RANDOM_STEPS = 200
SOURCES = ("127.0.0.2", "127.0.1.1")
VALID_TOKENS_MIN = 3


def generate(seed: int, world: World, certificate: str, areas: Sequence[Area] = AREAS) -> Iterator[Step]:
    """Yields steps lazily: each is chosen from `world` as the earlier ones have left it."""
    # A sequence that concentrates on one area reaches deeper states. Consecutive seeds cover all areas.
    focus = areas[seed % len(areas)]
    for number, step in enumerate(_steps(focus, Draw(seed, world, certificate)), start=1):
        yield replace(step, number=number)


def _steps(focus: Area, draw: Draw) -> Iterator[Step]:
    draw.mount = focus.mount
    draw.generators = [generator for area in (focus, *FOUNDATION) for generator in area.generators]
    draw.weights = [
        share * generator.weight / sum(each.weight for each in area.generators)
        for area, share in ((focus, 1.0), *FOUNDATION.items())
        for generator in area.generators
    ]
    for area in dict.fromkeys((*FOUNDATION, focus)):
        yield from (replace(step, route="setup") for step in area.setup(draw))
    for _ in range(RANDOM_STEPS):
        if len(draw.world.tokens) < VALID_TOKENS_MIN:
            yield Step("POST", "auth/token/create", {"policies": draw.stored_policies()}, route="setup")
        step = _step(draw, draw.generator())
        yield _without_list_rules(step) if focus in HASHICORP_AREAS else step


def _without_list_rules(step: Step) -> Step:
    """HashiCorp Vault and OpenBao can select different policy rules for a folder, and the vault follows OpenBao."""
    if paths := step.field("paths"):
        return replace(step, body=(step.body or {}) | {"paths": [path.rstrip("/") for path in paths]})
    return replace(step, caller=ROOT) if step.method == "LIST" else step


def _step(draw: Draw, generator: Generator) -> Step:
    path = generator.path(draw)
    # The root token must survive the sequence, and the two servers create it in different ways.
    as_root = draw.chance(0.2) and not path.endswith("-self")
    step = Step(
        generator.method,
        quote(path),
        caller=ROOT if as_root else draw.caller(),
        spelling=_spelling(draw, generator, path),
        alternate_form=draw.chance(0.3),
        wrap_ttl=draw.one("1h", "7200") if draw.chance(generator.wrapped) else "",
        source=draw.one(*SOURCES) if draw.chance(0.1) else LOCALHOST,
        route=generator.route,
    )
    return generator.complete(draw, step)


def _spelling(draw: Draw, generator: Generator, path: str) -> str:
    spelling = generator.vary_case(path, draw.one(str.upper, str.title)) if draw.chance(0.1) else path
    if draw.chance(0.1) and (encoded := draw.one(*spelling)).isascii():
        spelling = f"%{ord(encoded):02X}".join(map(quote, spelling.split(encoded)))
    else:
        spelling = quote(spelling)
    if draw.chance(0.4 if generator.method == "LIST" else 0.05):
        spelling += "/"
    return "" if spelling == quote(path) else spelling
