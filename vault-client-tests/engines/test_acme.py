"""ACME with certbot and Caddy. dnsmasq resolves every name to loopback, and no client knows another CA."""

import contextlib
import json
import select
import socket
import ssl
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

import pytest

from caller import Caller
from engines.certificates import Until, authority, dns_names, started, verify
from programs.installed import PREFIX, free_port

TOOLS = PREFIX.parent
HOSTS = ["app.example.test", "www.example.test"]
RUN_SECS_MAX = 90
# Asks the test for a record, and after the last one waits until all are served.
DNS_HOOK = """echo "--txt-record=_acme-challenge.$CERTBOT_DOMAIN,$CERTBOT_VALIDATION" >> records
[ "$CERTBOT_REMAINING_CHALLENGES" = 0 ] || exit 0
touch asked
timeout 30 sh -c 'until [ -e served ]; do sleep 0.05; done'"""


@dataclass(frozen=True)
class Site:
    """A mount that serves ACME, and the ports at which it validates."""

    root: Caller
    mount: str
    trusted: str
    home: Path
    until: Until
    http_port: int
    dns_port: int

    @property
    def url(self) -> str:
        return f"{self.root.address}/v1/{self.mount}"

    def configure(self, **settings: object) -> None:
        self.root.post(f"{self.mount}/config/acme", settings).expect_done()

    @contextlib.contextmanager
    def dns(self, *records: str) -> Iterator[None]:
        alone = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces"]
        zone = ["--listen-address=127.0.0.1", f"--port={self.dns_port}", "--local=/test/", "--address=/test/127.0.0.1"]
        with started(self.home, Path("/usr/sbin/dnsmasq"), *alone, *zone, *records) as log:
            self.until(lambda: "started" in log.read_text())
            yield

    def certbot(self, *arguments: str, succeeds: bool = True) -> str:
        options = ["--non-interactive", "--agree-tos", "--register-unsafely-without-email"]
        options += [f"--{folder}-dir={self.home}" for folder in ("config", "work", "logs")]
        options += ["--http-01-address=127.0.0.1", f"--http-01-port={self.http_port}"]
        command = [str(TOOLS / "certbot/bin/certbot"), *arguments, *options, f"--server={self.url}/acme/directory"]
        environment = {"HOME": str(self.home), "PATH": "/usr/bin:/bin"}
        done = subprocess.run(
            command, env=environment, cwd=self.home, capture_output=True, text=True, timeout=RUN_SECS_MAX, check=False
        )
        assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
        return done.stdout + done.stderr

    def chain(self) -> str:
        return (self.home / "live/site/fullchain.pem").read_text()

    def verdict(self, chain: str) -> str:
        return verify(self.home, self.trusted, chain, self.root.get(f"{self.mount}/crl/pem").body.decode())


@pytest.fixture
def site(root: Caller, name: str, tmp_path: Path, until: Until) -> Iterator[Site]:
    with authority(root, name) as trusted:
        site = Site(root, name, trusted, tmp_path, until, free_port(), free_port())
        root.post(f"{name}/config/cluster", {"path": site.url}).expect_done()
        site.configure(
            enabled=True,
            default_directory_policy="role:web",
            dns_resolver=f"127.0.0.1:{site.dns_port}",
            http_challenge_port=site.http_port,
            challenge_permitted_ip_ranges="127.0.0.1",
        )
        yield site


def test_certbot_obtains_renews_and_revokes_over_http(site: Site) -> None:
    with site.dns():
        site.certbot("certonly", "--standalone", "--cert-name=site", "-d", ",".join(HOSTS))
        first = site.chain()
        site.certbot("renew", "--force-renewal", "--no-random-sleep-on-renew")
    assert dns_names(site.chain()) == set(HOSTS)
    site.certbot("revoke", "--cert-name=site", "--reason=superseded", "--no-delete-after-revoke")
    site.until(lambda: "certificate revoked" in site.verdict(site.chain()))
    assert site.verdict(first) == "OK"


def test_certbot_binds_its_account_and_proves_a_wildcard_through_dns(site: Site) -> None:
    site.configure(eab_policy="always-required")
    key = site.root.post(f"{site.mount}/acme/new-eab").data()
    options = [
        "--eab-kid",
        key["id"],
        "--eab-hmac-key",
        key["key"],
        "--cert-name=site",
        "-d",
        f"*.{HOSTS[0]},{HOSTS[0]}",
    ]
    manual = ["--manual", "--preferred-challenges=dns", "--manual-auth-hook", DNS_HOOK]
    with ThreadPoolExecutor() as pool:
        run = pool.submit(site.certbot, "certonly", *manual, *options)
        while not (site.home / "asked").exists():
            assert not wait([run], timeout=0.05).done, run.result()
        with site.dns(*(site.home / "records").read_text().split()):
            (site.home / "served").touch()
            run.result()
    assert (dns_names(site.chain()), site.verdict(site.chain())) == ({f"*.{HOSTS[0]}", HOSTS[0]}, "OK")
    site.certbot(
        "revoke", "--cert-path=live/site/cert.pem", "--key-path=live/site/privkey.pem", "--no-delete-after-revoke"
    )
    site.until(lambda: "certificate revoked" in site.verdict(site.chain()))


def test_challenge_does_not_reach_loopback_by_default(site: Site) -> None:
    site.configure(challenge_permitted_ip_ranges=[])
    with site.dns(), socket.create_server(("127.0.0.1", site.http_port)) as listener:
        output = site.certbot("certonly", "--webroot", "-w", str(site.home), "-d", HOSTS[0], succeeds=False)
        assert "challenge_permitted_ip_ranges" in output
        assert select.select([listener], [], [], 0)[0] == []


def test_caddy_serves_certificates_from_the_directory_of_a_role(site: Site) -> None:
    site.configure(eab_policy="always-required")
    key, port = site.root.post(f"{site.mount}/roles/web/acme/new-eab").data(), free_port()
    directory = f"{site.url}/{key['acme_directory']}"
    issuer = {
        "module": "acme",
        "ca": directory,
        "test_ca": directory,
        "email": "admin@example.test",
        "external_account": {"key_id": key["id"], "mac_key": key["key"]},
        "challenges": {"bind_host": "127.0.0.1", "http": {"alternate_port": site.http_port}},
    }
    server = {"listen": [f"127.0.0.1:{port}"], "routes": [{"match": [{"host": HOSTS}]}]}
    apps = {
        "http": {"http_port": site.http_port, "https_port": port, "servers": {"site": server}},
        "tls": {"automation": {"policies": [{"subjects": HOSTS, "issuers": [issuer]}]}},
    }
    (site.home / "caddy.json").write_text(json.dumps({"admin": {"disabled": True}, "apps": apps}))
    context = ssl.create_default_context(cadata=site.trusted)

    def is_trusted(host: str) -> bool:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
            context.wrap_socket(connection, server_hostname=host).close()
            return True
        return False

    with site.dns(), started(site.home, TOOLS / "caddy/bin/caddy", "run", "--config=caddy.json"):
        site.until(lambda: all(map(is_trusted, HOSTS)))
