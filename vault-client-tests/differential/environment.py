"""Starts both servers and a database on loopback."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pki
import servers

from . import credentials, postgres
from .client import Client
from .session import Pair
from .step import ROOT

# Durability isn't under test, and syncing to a disk would take most of the time.
MEMORY_DIRECTORY = "/dev/shm"
# Lockout depends on time, so both servers run without it. The Go settings save CPU time.
OPENBAO_SETTINGS = {"BAO_DISABLE_USER_LOCKOUT": "true", "GOGC": "400", "GOMAXPROCS": "1"}


@contextlib.contextmanager
def start(program: Path) -> Iterator[tuple[Pair, str]]:
    """Yields the clients and a CA certificate in PEM. The servers stop after `servers.LIFETIME_SECS` at the latest."""
    parent = MEMORY_DIRECTORY if os.access(MEMORY_DIRECTORY, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="differential-", dir=parent) as directory:
        home = Path(directory)
        certificates = pki.make(home / "pki")
        with (
            servers.openbao(home, certificates, OPENBAO_SETTINGS) as openbao,
            servers.vault(program.resolve(), home, certificates, with_tls=True) as vault,
            postgres.start(parent) as database,
            credentials.start(certificates) as logins,
            _client(openbao, logins | database.add_tenant(postgres.TENANTS[0]), certificates) as openbao_client,
            _client(vault, logins | database.add_tenant(postgres.TENANTS[1]), certificates) as vault_client,
        ):
            yield Pair(openbao_client, vault_client, database), certificates.certificate("ca").read_text()


def _client(server: servers.Server, constants: dict[str, str], certificates: pki.Pki) -> contextlib.closing[Client]:
    return contextlib.closing(Client(server.tls_address, {ROOT: server.token} | constants, certificates))
