"""Runs sequences until enough operations are done or one fails. A long run is split between processes."""

import itertools
import math
import time
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

import servers

from . import environment, sequence
from .environment import Comparison
from .session import Difference, Session, Statistics
from .step import Step

RESTART_AFTER_SECS = servers.LIFETIME_SECS / 3
# The split doesn't depend on the machine, so a seed and a length select the same sequences everywhere.
OPERATIONS_PER_WORKER = 50_000
SEEDS_PER_WORKER = 1_000_000


class Failure(NamedTuple):
    seed: int
    steps: list[Step]
    difference: Difference


def search(comparison: Comparison, seed: int, operations: int, stride: int) -> tuple[Statistics, list[Failure]]:
    workers = max(1, operations // OPERATIONS_PER_WORKER)
    share = math.ceil(operations / workers)
    with ProcessPoolExecutor() as pool:
        seeds = (seed + index * stride * SEEDS_PER_WORKER for index in range(workers))
        jobs = [pool.submit(_work, comparison, first, share, stride) for first in seeds]
    results = [job.result() for job in jobs]
    total = Statistics()
    for statistics, _ in results:
        total.add(statistics)
    return total, [failure for _, failure in results if failure]


def _work(comparison: Comparison, first_seed: int, operations: int, stride: int) -> tuple[Statistics, Failure | None]:
    statistics, seeds = Statistics(), itertools.count(first_seed, stride)
    while statistics.sent.total() < operations:
        with environment.start(comparison) as (pair, certificates):
            certificate = certificates.text("ca")
            restart_at = time.monotonic() + RESTART_AFTER_SECS
            while statistics.sent.total() < operations and time.monotonic() < restart_at:
                seed, session = next(seeds), Session(pair, statistics)
                try:
                    difference = session.run(sequence.generate(seed, session.world, certificate, comparison.areas))
                except Exception as error:
                    error.add_note(f"at step {len(session.steps)} of --seed {seed}")
                    raise
                if difference:
                    print(f"unexplained difference with --seed {seed}\n{difference.step}\n{difference}", flush=True)
                    return statistics, Failure(seed, session.steps, difference)
    return statistics, None
