"""Starts both servers on loopback."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pki
import servers

from .client import Client
from .session import Pair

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
            servers.vault(program.resolve(), home, certificates, with_tls=False) as vault,
            contextlib.closing(Client(openbao.address, openbao.token)) as openbao_client,
            contextlib.closing(Client(vault.address, vault.token)) as vault_client,
        ):
            yield Pair(openbao_client, vault_client), certificates.certificate("ca").read_text()
