"""Takes a CA through ten years with the commands of the guides. The argument is the vault's binary."""

import shutil
import ssl
import sys
import tempfile
import time
from pathlib import Path
from typing import get_args

from . import tls
from .acme import Certbot
from .alerts import expect_alerts
from .cluster import Cluster
from .ledger import LIFETIME_DAYS, Ledger, State
from .ssh import Sshd
from .world import DAY_SECS, World, quote, wait_until

YEAR_DAYS = 365
EXPIRING = "VaultIssuerExpiring"


class Life:
    def __init__(self, world: World) -> None:
        self.world = world
        self.started = time.monotonic()
        self.cluster = Cluster(world)
        self.ledger = Ledger(world)
        self.certbot = Certbot(self.cluster, self.ledger)
        self.sshd = Sshd(self.cluster, self.ledger)
        self.generation = 1

    def intermediate(self) -> str:
        return f"example.com Intermediate CA {self.generation}".removesuffix(" 1")

    def announce(self, event: str) -> None:
        print(f"{time.monotonic() - self.started:4.0f} s  year {self.world.day / YEAR_DAYS:5.2f}  {event}")

    def check(self, event: str) -> None:
        """Issues and revokes new certificates, and shows all certificates to their verifiers."""
        self.announce(event)
        self.ledger.age()
        self.certbot.renew()
        self.certbot.revoke_spare()
        tls.issue_clients(self.cluster, self.ledger)
        for newest in (self.ledger.of_kind("client")[-1], self.certbot.current["spare"]):
            assert newest.issuer == self.intermediate(), newest
        self.sshd.issue()
        tls.check_nginx(self.ledger, self.certbot.current["www"])
        tls.check_logins(self.cluster, self.ledger)
        self.sshd.check()

    def wait_for_upkeep(self, now: float) -> None:
        """Lets the nodes catch up on the CRLs and the backup that fell due during a jump."""

        def is_renewed(mount: str) -> bool:
            line = self.world.run(f"curl -sSf $VAULT_ADDR/v1/{mount}/crl/pem | openssl crl -noout -nextupdate")
            return parse_date(line) > now + DAY_SECS

        wait_until("the CRLs are renewed", lambda: is_renewed("pki") and is_renewed("pki-root"))
        today = time.strftime("%Y%m%d", time.gmtime(now - 600)), time.strftime("%Y%m%d", time.gmtime(now + 600))
        backups = self.world.home / "backups"
        wait_until("a backup is taken", lambda: any(any(backups.rglob(f"*{day}T*.jsonl")) for day in today))

    def advance(self, days: int, *alerts: str) -> None:
        self.cluster.stop()
        self.world.day += days
        # This time has really passed, so clean-up need not wait.
        self.cluster.restart(VAULT_CLOCK_JUMP_HOLD_SECS="0")
        self.wait_for_upkeep(self.world.now())
        expect_alerts(self.cluster, *alerts)

    def live_until(self, day: int) -> None:
        assert day > self.world.day
        while self.world.day < day:
            self.advance(min(YEAR_DAYS, day - self.world.day))
            self.check("no alert")

    def live_until_alert(self) -> None:
        """Ends four weeks before the role would stop issuing."""
        end = parse_date(self.world.run("curl -sSf $VAULT_ADDR/v1/pki/ca/pem | openssl x509 -noout -enddate"))
        last_day = self.world.day + round((end - self.world.now()) / DAY_SECS) - LIFETIME_DAYS
        self.live_until(last_day - 32)
        self.advance(4, EXPIRING)

    def set_up(self) -> None:
        self.cluster.restart()
        self.world.run(quote("pki", "Create a CA", "sh").replace(" > ", f" --ttl {LIFETIME_DAYS}d > "))
        self.world.run(
            "hyperion-vault auth create cert\n"
            "hyperion-vault write auth/cert/certs/shop certificate=@root.pem 'allowed_dns_sans=*.example.com'"
        )
        self.certbot.set_up()
        self.sshd.set_up()
        self.check("a new CA")

    def replace_intermediate(self) -> None:
        self.live_until_alert()
        self.advance(27, EXPIRING)
        self.check(f"{EXPIRING} has fired for 27 days")
        self.world.follow("replace-a-ca", "Replace an intermediate")
        self.generation += 1
        self.check("a new intermediate")
        self.advance(3)

    def replace_root(self) -> None:
        self.live_until_alert()
        self.world.follow("replace-a-ca", "Create a new root")
        self.advance(27, EXPIRING)
        self.check(f"{EXPIRING} has fired for 27 days, and clients trust both roots")
        self.world.follow("replace-a-ca", "Switch to the new root")
        self.generation += 1
        self.check("a new root")
        self.advance(3)

    def leak(self) -> None:
        self.ledger.mark_leaked(self.intermediate())
        self.ledger.mark_leaked(self.sshd.issuer())
        self.world.follow("replace-a-ca", "Revoke a leaked intermediate")
        self.world.follow("ssh", "Rotate the CA")
        self.generation += 1
        self.certbot.renew(force=True)
        self.check("the intermediate and the SSH CA have leaked")

    def lose_everything(self) -> None:
        self.advance(2)
        self.cluster.destroy()
        expect_alerts(self.cluster, "VaultNodeDown", "VaultWithoutLeader")
        # The CRLs in the backup expire meanwhile.
        self.world.day += 4
        self.cluster.restart()
        self.world.run("hyperion-vault restore --scheduled latest --yes")
        self.wait_for_upkeep(self.world.now())
        self.check("restored into a new cluster")
        expect_alerts(self.cluster)

    def boot_with_wrong_clocks(self) -> None:
        """By the wrong date, every certificate has expired and could leave its revocation list."""
        days = 200
        self.announce(f"all nodes boot {days} days ahead")
        self.cluster.restart(FAKETIME=f"+{self.world.day + days}d")
        self.wait_for_upkeep(self.world.now() + days * DAY_SECS)
        expect_alerts(self.cluster, "VaultClockWrong")
        self.cluster.call("write /pki/tidy tidy_cert_store=true tidy_revoked_certs=true")
        self.cluster.restart()
        expect_alerts(self.cluster, "VaultTimeStandsStill")
        self.check("the clocks are right again, and VaultTimeStandsStill fires")
        self.world.run("hyperion-vault cluster rewind-time --dry-run; hyperion-vault cluster rewind-time --yes")
        expect_alerts(self.cluster)
        self.check("cluster time is rewound")
        self.live_until(self.world.day + 5)

    def run(self) -> None:
        self.set_up()
        self.live_until(YEAR_DAYS)
        self.boot_with_wrong_clocks()
        self.replace_intermediate()
        self.leak()
        self.lose_everything()
        self.replace_intermediate()
        self.replace_root()
        self.live_until(10 * YEAR_DAYS - 5)
        self.live_until(10 * YEAR_DAYS + 5)
        for verifier, verdicts in self.ledger.verdicts.items():
            print(f"{verifier}: {dict(verdicts)}")
            assert set(verdicts) == set(get_args(State)), f"{verifier} has not seen every kind of certificate"


def parse_date(line: str) -> float:
    """Parses a line of OpenSSL such as `notAfter=Jan  1 00:00:00 2030 GMT`."""
    return ssl.cert_time_to_seconds(line.strip().partition("=")[2])


def main() -> None:
    home = Path(tempfile.mkdtemp(prefix="hyperion-vault-decade."))
    print(f"The logs are in {home} until the test passes.")
    life = Life(World(home, Path(sys.argv[1]).resolve()))
    with life.cluster.running, life.certbot.dns():
        life.run()
    shutil.rmtree(home)


if __name__ == "__main__":
    main()
