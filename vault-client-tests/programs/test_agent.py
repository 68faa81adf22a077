"""HashiCorp's `vault` CLI and agent."""

import json
from collections.abc import Callable
from pathlib import Path

from caller import Caller
from programs.installed import run, running
from target import by_target

AGENT = """
vault {{ address = "{address}" }}
auto_auth {{
  method "approle" {{
    mount_path = "auth/{name}"
    config = {{
      role_id_file_path                   = "role"
      secret_id_file_path                 = "secret"
      remove_secret_id_file_after_reading = false
    }}
  }}
  sink "file" {{ config = {{ path = "token" }} }}
}}
template_config {{ static_secret_render_interval = "1s" }}
template {{
  destination = "rendered"
  contents    = "{{{{ with secret \\"secret/data/{path}\\" }}}}{{{{ .Data.data.password }}}}{{{{ end }}}}"
}}
"""


def test_agent_renders_secrets_and_replaces_a_revoked_token(
    root: Caller, name: str, path: str, tmp_path: Path, until: Callable[[Callable[[], bool]], None]
) -> None:
    def vault(*arguments: str) -> str:
        return run(tmp_path, {"VAULT_ADDR": root.address, "VAULT_TOKEN": root.token or ""}, "vault", *arguments)

    def text(file: str) -> str:
        return (tmp_path / file).read_text() if (tmp_path / file).exists() else ""

    (tmp_path / "policy.hcl").write_text(f'path "secret/data/{path}" {{ capabilities = ["read"] }}')
    vault("policy", "write", name, "policy.hcl")
    vault("kv", "put", f"secret/{path}", "password=first")
    vault("auth", "enable", f"-path={name}", "approle")
    vault("auth", "tune", "-listing-visibility=unauth", name)
    assert json.loads(vault("auth", "list", "-format=json"))[f"{name}/"]["config"]["listing_visibility"] == "unauth"
    role = f"auth/{name}/role/agent"
    vault("write", role, f"token_policies={name}", "token_ttl=1h")
    (tmp_path / "role").write_text(vault("read", "-field=role_id", f"{role}/role-id"))
    (tmp_path / "secret").write_text(vault("write", "-f", "-field=secret_id", f"{role}/secret-id"))
    (tmp_path / "agent.hcl").write_text(AGENT.format(address=root.address, name=name, path=path))

    with running(tmp_path, "vault", "agent", "-config=agent.hcl"):
        until(lambda: text("rendered") == "first" and text("token") != "")
        if by_target(openbao=False, vault=True, because="OpenBao's 403 doesn't tell the agent to log in again"):
            revoked = text("token")
            root.post("auth/token/revoke", {"token": revoked}).expect_nothing()
            until(lambda: text("token") != revoked)
        vault("kv", "put", f"secret/{path}", "password=second")
        until(lambda: text("rendered") == "second")
    vault("auth", "disable", name)
