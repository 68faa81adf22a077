"""Reduces a failing sequence: first removes steps, then simplifies those that remain."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from .step import LOCALHOST, ROOT, Step

Predicate = Callable[[list[Step]], bool]


def shrink(steps: list[Step], fails: Predicate) -> list[Step]:
    """Returns a sequence that still `fails`. The last step is the one that shows the difference, and is kept."""
    while (smaller := _simplify_steps(_remove_steps(steps, fails), fails)) != steps:
        steps = smaller
    return steps


def _remove_steps(steps: list[Step], fails: Predicate) -> list[Step]:
    size = len(steps) - 1
    while size:
        # Going backwards removes the uses of a symbol before its definition.
        for end in range(len(steps) - 1, 0, -size):
            candidate = steps[: max(0, end - size)] + steps[end:]
            if fails(candidate):
                steps = candidate
        size //= 2
    return steps


def _simplify_steps(steps: list[Step], fails: Predicate) -> list[Step]:
    for index in reversed(range(len(steps))):
        while simpler := next(filter(fails, _with_simpler_step(steps, index)), None):
            steps = simpler
    return steps


def _with_simpler_step(steps: list[Step], index: int) -> Iterator[list[Step]]:
    for variant in _variants(steps[index]):
        if variant != steps[index]:
            yield [*steps[:index], variant, *steps[index + 1 :]]


def _variants(step: Step) -> Iterator[Step]:
    if not step.path.endswith("-self"):
        yield replace(step, caller=ROOT)
    yield replace(step, spelling="")
    yield replace(step, wrap_ttl="")
    yield replace(step, source=LOCALHOST)
    yield replace(step, alternate_form=False)
    body = step.body or {}
    # `config` hides a deliberate difference, and without `token` a step would act on the caller.
    for removed in (name for name in body if name not in ("config", "token")):
        yield replace(step, body={name: value for name, value in body.items() if name != removed})
    rules = body.get("policy", "").splitlines()
    for index in range(len(rules)):
        yield replace(step, body=body | {"policy": "\n".join(rules[:index] + rules[index + 1 :])})
