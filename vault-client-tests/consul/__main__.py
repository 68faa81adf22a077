"""Consul rotates its root and rotates back, and openssl verifies its certificates against the former root."""

import argparse
import contextlib
import itertools
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from cryptography import x509

import pki
import servers

from . import agent
from .agent import RequestError, call

HERE = Path(__file__).parent
CONSUL = HERE.parents[1] / "target/tools/consul/bin/consul"
ROOTS = ("root-a", "root-b")
SWITCH_SECS_MAX = 30


class Site:
    def __init__(self, stack: contextlib.ExitStack, home: Path, vault: servers.Server, program: Path) -> None:
        self.home = home
        self.vault = vault
        self.numbers = itertools.count()
        self.rules: dict[str, str] = {}
        for root in ROOTS:
            self.admin("POST", f"sys/mounts/{root}", {"type": "pki"})
            self.admin("POST", f"{root}/root/generate/internal", {"common_name": root, "key_type": "ec"})
        self.token = self.admin("POST", "auth/token/create", {"policies": ["consul"]})["auth"]["client_token"]
        self.provider = self.prepare(ROOTS[0])
        self.consul = stack.enter_context(agent.running(program, home / "consul", self.provider))

    def admin(self, method: str, path: str, body: object) -> Any:
        return call(self.vault.address, method, path, body, self.vault.token)

    def prepare(self, root: str) -> dict[str, str]:
        """Returns Consul's settings for this root and a new intermediate mount, on which it grants the rights."""
        intermediate = f"intermediate-{next(self.numbers)}"
        self.admin("POST", f"sys/mounts/{intermediate}", {"type": "pki"})
        template = (HERE / "policy.hcl").read_text()
        self.rules[intermediate] = template.replace("ROOT", root).replace("INTERMEDIATE", intermediate)
        self.grant("".join(self.rules.values()))
        paths = {"RootPKIPath": root, "IntermediatePKIPath": intermediate}
        return {"Address": self.vault.address, "Token": self.token, **paths}

    def grant(self, policy: str) -> None:
        self.admin("PUT", "sys/policies/acl/consul", {"policy": policy})

    def configure(self, provider: dict[str, str]) -> None:
        call(self.consul, "PUT", "connect/ca/configuration", {"Provider": "vault", "Config": provider})

    def roots(self) -> list[dict[str, Any]]:
        return list(call(self.consul, "GET", "connect/ca/roots")["Roots"])

    def active_root(self) -> str:
        """Returns its certificate, once the agent that asks for leaves has seen it too."""
        (active,) = (root for root in self.roots() if root["Active"])
        deadline = time.monotonic() + SWITCH_SECS_MAX
        while call(self.consul, "GET", "agent/connect/ca/roots")["ActiveRootID"] != active["ID"]:
            assert time.monotonic() < deadline, "the agent did not see the new root"
            time.sleep(0.05)
        return str(active["RootCert"])

    def new_leaf(self) -> str:
        """Returns the certificate of a new service, followed by the chain that Consul gives it."""
        return str(call(self.consul, "GET", f"agent/connect/ca/leaf/service-{next(self.numbers)}")["CertPEM"])

    def verifies(self, chain: str, root: str) -> bool:
        (self.home / "chain.pem").write_text(chain)
        (self.home / "root.pem").write_text(root)
        command = ["openssl", "verify", "-trusted", "root.pem", "-untrusted", "chain.pem", "chain.pem"]
        return subprocess.run(command, cwd=self.home, capture_output=True, check=False).returncode == 0


def key_of(certificate: str) -> object:
    return x509.load_pem_x509_certificate(certificate.encode()).public_key()


def refuses_without_sudo(site: Site) -> None:
    root = site.active_root()
    provider = site.prepare(ROOTS[1])
    site.grant("".join(site.rules.values()).replace(', "sudo"', ""))
    try:
        site.configure(provider)
        refusal = "none"
    except RequestError as error:
        refusal = str(error)
    assert "root/sign-self-issued\nCode: 403" in refusal, refusal
    assert site.active_root() == root
    assert site.verifies(site.new_leaf(), root)


def rotates(site: Site, mount: str) -> None:
    former = site.active_root()
    provider = site.prepare(mount)
    site.configure(provider)
    root = site.active_root()
    assert root.strip() == site.admin("GET", f"{mount}/cert/ca", None)["data"]["certificate"].strip() != former.strip()
    chain = site.new_leaf()
    assert site.verifies(chain, root), chain
    assert site.verifies(chain, former), chain
    (active,) = (each for each in site.roots() if each["Active"])
    (cross_signed,) = (each.strip() for each in active["IntermediateCerts"] if key_of(each) == key_of(root))
    assert not site.verifies(chain.replace(cross_signed, ""), former)
    site.configure(provider)
    assert len(site.roots()) == len(ROOTS)
    assert site.verifies(site.new_leaf(), former)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="this vault's executable")
    parser.add_argument("--consul", type=Path, default=CONSUL, help="Consul's executable")
    parser.add_argument("--reference", action="store_true", help="use OpenBao instead of this vault")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="consul-")))
        authority = pki.make(home / "tls")
        ours = servers.vault(options.binary.resolve(), home, authority, with_tls=False)
        vault = stack.enter_context(servers.openbao(home, authority) if options.reference else ours)
        site = Site(stack, home, vault, options.consul.resolve())
        assert site.verifies(site.new_leaf(), site.active_root())
        refuses_without_sudo(site)
        print("without sudo, Consul cannot rotate, and still issues from its root")
        for mount in (*reversed(ROOTS), ROOTS[1]):
            rotates(site, mount)
            print(f"Consul rotated to {mount}, and new certificates verify against both roots")


if __name__ == "__main__":
    main()
