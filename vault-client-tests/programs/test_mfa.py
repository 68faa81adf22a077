"""Terraform sets up login MFA, and HashiCorp's CLI logs in with it."""

import json
import shutil
from pathlib import Path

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
