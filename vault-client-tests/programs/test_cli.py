"""HashiCorp's CLI, for mounts and operator commands."""

from pathlib import Path

from caller import Caller
from programs.installed import run


def test_manages_mounts_and_inspects_the_server(root: Caller, tmp_path: Path) -> None:
    def vault(command: str) -> str:
        settings = {"VAULT_ADDR": root.address, "VAULT_TOKEN": root.token or ""}
        return run(tmp_path, settings, "vault", *command.split()).strip()

    vault("secrets enable -path=cli/old kv")
    vault("kv put cli/old/app key=value")
    vault("kv enable-versioning cli/old")
    vault("secrets move cli/old cli/new")
    vault("secrets disable cli/new")
    [deleted] = (line for line in vault("list -detailed sys/deleted-mounts").splitlines() if "cli/new/" in line)
    vault(f"write -force sys/deleted-mounts/{deleted.split()[0]}")
    assert vault("kv get -mount=cli/new -field=key app") == "value"
    vault("auth enable -path=cli/old approle")
    assert "Success!" in vault("auth move auth/cli/old auth/cli/new")
    vault("auth disable cli/new")
    vault("kv put cubbyhole/app key=private")
    assert vault("read -field=key cubbyhole/app") == "private"
    assert "leader" in vault("operator raft list-peers")
    assert vault("operator raft autopilot state").split()[:2] == ["Healthy:", "true"]
    assert "true" in vault("operator members")
    assert "Key Term" in vault("operator key-status")
    vault(f"operator raft snapshot save {tmp_path / 'vault.snap'}")
    assert "file/" in vault("audit list")
    vault("audit enable -path=copy file file_path=discard")
    assert "file_path=discard" in vault("audit list -detailed")
    vault("audit disable copy")
    assert "copy/" not in vault("audit list")
    assert vault("operator unseal -format=json unused").count('"sealed": false') == 1
