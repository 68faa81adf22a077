"""An environment with a layer, a reference and a rotating login has the same variables for every caller and client."""

import json
import os
import re
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

import hvac
import pytest
import requests

from caller import Caller, token_of
from programs.installed import PREFIX, run, running
from target import by_target

Variables = dict[str, str]

FIRST_PASSWORD = "p@ss/word:1"
AGENT = """
vault {{ address = "{address}" }}
auto_auth {{
  method "token_file" {{ config = {{ token_file_path = "token" }} }}
}}
template_config {{ static_secret_render_interval = "1s" }}
"""
AGENT_TEMPLATE = """
template {{
  destination = "{file}"
  contents    = "{{{{ with secret \\"{path}\\" }}}}{{{{ .Data.data | toJSON }}}}{{{{ end }}}}"
}}
"""
TERRAFORM = """
terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}
variable "mount" { type = string }
variable "name" { type = string }
provider "vault" { skip_child_token = true }
data "vault_kv_secret_v2" "environment" {
  mount = var.mount
  name  = var.name
}
output "variables" { value = nonsensitive(data.vault_kv_secret_v2.environment.data) }
"""
RESOURCES = """
terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}
variable "name" { type = string }
variable "port" { type = string }
variable "forms" { type = list(string) }
provider "vault" {
  skip_child_token = true
  dynamic "headers" {
    for_each = var.forms
    content {
      name  = "X-Vault-Layers"
      value = headers.value
    }
  }
}
resource "vault_kv_secret_v2" "prod" {
  mount     = "secret"
  name      = "${var.name}/prod"
  data_json = jsonencode({ PORT = var.port, LINK = "https://$${SMTP}" })
}
resource "vault_generic_secret" "qa" {
  path      = "secret/${var.name}/qa"
  data_json = jsonencode({ PORT = var.port, LINK = "https://$${SMTP}" })
}
"""
NEEDS_PROJECTS = pytest.mark.skipif(
    by_target(openbao=True, vault=False, because="OpenBao has no projects"), reason="needs projects"
)


@dataclass(frozen=True)
class Client:
    """Someone who asks for the environment `prod` of a project."""

    caller: Caller
    home: Path
    project: str
    # Where they point a Vault client, and the native API's path for the same.
    mount: str
    native_path: str

    @property
    def name(self) -> str:
        return f"{self.project}/prod"

    @property
    def settings(self) -> dict[str, str]:
        return {"VAULT_ADDR": self.caller.address, "VAULT_TOKEN": self.caller.token or ""}

    @property
    def native(self) -> Caller:
        headers = {"Authorization": f"Bearer {self.caller.token}", "Content-Type": "application/json"}
        return self.caller.with_token(None).sending(headers)

    def cli(self, line: str, value: str = "") -> str:
        done = subprocess.run(
            [os.environ["COMPAT_PROGRAM"], *line.split()],
            env={"HOME": str(self.home), **self.settings},
            cwd=self.home,
            input=value,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{line}: {done.stderr}"
        return done.stdout

    def change(self, environment: str, variable: str, value: str) -> None:
        self.cli(f"env set {variable} --in {self.project} -e {environment}", value)


def through_run(client: Client) -> Variables:
    lines = client.cli(f"run --in {client.project} -e prod -- /usr/bin/env").splitlines()
    pairs = (line.split("=", 1) for line in lines)
    return {name: value for name, value in pairs if name != "HOME" and not name.startswith("VAULT_")}


def through_env_export(client: Client) -> Variables:
    return dict(json.loads(client.cli(f"env export --in {client.project} -e prod --format json")))


def through_secret_export(client: Client) -> Variables:
    return dict(json.loads(client.cli(f"secret export {client.name} --format json")))


def through_native_api(client: Client) -> Variables:
    return dict(client.native.get(f"{client.native_path}/{client.name}").data())


def through_vault_api(client: Client) -> Variables:
    return dict(client.caller.get(f"{client.mount}/data/{client.name}").data()["data"])


def through_vault_cli(client: Client) -> Variables:
    arguments = ("kv", "get", "-format=json", f"-mount={client.mount}", client.name)
    printed = run(client.home, client.settings, "vault", *arguments)
    return dict(json.loads(printed)["data"]["data"])


def through_terraform(client: Client) -> Variables:
    settings = {**client.settings, "CHECKPOINT_DISABLE": "1", "TF_VAR_mount": client.mount, "TF_VAR_name": client.name}
    if not (client.home / "main.tf").exists():
        (client.home / "main.tf").write_text(TERRAFORM)
        run(client.home, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
    run(client.home, settings, "terraform", "apply", "-auto-approve")
    return dict(json.loads(run(client.home, settings, "terraform", "output", "-json", "variables")))


def through_hvac(client: Client) -> Variables:
    python = hvac.Client(url=client.caller.address, token=client.caller.token)
    kv = python.secrets.kv.v2
    read = kv.read_secret_version(client.name, mount_point=client.mount, raise_on_deleted_version=True)
    python.adapter.close()
    return dict(read["data"]["data"])


def through_external_secrets(client: Client) -> Variables:
    """The requests of `dataFrom.extract`, as in core/test_orders.py."""
    operator = client.caller.sending({"X-Vault-Request": "true", "User-Agent": "Go-http-client/1.1"})
    operator.get("auth/token/lookup-self").expect_status(200)
    return dict(operator.get(f"{client.mount}/data/{client.name}").data()["data"])


def through_web_ui(client: Client) -> Variables:
    """Downloads the export, with the requests of a browser without scripts."""
    cookies: dict[str, str] = {}

    def remember(response: requests.Response) -> requests.Response:
        cookies.update((cookie.name, cookie.value or "") for cookie in response.cookies)
        return response

    def submit(path: str, fields: dict[str, str]) -> requests.Response:
        address = client.caller.address + path
        page = remember(requests.get(address, cookies=cookies, timeout=30))
        hidden = dict(re.findall(r'name="(form_token|page_id)" value="([^"]*)"', page.text))
        origin = {"Origin": client.caller.address}
        form = hidden | fields
        return requests.post(address, form, cookies=cookies, headers=origin, allow_redirects=False, timeout=30)

    remember(submit("/ui/sign-in", {"with": "token", "token": client.caller.token or ""}))
    export = submit(f"/ui/compare?project={client.project}", {"export": client.name, "download": "prod"})
    assert export.status_code == requests.codes.ok, export.text
    pairs = (line.split("=", 1) for line in export.text.splitlines())
    return {name: value.strip("'") for name, value in pairs}


WAYS = (
    through_run,
    through_env_export,
    through_secret_export,
    through_native_api,
    through_vault_api,
    through_vault_cli,
    through_terraform,
    through_hvac,
    through_external_secrets,
    through_web_ui,
)


def expected(mail_host: str, password: str) -> Variables:
    return {
        "SMTP": mail_host,
        "PORT": "443",
        "PG_USERNAME": "web",
        "PG_PASSWORD": password,
        "MAIL_URL": f"smtp://{mail_host}:443/${{literal}}",
        "DATABASE_URL": f"postgres://web:{quote(password, safe='')}@db/shop",
    }


def create_project(admin: Client, login: str) -> None:
    fields = {"kind": "automatic", "rotation_interval_secs": 86_400, "username": "web", "password": FIRST_PASSWORD}
    admin.native.post("secrets", {"name": login, **fields}).expect_status(201)
    admin.cli(f"project create {admin.project} -e base,prod --yes")
    admin.cli(f"project edit {admin.project} --expand true")
    admin.cli(f"project layer {admin.project} -e prod --add base --yes")
    admin.cli(f"project layer {admin.project} -e prod --add /secret/{login} --as PG --yes")
    admin.change("base", "SMTP", "mail.internal")
    admin.change("base", "PORT", "80")
    admin.change("base", "MAIL_URL", "smtp://${SMTP}:${PORT}/$${literal}")
    admin.change("prod", "PORT", "443")
    admin.change("prod", "DATABASE_URL", "postgres://${PG_USERNAME}:${PG_PASSWORD}@db/shop")


def log_in(admin: Client, rights: Variables) -> str:
    """Returns the token of a person's login."""
    name = admin.project
    admin.caller.post(f"sys/auth/{name}", {"type": "userpass"}).expect_status(204)
    admin.caller.post(f"auth/{name}/users/ada", {"password": FIRST_PASSWORD, **rights}).expect_status(204)
    return token_of(admin.caller.post(f"auth/{name}/login/ada", {"password": FIRST_PASSWORD}))


def token_with_policy(admin: Client, paths: list[str]) -> str:
    policy = "".join(f'path "secret/data/{path}" {{ capabilities = ["read"] }}\n' for path in paths)
    admin.caller.put(f"sys/policies/acl/{admin.project}", {"policy": policy}).expect_status(204)
    return token_of(admin.caller.post("auth/token/create", {"policies": [admin.project]}))


def token_for(admin: Client, kind: str) -> str:
    name = admin.project
    if kind == "admin":
        return admin.caller.token or ""
    if kind == "person":
        return log_in(admin, {"token_roles": f"{name}-prod"})
    if kind == "policy":
        return token_with_policy(admin, [f"{name}/*", f"logins/{name}"])
    admin.cli(f"token create web --in {name} --{kind} prod --expires-in 1h --out token")
    return (admin.home / "token").read_text().strip()


@NEEDS_PROJECTS
@pytest.mark.parametrize("kind", ["read", "write", "policy", "person", "admin"])
@pytest.mark.parametrize("paths", [("secret", "secrets"), ("sys/resolved/secret", "batch/resolved")])
def test_every_caller_gets_the_same_variables_from_every_client(
    *,
    root: Caller,
    name: str,
    tmp_path: Path,
    until: Callable[[Callable[[], bool]], None],
    kind: str,
    paths: tuple[str, str],
) -> None:
    admin = Client(root, tmp_path, name, *paths)
    login = f"logins/{name}"
    create_project(admin, login)
    token = token_for(admin, kind)
    (tmp_path / "token").write_text(token)
    client = Client(root.with_token(token), tmp_path, name, *paths)
    template = AGENT_TEMPLATE.format(file="rendered", path=f"{client.mount}/data/{client.name}")
    (tmp_path / "agent.hcl").write_text(AGENT.format(address=root.address) + template)
    rendered = tmp_path / "rendered"

    def check(variables: Variables) -> None:
        assert {way.__name__: way(client) for way in WAYS} == {way.__name__: variables for way in WAYS}
        until(lambda: rendered.exists() and json.loads(rendered.read_text()) == variables)

    with running(tmp_path, "vault", "agent", "-config=agent.hcl"):
        check(expected("mail.internal", FIRST_PASSWORD))
        admin.change("base", "SMTP", "other.internal")
        check(expected("other.internal", FIRST_PASSWORD))
        rotation = admin.native.post(f"secrets/{login}/rotate")
        check(expected("other.internal", json.loads(rotation.body)["password"]))


@NEEDS_PROJECTS
def test_every_client_fails_without_the_right_to_a_layer(root: Caller, name: str, tmp_path: Path) -> None:
    admin = Client(root, tmp_path, name, "secret", "secrets")
    create_project(admin, f"logins/{name}")
    token = token_with_policy(admin, [f"{name}/prod", f"logins/{name}"])
    client = Client(root.with_token(token), tmp_path, name, "secret", "secrets")
    for way in WAYS:
        with pytest.raises((AssertionError, pytest.fail.Exception, hvac.exceptions.Forbidden), match=f"{name}/base"):
            way(client)


@NEEDS_PROJECTS
def test_terraform_manages_the_stored_form_only_with_the_header(root: Caller, name: str, tmp_path: Path) -> None:
    admin = Client(root, tmp_path, name, "secret", "secrets")
    create_project(admin, f"logins/{name}")
    admin.cli(f"project create {name} -e qa --yes")
    admin.cli(f"project layer {name} -e qa --add base --yes")
    (tmp_path / "main.tf").write_text(RESOURCES)

    def terraform(line: str, port: str, forms: str = '["stored"]') -> None:
        variables = {"TF_VAR_name": name, "TF_VAR_port": port, "TF_VAR_forms": forms}
        run(tmp_path, {**admin.settings, **variables, "CHECKPOINT_DISABLE": "1"}, "terraform", *line.split())

    terraform(f"init -plugin-dir={PREFIX / 'plugins'}", "1")
    for port in ("1", "2"):
        terraform("apply -auto-approve", port)
        terraform("plan -detailed-exitcode", port)
    with pytest.raises(AssertionError, match="X-Vault-Layers"):
        terraform("apply -auto-approve -no-color", "3", forms="[]")
    admin.change("base", "SMTP", "other.internal")
    for environment in ("prod", "qa"):
        variables = root.get(f"secret/data/{name}/{environment}").data()["data"]
        assert (variables["PORT"], variables["LINK"]) == ("2", "https://other.internal")
