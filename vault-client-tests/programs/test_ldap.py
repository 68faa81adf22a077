"""LDAP with Terraform, HashiCorp's CLI and hvac."""

import json
import shutil
from pathlib import Path

import hvac
import pytest

import slapd
from caller import Caller
from pki import Pki
from programs.installed import PREFIX, run


def test_terraform_configures_and_the_cli_logs_in(root: Caller, pki: Pki, tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parent / "ldap/main.tf", tmp_path)
    with slapd.running(tmp_path, pki) as url:
        client = {"VAULT_ADDR": root.address, "VAULT_FORMAT": "json"}
        settings = client | {
            "CHECKPOINT_DISABLE": "1",
            "TF_CLI_ARGS": "-no-color",
            "VAULT_TOKEN": root.token or "",
            "TF_VAR_url": url,
            "TF_VAR_certificate": pki.text("ca"),
        }
        run(tmp_path, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
        for ttl in ("600", "1200"):
            settings["TF_VAR_ttl"] = ttl
            run(tmp_path, settings, "terraform", "apply", "-auto-approve")
            run(tmp_path, settings, "terraform", "plan", "-detailed-exitcode")
        credentials = ("username=bob", "password=password-of-bob")
        run(tmp_path, client, "vault", "login", "-method=ldap", "-path=corp", *credentials)
        auth = json.loads(run(tmp_path, client, "vault", "token", "renew"))["auth"]
        assert (auth["policies"], auth["lease_duration"]) == (["default", "dev", "ops", "own"], 1200)
        assert "3 destroyed" in run(tmp_path, settings, "terraform", "destroy", "-auto-approve")


def test_hvac_configures_and_logs_in(python: hvac.Client, pki: Pki, tmp_path: Path) -> None:
    ldap = python.auth.ldap
    with slapd.running(tmp_path, pki) as url:
        python.sys.enable_auth_method("ldap")
        ldap.configure(url=url, **slapd.CONFIG)
        ldap.create_or_update_group("Dev Ops", policies=["ops"])
        ldap.create_or_update_user("ada", policies=["own"], groups=["B", "a"])
        assert ldap.list_groups()["data"]["keys"] == ["dev ops"]
        assert ldap.read_user("ada")["data"] == {"groups": "a,b", "policies": ["own"]}
        assert ldap.login("ada", "password-of-ada", use_token=False)["auth"]["policies"] == ["default", "ops", "own"]
        with pytest.raises(hvac.exceptions.InvalidRequest):
            ldap.login("ada", "wrong")
        python.sys.disable_auth_method("ldap")
