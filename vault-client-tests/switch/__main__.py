"""Follows the migration guide, from a Vault that Terraform built, under load: `python -m switch BINARY`."""

import contextlib
import json
import re
import secrets
import shutil
import ssl
import sys
import tempfile
from pathlib import Path

import fake_aws
import servers
from differential import postgres
from programs.installed import PREFIX
from switch.application import TOTP_SEED, TOTP_URL, Application
from switch.changes import Finding, find
from switch.guide import Page
from switch.retirement import Retirement
from switch.site import Site

GUIDE = "getting-started/migrate-from-vault.md"
# What `migrate` copies, and Terraform therefore must not create.
COPIED = re.compile(r"vault_(\w*mount|kv_\w+|transit_\w+|policy|auth_backend|\w+_backend_role\w*)")


def build_source(site: Site, database: postgres.Postgres) -> list[Application]:
    password = secrets.token_hex(16)
    database.sql("CREATE ROLE shop LOGIN")
    for name in ("old_vault", "new_vault"):
        database.sql(f"CREATE ROLE {name} LOGIN CREATEROLE PASSWORD '{name}-{password}'")
    server = f"127.0.0.1:{database.port}/postgres?sslmode=disable"
    site.variables = {
        "address": site.front,
        "database_url": "postgresql://{{username}}:{{password}}@" + server,
        "database_account": "old_vault",
        "allows_backup": "false",
        "password": password,
        "totp_url": TOTP_URL,
    }
    shutil.copy(Path(__file__).with_name("main.tf"), site.home)
    site.run("vault secrets disable secret")
    site.shell(site.old_shell, f"terraform init -plugin-dir='{PREFIX}/plugins'; terraform apply -auto-approve")
    site.run("for ca in pki-root devices; do vault read -field=certificate $ca/cert/ca; echo; done > trusted-roots.pem")
    site.run("vault read -field=public_key ssh/config/ca > trusted-ssh-keys")
    logins = [
        ("auth/approle/login", json.loads(site.run("terraform output -json approle"))),
        ("auth/userpass/login/ada", {"password": password}),
    ]
    applications = [Application(site.home, site.front, login, database.port) for login in logins]
    applications[0].tls.maximum_version = ssl.TLSVersion.TLSv1_2
    for application in applications:
        site.run(f"vault write pki/revoke serial_number={application.old_certificates[0]['serial_number']}")
    return applications


class Operator:
    """Runs every block of the guide in order, and does what the text between them says."""

    def __init__(self, site: Site, applications: list[Application]) -> None:
        self.site = site
        self.applications = applications
        self.guide = Page(GUIDE, end="## Keep passwords")
        self.findings: list[Finding] = []

    def prepare(self) -> None:
        scripts = Page(GUIDE, "## Scripts")
        self.site.run(scripts.take("admin-token"))
        self.site.start_new_vault(self.guide.settings() | scripts.settings())
        self._follow("old-token")
        self.site.new_shell = self.guide.take("export")

    def copy(self) -> None:
        self._follow("--dry-run")
        migrate = self.guide.take("migrate")
        print(self.site.run(migrate))
        self.findings = json.loads(self.site.run(f"{migrate.strip()} --json"))["findings"]

    def work_through_report(self) -> None:
        allow = Page("reference/what-migrate-copies.md", "## Transit keys").take("exportable")
        self.site.run(allow + allow.replace("orders", "receipts"))
        for command in self._commands("totp/keys/shop"):
            self.site.run(f"printf {TOTP_SEED} | {command}")
        for command in self._commands("sys/audit/file") + self._commands("devices/"):
            self.site.run(command)
        transition = Page(GUIDE, "## Keep passwords", "## Reusing")
        (self.site.home / "transition.hcl").write_text(transition.take("path"))
        self.site.run("vault policy write transition transition.hcl")
        for command in transition.take("--transition-until").split("\n", 1):
            self.site.run(command)

    def prepare_terraform(self) -> None:
        self.site.variables |= {"allows_backup": "true"}
        self.site.run("terraform plan -out=old-state.plan")
        self._check_plan("old-state.plan")
        self.site.variables |= {"address": self.site.new, "database_account": "new_vault"}
        self._follow("state list")
        self.site.run("sed -i /root_cert.devices/d resources")
        self._follow("-out=prepare.plan")
        self._check_plan("prepare.plan")
        self._follow("apply prepare.plan")

    def try_clients(self) -> None:
        self._follow("trusted-roots.pem")
        self._follow("access check")
        # The last copy must pick these up.
        self.site.run("vault write -f transit/keys/orders/rotate; vault kv put secret/shop/late value=kept")

    def switch_over(self) -> None:
        self._follow("migrate")
        self._follow("-out=switch.plan")
        self._check_plan("switch.plan")
        self._enter("switching")
        self.applications[0].address = self.site.new
        self.wait_for_calls()
        self.site.route(Page(GUIDE, "## Reusing").take("use_backend"))
        self.wait_for_calls()
        self._follow("vault delete")
        self._follow("-detailed-exitcode")
        self._enter("after")
        self._follow("revoke")
        self._follow("backup verify")
        assert self.site.run("hyperion-vault read /secret/data/shop/late --field data").count("kept") == 1
        assert not self.guide.blocks, self.guide.blocks

    def wait_for_calls(self) -> None:
        """Lets each application make a whole round of calls in the current state."""
        for application, number in [(each, each.rounds + 2) for each in self.applications]:
            application.wait_for_round(number)

    def _enter(self, phase: str) -> None:
        self.wait_for_calls()
        for application in self.applications:
            application.phase = phase

    def _follow(self, words: str) -> None:
        self.site.run(self.guide.take(words))

    def _commands(self, path: str) -> list[str]:
        text = find(self.findings, path, "`")
        assert text, f"the report has no command for {path}"
        return re.findall("`(.*?)`", text)

    def _check_plan(self, name: str) -> None:
        for resource in json.loads(self.site.run(f"terraform show -json {name}"))["resource_changes"]:
            actions = resource["change"]["actions"]
            if actions != ["no-op"]:
                print(f"  {'+'.join(actions)} {resource['address']}")
            assert "delete" not in actions, resource
            assert not ("create" in actions and COPIED.fullmatch(resource["type"])), resource


def main(program: Path) -> int:
    # The whole run can outlast the default on a busy machine.
    servers.LIFETIME_SECS = 1800
    # The applications stop first, although the new vault starts after them.
    with contextlib.ExitStack() as stack, contextlib.ExitStack() as running:
        site = Site(stack, Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="switch-"))), program)
        database = stack.enter_context(postgres.start(None))
        applications = build_source(site, database)
        for application in applications:
            running.enter_context(application.running())
        operator = Operator(site, applications)
        for step in (
            operator.prepare,
            operator.copy,
            operator.work_through_report,
            operator.prepare_terraform,
            operator.try_clients,
            operator.switch_over,
        ):
            step()
            operator.wait_for_calls()
        running.close()
        Retirement(site, database, stack.enter_context(fake_aws.start(site.home / "moto"))).run()
    unnamed = 0
    for application in applications:
        print(f"\n{application.login[0]}: {application.rounds} rounds of {len(application.calls)} checks")
        assert any(change.call == "token" for change in application.changes), "it never reached the new vault"
        for change, detail in application.changes.items():
            is_named = change.is_named(operator.findings)
            unnamed += not is_named
            print(f"  {change.phase}: {change.call}, {change.fact}: {'named' if is_named else f'NOT NAMED: {detail}'}")
    return 1 if unnamed else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()))
