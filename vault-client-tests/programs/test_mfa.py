"""Login MFA with Terraform, HashiCorp's CLI and hvac."""

import json
import shutil
from pathlib import Path

import hvac
import pytest

from authenticator import code
from caller import Caller
from programs.installed import PREFIX, run


def test_terraform_enforces_mfa_and_the_cli_passes_it(root: Caller, tmp_path: Path) -> None:
    settings = {"CHECKPOINT_DISABLE": "1", "VAULT_ADDR": root.address, "VAULT_TOKEN": root.token or ""}

    def call(command: str) -> str:
        return run(tmp_path, settings, *command.split()).strip()

    shutil.copy(Path(__file__).parent / "mfa/main.tf", tmp_path)
    run(tmp_path, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
    for digits in (6, 8):
        call(f"terraform apply -auto-approve -var=digits={digits}")
        call(f"terraform plan -detailed-exitcode -var=digits={digits}")
    rule = root.get("identity/mfa/login-enforcement/staff").data()
    [method], [accessor] = rule["mfa_method_ids"], rule["auth_method_accessors"]

    call("vault write auth/staff/users/ada password=example")
    auth = json.loads(call("vault write -format=json -non-interactive auth/staff/login/ada password=example"))["auth"]
    assert not auth["client_token"]
    entity = call(f"vault write -field=id identity/lookup/entity alias_name=ada alias_mount_accessor={accessor}")
    url = call(f"vault write -field=url identity/mfa/method/totp/admin-generate method_id={method} entity_id={entity}")
    answer = {"mfa_request_id": auth["mfa_requirement"]["mfa_request_id"], "mfa_payload": {method: [code(url)]}}
    (tmp_path / "answer.json").write_text(json.dumps(answer))
    login = f"vault login -token-only -method=userpass -path=staff -mfa={method}:{code(url, 1)}"
    for command in ("vault write -field=token sys/mfa/validate @answer.json", f"{login} username=ada password=example"):
        assert root.post("auth/token/lookup", {"token": call(command)}).data()["entity_id"] == entity

    call("terraform destroy -auto-approve -var=digits=8")
    root.get(f"identity/mfa/method/totp/{method}").expect_missing()


def test_hvac_enrolls_and_logs_in(python: hvac.Client) -> None:
    methods, rule = "identity/mfa/method/totp", "identity/mfa/login-enforcement/desk"
    python.sys.enable_auth_method("userpass", path="desk")
    python.auth.userpass.create_or_update_user("ada", "example", mount_point="desk")
    accessor = python.sys.list_auth_methods()["data"]["desk/"]["accessor"]
    method = python.write_data(methods, data={"issuer": "Shop", "enable_self_enrollment": True})["data"]["method_id"]
    python.write_data(rule, data={"mfa_method_ids": [method], "auth_method_accessors": [accessor]})

    ada = hvac.Client(url=python.url, token="")
    pending = ada.auth.userpass.login("ada", "example", mount_point="desk")["auth"]["mfa_requirement"]
    assert not ada.is_authenticated()
    request = {"mfa_request_id": pending["mfa_request_id"]}
    url = ada.write_data(f"{methods}/self-enroll", data=request | {"mfa_method_id": method})["data"]["url"]
    ada.login("/v1/sys/mfa/validate", json=request | {"mfa_payload": {method: [code(url)]}})
    assert ada.is_authenticated()

    ada.logout()
    ada.session.headers["X-Vault-MFA"] = f"{method}:{code(url, 1)}"
    ada.auth.userpass.login("ada", "example", mount_point="desk")
    assert ada.is_authenticated()
    with pytest.raises(hvac.exceptions.Forbidden, match="already used"):
        ada.auth.userpass.login("ada", "example", mount_point="desk")

    ada.adapter.close()
    python.delete(rule)
    python.delete(f"{methods}/{method}")
    python.sys.disable_auth_method("desk")
