"""The command line: `PYTHONPATH=vault-client-tests python -m differential --help`."""

import argparse
import json
import re
import sys
import time
from pathlib import Path

from . import blank_samples, blanks, environment, routes
from .blank_cases import UNDECLARED
from .environment import Comparison
from .search import search
from .session import Difference, Session, Statistics
from .shrink import shrink
from .step import Step, load, save
from .sweep import sweep

TARGET = Path(__file__).resolve().parents[2] / "target"
SHRINK_SECS_MAX = 60
# A run of this length fails if its operations are too shallow to show much.
DEPTH_CHECK_OPERATIONS_MIN = 2000
ALLOWED_SHARE_MIN = 0.35


def main() -> int:
    arguments = _parser().parse_args()
    comparison = Comparison(arguments.program, arguments.reference)
    if arguments.replay:
        return _replay(comparison, load(arguments.replay))
    if arguments.sweep:
        return _sweep(comparison)
    if arguments.blanks:
        return _blanks(comparison, json.loads(arguments.blanks.read_text()), arguments.only)
    return _search(comparison, arguments)


def _search(comparison: Comparison, arguments: argparse.Namespace) -> int:
    if problems := routes.problems():
        print(*problems, sep="\n")
        return 1
    stride = len(comparison.areas) if arguments.same_area else 1
    statistics, failures = search(comparison, arguments.seed, arguments.operations, stride)
    print(statistics)
    generated = {generator.route for area in comparison.areas for generator in area.generators}
    print(f"routes that never succeeded: {sorted(route for route in generated if not statistics.succeeded[route])}")
    if failures:
        _report(comparison, *failures[0])
        return 1
    if arguments.operations >= DEPTH_CHECK_OPERATIONS_MIN and statistics.allowed_share < ALLOWED_SHARE_MIN:
        print("too few operations of limited tokens succeeded: check the generators")
        return 1
    return 0


def _sweep(comparison: Comparison) -> int:
    with environment.start_without_services(comparison) as clients:
        requests, differences = sweep(clients, comparison.reference)
    for difference in differences:
        print(f"{difference.step}\n{difference}\n")
    print(f"{requests} requests, {len(differences)} unexplained differences")
    return int(bool(differences))


def _blanks(comparison: Comparison, declared: blanks.Declarations, only: str) -> int:
    if problems := blanks.uncovered(declared):
        print(*problems, sep="\n")
        return 1
    chosen = {name: fields for name, fields in {**declared, **UNDECLARED}.items() if re.match(only, name)}
    with environment.start(comparison) as (pair, certificates), blank_samples.values(certificates) as values:
        trials, differences = blanks.compare((pair.openbao, pair.vault), comparison.reference, chosen, values)
    print(*differences, f"{trials} blank fields, {len(differences)} unexplained differences", sep="\n")
    return int(bool(differences) or not trials)


def _report(comparison: Comparison, seed: int, steps: list[Step], difference: Difference) -> None:
    with environment.start(comparison) as (pair, _):
        deadline = time.monotonic() + SHRINK_SECS_MAX

        def fails(candidate: list[Step]) -> bool:
            found = Session(pair, Statistics()).run(candidate) if time.monotonic() < deadline else None
            return found is not None and found.signature == difference.signature

        steps = shrink(steps, fails)
    file = TARGET / f"differential/{seed}.jsonl"
    save(steps, file)
    print(f"\nshrunk to {len(steps)} steps; run them again with --reference {comparison.reference} --replay {file}")
    _replay(comparison, steps)


def _replay(comparison: Comparison, steps: list[Step]) -> int:
    with environment.start(comparison) as (pair, _):
        session = Session(pair, Statistics())
        difference = session.run(steps)
    print(*session.steps, difference or "no unexplained difference", sep="\n")
    return int(difference is not None)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="differential",
        description="Sends the same random requests to a reference and to this vault, and compares the responses.",
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    parser.add_argument("--program", type=Path, default=TARGET / "debug/hyperion-vault", help="the vault's binary")
    parser.add_argument("--reference", choices=environment.REFERENCES, default="openbao", help="selects the areas too")
    parser.add_argument("--seed", type=int, default=0, help="seed of the first sequence; later ones count up from it")
    parser.add_argument("--operations", type=int, default=3700, help="run whole sequences until this many are done")
    parser.add_argument("--same-area", action="store_true", help="stay in the area of the first sequence")
    parser.add_argument("--replay", type=Path, help="run a saved sequence instead")
    parser.add_argument("--sweep", action="store_true", help="call every route for missing resources instead")
    parser.add_argument("--blanks", type=Path, help="write blanks to the fields that this file declares instead")
    parser.add_argument("--only", default="", help="a pattern for the start of the operations that --blanks covers")
    return parser


if __name__ == "__main__":
    sys.exit(main())
