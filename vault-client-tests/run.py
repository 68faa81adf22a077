"""Runs the tests against a server that it starts, and says which calls fail and how: `python vault-client-tests/run.py --help`."""

import argparse
import contextlib
import os
import sys
import tempfile
from pathlib import Path

import pytest

import pki
import servers
from calls import GROUPS
from target import OPENBAO, TARGETS

HERE = Path(__file__).resolve().parent
BUILT = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent / "target"))


def main() -> int:
    arguments, for_pytest = _parser().parse_known_args()
    groups = arguments.group or [group for group in GROUPS if group not in ("programs", "aws", "acme")]
    with tempfile.TemporaryDirectory(prefix="compat-") as folder:
        home = Path(folder)
        certificates = pki.make(home / "pki")
        with _server(arguments, groups, home, certificates) as server:
            os.environ |= {
                "COMPAT_TARGET": arguments.target,
                "COMPAT_ADDR": server.address,
                "COMPAT_TOKEN": server.token,
                "COMPAT_TLS_ADDR": server.tls_address,
                "COMPAT_PKI": str(certificates.folder),
                "COMPAT_PROGRAM": str(arguments.program.resolve()),
            }
            chosen = [str(HERE / GROUPS[group].path) for group in groups]
            return int(pytest.main(["-c", str(HERE / "pytest.ini"), "-q", "-rf", *chosen, *for_pytest]))


def _server(
    arguments: argparse.Namespace, groups: list[str], home: Path, certificates: pki.Pki
) -> contextlib.AbstractContextManager[servers.Server]:
    if address := os.environ.get("COMPAT_ADDR"):
        given = servers.Server(address, os.environ.get("COMPAT_TLS_ADDR", ""), os.environ["COMPAT_TOKEN"])
        return contextlib.nullcontext(given)
    if arguments.target == OPENBAO:
        return servers.openbao(home, certificates)
    if not arguments.program.exists():
        sys.exit(f"{arguments.program} isn't there: run `cargo build`")
    return servers.vault(arguments.program.resolve(), home, certificates, with_tls="cert" in groups)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description="Runs Vault's own clients and plain requests against a server with Vault's API, which it starts. "
        "Where COMPAT_ADDR and COMPAT_TOKEN, a root token, are set, they say which one in its place.",
        epilog="Other options go to pytest: -k WORDS, -x, --durations 10.",
    )
    parser.add_argument("--target", required=True, choices=TARGETS, help="the reference, or this vault")
    parser.add_argument("--group", action="append", choices=list(GROUPS), help="one group (see README.md for the default)")
    program = BUILT / "debug/hyperion-vault"
    parser.add_argument("--program", type=Path, default=program, help="this vault's binary (%(default)s)")
    return parser


if __name__ == "__main__":
    sys.exit(main())
