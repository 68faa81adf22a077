"""Terraform with HashiCorp's provider."""

import shutil
from pathlib import Path

from caller import Caller
from pki import Pki
from programs.installed import PREFIX, run
from services import Issuer, serving

# Not in team.tf, which is also applied to OpenBao. Its API enables no audit devices.
AUDIT_DEVICE = """
resource "vault_audit" "copy" {
  type        = "file"
  description = "For the log shipper"
  options     = { file_path = "discard", hmac_accessor = false }
}
"""


def test_applies_plans_no_change_and_destroys(root: Caller, pki: Pki, tmp_path: Path) -> None:
    for configuration in Path(__file__).parent.glob("*.tf"):
        shutil.copy(configuration, tmp_path)
    (tmp_path / "audit.tf").write_text(AUDIT_DEVICE)
    mounts = root.get("sys/auth").data().keys()
    root.post("secret/data/unmanaged", {"data": {"key": "kept"}})
    issuer = Issuer()
    with serving(issuer, pki):
        settings = {
            "CHECKPOINT_DISABLE": "1",
            "TF_CLI_ARGS": "-no-color",
            "VAULT_ADDR": root.address,
            "VAULT_TOKEN": root.token or "",
            "TF_VAR_certificate": pki.text("ca").strip(),
            "TF_VAR_public_key": issuer.public_key().strip(),
            "TF_VAR_issuer": issuer.address,
        }
        run(tmp_path, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
        for ttl, summary in (("600", "37 added"), ("1200", "0 added")):
            settings["TF_VAR_ttl"] = ttl
            assert summary in run(tmp_path, settings, "terraform", "apply", "-auto-approve")
            run(tmp_path, settings, "terraform", "plan", "-detailed-exitcode")
        assert "37 destroyed" in run(tmp_path, settings, "terraform", "destroy", "-auto-approve")
    assert root.get("sys/auth").data().keys() == mounts
    assert root.get("secret/data/unmanaged").data()["data"] == {"key": "kept"}
    root.get("secret/metadata/tf/database").expect_missing()


def test_plans_no_change_for_roles_and_kept_metadata(root: Caller, tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parent / "extensions/main.tf", tmp_path)
    settings = {"CHECKPOINT_DISABLE": "1", "VAULT_ADDR": root.address, "VAULT_TOKEN": root.token or ""}
    native = {"Authorization": f"Bearer {root.token}", "Content-Type": "application/json"}
    assert root.with_token(None).sending(native).post("roles", {"name": "tf-reader"}).status == 201
    root.post("secret/metadata/tf/dated", {"custom_metadata": {"vendor_expires": "2999-01-01"}})
    run(tmp_path, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
    run(tmp_path, settings, "terraform", "apply", "-auto-approve")
    run(tmp_path, settings, "terraform", "plan", "-detailed-exitcode")
    assert root.get("secret/metadata/tf/dated").data()["kept_metadata"] == {"vendor_expires": "2999-01-01"}
    run(tmp_path, settings, "terraform", "destroy", "-auto-approve")
