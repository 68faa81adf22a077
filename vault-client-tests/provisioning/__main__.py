"""Runs each tool twice against HashiCorp Vault and twice against this vault, and compares what the steps did."""

import argparse
import contextlib
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pki
import servers
import slapd
from differential import postgres
from programs.installed import PREFIX

from . import result
from .tools import HERE, Outcome, Run, Site, Tool, ansible, salt

TOOLS: dict[str, Tool] = {"salt": salt, "ansible": ansible}


@contextlib.contextmanager
def new_site(program: Path, *, is_reference: bool) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="provisioning-")))
        authority = pki.make(home / "tls")
        database = stack.enter_context(postgres.start(None)).add_tenant("shop")
        variables = {
            "home": str(home),
            "policy": (HERE / "policy.hcl").read_text(),
            "ldap_url": stack.enter_context(slapd.running(home, authority)),
            "ldap_ca": authority.text("ca"),
            "database_address": database[postgres.URL].partition("@")[2],
            "database_admin": database[postgres.ADMIN],
            "database_password": postgres.ADMIN_PASSWORD,
            "database_account": database[postgres.STATIC_ACCOUNTS[0]],
        }
        if is_reference:
            server = stack.enter_context(servers.openbao(home, authority, program=program))
        else:
            server = stack.enter_context(servers.vault(program, home, authority, with_tls=False))
        yield Site(home, server, variables)


def provision(tool: Tool, site: Site) -> list[Run]:
    runs = []
    for number in (1, 2):
        run = tool(site)
        failed = [f"{name}: {step.detail}" for name, step in run.items() if step.outcome is Outcome.FAILED]
        assert not failed, "\n".join([f"steps failed in run {number}:", *failed])
        changed = sum(step.outcome is Outcome.CHANGED for step in run.values())
        print(f"  run {number}: {changed} of {len(run)} steps changed something")
        runs.append(run)
    result.check(site)
    return runs


def differences(theirs: list[Run], ours: list[Run]) -> Iterator[str]:
    for number, (expected, run) in enumerate(zip(theirs, ours, strict=True), start=1):
        for name, reference in expected.items():
            step = run[name]
            if step.outcome is not reference.outcome:
                yield f"run {number}, {name}: {step.outcome.name}, but {reference.outcome.name} on Vault: {step.detail}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="this vault's executable")
    parser.add_argument("--reference", type=Path, default=PREFIX / "bin/vault", help="HashiCorp Vault's executable")
    parser.add_argument("--only", choices=TOOLS)
    options = parser.parse_args()
    found: list[str] = []
    for name in [options.only] if options.only else TOOLS:
        print(f"{name} configures this vault")
        with new_site(options.binary.resolve(), is_reference=False) as site:
            ours = provision(TOOLS[name], site)
        print(f"{name} configures HashiCorp Vault")
        with new_site(options.reference.resolve(), is_reference=True) as site:
            theirs = provision(TOOLS[name], site)
        found.extend(f"{name}, {difference}" for difference in differences(theirs, ours))
    sys.exit("\n".join(found) or None)


if __name__ == "__main__":
    main()
