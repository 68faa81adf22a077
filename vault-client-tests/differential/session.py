"""Runs one sequence on both servers."""

import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from .client import Client
from .compare import Mismatches, mismatches
from .deliberate import RULES, for_openbao
from .engine_probes import ended_leases, lookup
from .generators.aws import would_leave_loopback
from .postgres import Postgres
from .probes import probes
from .reset import reset
from .rule import Case, Recovery
from .step import ROOT, Exchange, Step
from .world import World, subject

REVOCATION_SECS_MAX = 20


@dataclass(frozen=True)
class Pair:
    # The reference, which is HashiCorp Vault for the areas that OpenBao lacks.
    openbao: Client
    vault: Client
    database: Postgres


@dataclass(frozen=True)
class Difference:
    """An unexplained difference in the response to `step`, or to a probe after it."""

    step: Step
    exchange: Exchange
    mismatches: Mismatches

    @property
    def signature(self) -> str:
        """Identifies the kind of difference, which shrinking preserves."""
        kind = self.mismatches.get("status") or ", ".join(self.mismatches)
        return f"{self.step.route}: {kind} {self.exchange.openbao.error} {self.exchange.vault.error}"

    def __str__(self) -> str:
        exchange = self.exchange
        lines = [] if exchange.step == self.step else [f"probe after {exchange.step}"]
        lines += [f"{name}: reference {pair[0]!r}, vault {pair[1]!r}" for name, pair in self.mismatches.items()]
        errors = (("reference", exchange.openbao.error), ("vault", exchange.vault.error))
        return "\n".join(lines + [f"{server} error: {error}" for server, error in errors if error])


@dataclass
class Statistics:
    # Operations by route.
    sent: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    # Operations of callers other than the root token, by OpenBao's status.
    limited: Counter[int] = field(default_factory=Counter)
    explained: Counter[str] = field(default_factory=Counter)
    probes: int = 0

    def record(self, exchange: Exchange) -> None:
        self.sent[exchange.step.route] += 1
        self.succeeded[exchange.step.route] += exchange.openbao.ok
        if exchange.step.caller != ROOT:
            self.limited[exchange.openbao.status] += 1

    def add(self, other: "Statistics") -> None:
        self.sent += other.sent
        self.succeeded += other.succeeded
        self.limited += other.limited
        self.explained += other.explained
        self.probes += other.probes

    @property
    def allowed_share(self) -> float:
        return (self.limited[200] + self.limited[204]) / max(1, self.limited.total())

    def __str__(self) -> str:
        return (
            f"{self.sent.total()} operations and {self.probes} probes\n"
            f"without the root token: {self.allowed_share:.0%} succeeded, {dict(sorted(self.limited.items()))}\n"
            f"deliberate differences: {dict(self.explained.most_common())}"
        )


class Session:
    """Resets both servers when it is created."""

    def __init__(self, pair: Pair, statistics: Statistics) -> None:
        reset(pair.openbao)
        reset(pair.vault)
        self.world = World()
        self.steps: list[Step] = []
        self._pair = pair
        self._revoked: set[str] = set()
        self._statistics = statistics
        self._has_diverged = False

    def run(self, steps: Iterable[Step]) -> Difference | None:
        """Stops at the first unexplained difference, or when a deliberate one leaves the servers' states unequal."""
        for step in steps:
            if (difference := self._run_step(step)) or self._has_diverged:
                return difference
        return None

    def _run_step(self, step: Step) -> Difference | None:
        if would_leave_loopback(step, self.world):
            return None
        self.steps.append(step)
        if step.path == "sys/mounts/database":
            self._pair.database.reset_passwords()
        exchange = self._exchange(step)
        self._statistics.record(exchange)
        if difference := self._check(step, exchange):
            return difference
        # Both refuse a lease for a token's last use. OpenBao creates it first, and revokes it without showing its ID.
        self._has_diverged |= "had one use left" in exchange.openbao.error
        for probe in list(probes(exchange, self.world)):
            if self._has_diverged:
                break
            self._statistics.probes += 1
            if difference := self._check(step, self._exchange(probe)):
                return difference
        return None if self._has_diverged else self._await_revocations(exchange)

    def _await_revocations(self, exchange: Exchange) -> Difference | None:
        """Waits until both servers have revoked the leases that the step ended, which they do in the background."""
        deadline = time.monotonic() + REVOCATION_SECS_MAX
        for lease in [lease for lease in ended_leases(exchange, self.world) if lease not in self._revoked]:
            self._revoked.add(lease)
            while 200 in (probe := self._exchange(lookup(lease, exchange.step))).statuses:
                if time.monotonic() > deadline:
                    return Difference(exchange.step, probe, {"status": probe.statuses})
                time.sleep(0.01)
        return None

    def _exchange(self, step: Step) -> Exchange:
        equivalent = for_openbao(step, self.world)
        self._pair.openbao.send(equivalent)
        self._pair.vault.send(step)
        return Exchange(step, self._pair.openbao.receive(equivalent), self._pair.vault.receive(step))

    def _check(self, step: Step, exchange: Exchange) -> Difference | None:
        unexplained: Mismatches = {}
        recoveries: dict[Recovery, Case] = {}
        for name, values in mismatches(exchange).items():
            case = Case(exchange, self.world, name, *values)
            if rule := next((rule for rule in RULES if rule.applies(case)), None):
                self._statistics.explained[rule.name] += 1
                recoveries[rule.recovery] = case
            else:
                unexplained[name] = values
        if unexplained:
            return Difference(step, exchange, unexplained)
        self.world.observe(exchange)
        for recovery, case in recoveries.items():
            self._recover(recovery(case))
        return None

    def _recover(self, steps: list[Step] | None) -> None:
        self._has_diverged |= steps is None
        for step in steps or ():
            self._exchange(step)
            if step.path == "auth/token/revoke":
                self.world.retire(subject(step))
