"""The AWS auth method with HashiCorp's CLI, agent and Terraform provider, and its migration from HashiCorp Vault."""

import json
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import fake_aws
import servers
from caller import Caller, token_of
from fake_aws import ARN, SERVER_ID, Keys, Moto
from pki import Pki
from programs.installed import PREFIX, RUN_SECS_MAX, run
from target import by_target

pytestmark = pytest.mark.skipif(
    by_target(openbao=True, vault=False, because="it has no AWS auth method"), reason="OpenBao has no AWS auth method"
)


@pytest.fixture(scope="module")
def moto(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Moto]:
    with fake_aws.start(tmp_path_factory.mktemp("moto")) as server:
        yield server


@pytest.fixture(scope="module")
def web(moto: Moto) -> Keys:
    return moto.role("web", "/team/")


def test_cli_and_agent_log_in(
    root: Caller, moto: Moto, web: Keys, tmp_path: Path, until: Callable[[Callable[[], bool]], None]
) -> None:
    root.post("sys/auth/iam", {"type": "aws"}).expect_nothing()
    root.post("auth/iam/config/client", moto.config).expect_nothing()
    root.post("auth/iam/role/web", {"bound_iam_principal_arn": f"{ARN}:role/team/web"}).expect_nothing()
    settings = web.variables() | {"VAULT_ADDR": root.address, "AWS_ENDPOINT_URL": moto.address}
    login = ("vault", "login", "-method=aws", "-path=iam", "-token-only", f"header_value={SERVER_ID}")
    tokens = [run(tmp_path, settings, *login, option) for option in ("role=web", "region=eu-west-1")]

    config, sink = {"type": "iam", "role": "web", "header_value": SERVER_ID}, tmp_path / "token"
    method = {"type": "aws", "mount_path": "auth/iam", "config": config}
    auto_auth = {"method": [method], "sink": [{"type": "file", "config": {"path": str(sink)}}]}
    (tmp_path / "agent.json").write_text(json.dumps({"auto_auth": auto_auth}))
    with servers.running([str(PREFIX / "bin/vault"), "agent", "-config=agent.json"], settings, tmp_path, str):
        until(lambda: sink.exists() and "renewed auth token" in (tmp_path / "server.log").read_text())
    for token in (*tokens, sink.read_text()):
        assert root.with_token(token.strip()).get("auth/token/lookup-self").data()["display_name"] == "iam-web/i-1"
    root.delete("sys/auth/iam").expect_nothing()


def _terraform(home: Path, server: Caller, moto: Moto, *arguments: str, ttl: int = 600) -> str:
    settings = {
        "AWS_EC2_METADATA_DISABLED": "true",
        "CHECKPOINT_DISABLE": "1",
        "TF_CLI_ARGS": "-no-color",
        "TF_VAR_client": json.dumps(moto.config),
        "TF_VAR_ttl": str(ttl),
        "VAULT_ADDR": server.address,
        "VAULT_TOKEN": server.token or "",
    }
    if not (home / "main.tf").exists():
        shutil.copy(Path(__file__).parent / "aws/main.tf", home)
        run(home, settings, "terraform", "init", f"-plugin-dir={PREFIX / 'plugins'}")
    return run(home, settings, "terraform", *arguments)


def test_terraform_applies_plans_no_change_and_destroys(root: Caller, moto: Moto, web: Keys, tmp_path: Path) -> None:
    for ttl, summary in ((600, "5 added"), (1200, "0 added, 1 changed")):
        assert summary in _terraform(tmp_path, root, moto, "apply", "-auto-approve", ttl=ttl)
        _terraform(tmp_path, root, moto, "plan", "-detailed-exitcode", ttl=ttl)
    root.post("auth/aws/login", web.login()).expect_status(200)
    assert "5 destroyed" in _terraform(tmp_path, root, moto, "destroy", "-auto-approve")


def test_migrated_roles_keep_their_entity_and_bindings(moto: Moto, web: Keys, pki: Pki, tmp_path: Path) -> None:
    def look_up(server: Caller) -> dict[str, object]:
        token = token_of(server.with_token(None).post("auth/aws/login", web.login()))
        return dict(server.with_token(token).get("auth/token/lookup-self").data())

    program = Path(os.environ["COMPAT_PROGRAM"])
    with (
        servers.openbao(tmp_path, pki, program=PREFIX / "bin/vault") as source,
        servers.vault(program, tmp_path, pki, with_tls=False) as vault,
    ):
        old, new = Caller(source.address, source.token), Caller(vault.address, vault.token)
        _terraform(tmp_path, old, moto, "apply", "-auto-approve")
        old.put("sys/policies/acl/shop", {"policy": 'path "secret/*" { capabilities = ["read"] }'}).expect_done()
        old.post(f"identity/entity/id/{look_up(old)['entity_id']}", {"policies": "shop"}).expect_done()
        old.post("auth/aws/role/instance", {"auth_type": "ec2", "bound_ami_id": "ami-1"}).expect_done()

        settings = {"HOME": str(tmp_path), "VAULT_TOKEN": vault.token, "VAULT_SOURCE_TOKEN": source.token}
        for options in (["--dry-run"], [], []):
            command = [str(program), "migrate", "--from", source.address, "--address", vault.address, *options]
            done = subprocess.run(
                command, env=settings, cwd=tmp_path, timeout=RUN_SECS_MAX, capture_output=True, text=True, check=False
            )
            print(done.stdout, done.stderr)
            assert all(text in done.stdout for text in ("secret_key=-", "auth/aws/role/instance", "EC2"))

        assert new.list("auth/aws/roles").data()["keys"] == ["web"]
        assert moto.endpoints.items() <= new.get("auth/aws/config/client").data().items()
        _terraform(tmp_path, new, moto, "plan", "-detailed-exitcode")
        assert look_up(new)["identity_policies"] == ["shop"]
        new.post("auth/aws/login", web.login(None)).expect_status(400)
