"""Terraform state from OpenBao or HashiCorp Vault, used with this vault after `migrate`."""

import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

import servers
from caller import Caller
from clients import bao_program
from pki import Pki
from programs.installed import PREFIX, RUN_SECS_MAX, free_port, run
from services import Issuer, serving

# Longer than the mount's maximum of 24 hours.
LONG_SECRET_ID = """
resource "vault_approle_auth_backend_role" "long" {
  backend   = vault_auth_backend.approle.path
  role_name = "long"
}
resource "vault_approle_auth_backend_role_secret_id" "long" {
  backend   = vault_auth_backend.approle.path
  role_name = vault_approle_auth_backend_role.long.role_name
  ttl       = 31536000
}
"""


@contextlib.contextmanager
def _source(program: Path, home: Path) -> Iterator[servers.Server]:
    """A development server whose configuration has other TTLs than the defaults."""
    home.mkdir()
    (home / "ttls.hcl").write_text('default_lease_ttl = "12h"\nmax_lease_ttl = "48h"\n')
    listen, token = f"127.0.0.1:{free_port()}", "root-of-the-source"
    options = [f"-dev-listen-address={listen}", f"-dev-root-token-id={token}", "-dev-no-store-token"]
    command = [str(program), "server", "-dev", "-config=ttls.hcl", *options]
    settings = {"AWS_EC2_METADATA_DISABLED": "true", "CHECKPOINT_DISABLE": "1"}
    with servers.running(command, settings, home, lambda log: listen if "Root Token:" in log else None):
        Caller(f"http://{listen}", token).delete("sys/mounts/secret").expect_nothing()
        yield servers.Server(f"http://{listen}", "", token)


@pytest.mark.parametrize("kind", ["openbao", "hashicorp"])
def test_only_secret_ids_are_created_again(kind: str, pki: Pki, tmp_path: Path) -> None:
    for configuration in Path(__file__).parent.glob("*.tf"):
        shutil.copy(configuration, tmp_path)
    (tmp_path / "long.tf").write_text(LONG_SECRET_ID)
    issuer, program = Issuer(), Path(os.environ["COMPAT_PROGRAM"])
    with (
        serving(issuer, pki),
        _source(bao_program() if kind == "openbao" else PREFIX / "bin/vault", tmp_path / "source") as source,
        servers.vault(program, tmp_path, pki, with_tls=False) as vault,
    ):
        variables = {
            "CHECKPOINT_DISABLE": "1",
            "TF_CLI_ARGS": "-no-color",
            "TF_VAR_certificate": pki.text("ca").strip(),
            "TF_VAR_public_key": issuer.public_key().strip(),
            "TF_VAR_issuer": issuer.address,
            "TF_VAR_ttl": "600",
        }
        old, new = (variables | {"VAULT_ADDR": each.address, "VAULT_TOKEN": each.token} for each in (source, vault))
        run(tmp_path, old, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
        run(tmp_path, old, "terraform", "apply", "-auto-approve")

        settings = new | {"HOME": str(tmp_path), "VAULT_SOURCE_TOKEN": source.token}
        command = [str(program), "migrate", "--from", source.address, "--accept-rights=*"]
        subprocess.run(command, env=settings, cwd=tmp_path, timeout=RUN_SECS_MAX, check=True)

        text = run(tmp_path, new, "terraform", "plan", "-out=plan")
        changes = json.loads(run(tmp_path, new, "terraform", "show", "-json", "plan"))["resource_changes"]
        changed = {change["type"] for change in changes if change["change"]["actions"] != ["no-op"]}
        assert changed == {"vault_approle_auth_backend_role_secret_id"}, text
        run(tmp_path, new, "terraform", "apply", "plan")
        run(tmp_path, new, "terraform", "plan", "-detailed-exitcode")
