"""Starts both servers and a database on loopback."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pki
import servers

from . import credentials, postgres
from .client import Client
from .generators import AREAS_BY_REFERENCE
from .generators.draw import Area
from .session import Pair
from .step import ROOT

# Durability isn't under test, and syncing to a disk would take most of the time.
MEMORY_DIRECTORY = "/dev/shm"
# Lockout depends on time, so both servers run without it. The Go settings save CPU time.
OPENBAO_SETTINGS = {"BAO_DISABLE_USER_LOCKOUT": "true", "GOGC": "400", "GOMAXPROCS": "1"}
HASHICORP_SETTINGS = OPENBAO_SETTINGS | {"VAULT_DISABLE_USER_LOCKOUT": "true"}
HASHICORP_PROGRAM = Path(__file__).resolve().parents[2] / "target/tools/programs/bin/vault"
REFERENCES = {"openbao": (OPENBAO_SETTINGS, None), "hashicorp": (HASHICORP_SETTINGS, HASHICORP_PROGRAM)}


@dataclass(frozen=True)
class Comparison:
    program: Path
    # A key of `AREAS_BY_REFERENCE`.
    reference: str

    @property
    def areas(self) -> tuple[Area, ...]:
        return AREAS_BY_REFERENCE[self.reference]


@contextlib.contextmanager
def start(comparison: Comparison) -> Iterator[tuple[Pair, pki.Pki]]:
    """Yields the clients and their certificates. The servers stop after `servers.LIFETIME_SECS` at the latest."""
    with (
        _servers(comparison) as (openbao, vault, home, certificates),
        postgres.start(_memory_directory()) as database,
        _services(comparison, home, certificates) as logins,
        _client(openbao, logins | database.add_tenant(postgres.TENANTS[0]), certificates) as openbao_client,
        _client(vault, logins | database.add_tenant(postgres.TENANTS[1]), certificates) as vault_client,
    ):
        yield Pair(openbao_client, vault_client, database), certificates


@contextlib.contextmanager
def start_without_services(comparison: Comparison) -> Iterator[tuple[Client, Client]]:
    with (
        _servers(comparison) as (openbao, vault, _, certificates),
        _client(openbao, {}, certificates) as openbao_client,
        _client(vault, {}, certificates) as vault_client,
    ):
        yield openbao_client, vault_client


@contextlib.contextmanager
def _servers(comparison: Comparison) -> Iterator[tuple[servers.Server, servers.Server, Path, pki.Pki]]:
    with tempfile.TemporaryDirectory(prefix="differential-", dir=_memory_directory()) as directory:
        home = Path(directory)
        certificates = pki.make(home / "pki")
        with (
            servers.openbao(home, certificates, *REFERENCES[comparison.reference]) as openbao,
            servers.vault(comparison.program.resolve(), home, certificates, with_tls=True) as vault,
        ):
            yield openbao, vault, home, certificates


def _memory_directory() -> str | None:
    return MEMORY_DIRECTORY if os.access(MEMORY_DIRECTORY, os.W_OK) else None


@contextlib.contextmanager
def _services(comparison: Comparison, home: Path, certificates: pki.Pki) -> Iterator[dict[str, str]]:
    with contextlib.ExitStack() as stack:
        symbols = stack.enter_context(credentials.start(certificates))
        for area in comparison.areas:
            if area.service:
                symbols |= stack.enter_context(area.service(Path(tempfile.mkdtemp(dir=home)), certificates))
        yield symbols


def _client(server: servers.Server, constants: dict[str, str], certificates: pki.Pki) -> contextlib.closing[Client]:
    return contextlib.closing(Client(server.tls_address, {ROOT: server.token} | constants, certificates))
