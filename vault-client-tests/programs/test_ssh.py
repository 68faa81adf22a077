"""The SSH engine with Terraform and hvac."""

import shutil
import subprocess
from pathlib import Path

import hvac

from caller import Caller
from programs.installed import PREFIX, run


def test_terraform_sets_up_what_hvac_signs_with(root: Caller, tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parent / "ssh/main.tf", tmp_path)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True)
    settings = {
        "CHECKPOINT_DISABLE": "1",
        "TF_CLI_ARGS": "-no-color",
        "VAULT_ADDR": root.address,
        "VAULT_TOKEN": root.token or "",
    }
    run(tmp_path, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
    for ttl, summary in (("600", "6 added"), ("1200", "0 added, 1 changed")):
        settings["TF_VAR_ttl"] = ttl
        assert summary in run(tmp_path, settings, "terraform", "apply", "-auto-approve")
        run(tmp_path, settings, "terraform", "plan", "-detailed-exitcode")

    client, key = hvac.Client(url=root.address, token=root.token), (tmp_path / "key.pub").read_text()
    signed = client.secrets.ssh.sign_ssh_key("ops", key, valid_principals="deploy", mount_point="ssh-users")
    listing = subprocess.check_output(["ssh-keygen", "-L", "-f", "-"], input=signed["data"]["signed_key"], text=True)
    assert [word for word in ("using rsa-sha2-512", "deploy", "permit-pty") if word not in listing] == []
    for path in ("public_key", "issuer/default/public_key"):
        assert client.session.get(f"{root.address}/v1/ssh-hosts/{path}").text == key
    assert "6 destroyed" in run(tmp_path, settings, "terraform", "destroy", "-auto-approve")
