"""The AWS secrets engine with hvac, AWS's clients and our CLI. moto checks signatures and permissions."""

import os
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

import hvac
import pytest

from caller import Caller
from clients import NODE_PACKAGES
from fake_aws import AGENT_TOKEN, ARN, LIST_BUCKETS, SERVER_ID, TOOLS, Keys, Moto, credential_service

# Prints the caller's ARN and the number of buckets, or the code of the error.
PROGRAM = """
import boto3, botocore.exceptions
try:
    print(boto3.client("sts").get_caller_identity()["Arn"], len(boto3.client("s3").list_buckets()["Buckets"]))
except botocore.exceptions.ClientError as error:
    print(error.response["Error"]["Code"])
"""
# These print the caller's ARN and the region.
JAVASCRIPT_IDENTITY = """
const sts = new (require("@aws-sdk/client-sts").STS)();
sts.getCallerIdentity().then(async ({ Arn }) => console.log(Arn, await sts.config.region()));
"""
BOTO3_IDENTITY = """
import boto3
print(boto3.client("sts").get_caller_identity()["Arn"], boto3.Session().region_name)
"""
CLI_IDENTITY = '"$0" -m awscli sts get-caller-identity --query Arn --output text && "$0" -m awscli configure get region'


@pytest.fixture
def engine(root: Caller, moto: Moto, name: str) -> str:
    """Mounts the engine at `name`, with the permissions from the guide and the roles `user` and `session`."""
    root.post(f"sys/mounts/{name}", {"type": "aws"}).expect_nothing()
    root.post(f"{name}/config/root", moto.engine_config(name)).expect_nothing()
    root.post(f"{name}/roles/user", {"credential_type": "iam_user", "policy_document": LIST_BUCKETS}).expect_nothing()
    session = {"credential_type": "assumed_role", "role_arns": moto.assumable_role(f"{name}-app", name)}
    root.post(f"{name}/roles/session", session).expect_nothing()
    return name


def _boto3(moto: Moto, home: Path, variables: Mapping[str, str], *launcher: str) -> str:
    environment = {
        "HOME": str(home),
        "PATH": os.environ["PATH"],
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": moto.address,
        **variables,
    }
    command = [*launcher, str(TOOLS / "python"), "-c", PROGRAM]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_boto3_works_with_a_users_keys_until_the_lease_is_revoked(
    python: hvac.Client, moto: Moto, engine: str, tmp_path: Path
) -> None:
    moto.call("iam:CreateGroup", GroupName=engine)
    policy = moto.call("iam:CreatePolicy", PolicyName=engine, PolicyDocument=LIST_BUCKETS)["Arn"]
    role = {"iam_groups": engine, "policy_arns": policy, "iam_tags": ["team=shop"], "user_path": "/vault/"}
    python.write_data(f"{engine}/roles/user", data=role)
    rotated = python.secrets.aws.rotate_root_iam_credentials(mount_point=engine)["data"]["access_key"]
    assert moto.call("iam:ListAccessKeys", UserName=engine)["AccessKeyId"] == rotated

    issued = python.secrets.aws.generate_credentials("user", mount_point=engine)
    keys = Keys(issued["data"]["access_key"], issued["data"]["secret_key"], None)
    arn, buckets = _boto3(moto, tmp_path, keys.variables()).split()
    assert (arn.startswith(f"{ARN}:user/vault/vault-"), buckets) == (True, "0")
    moto.call("iam:CreateLoginProfile", UserName=arn.rpartition("/")[2], Password="set by the user")
    python.sys.revoke_lease(issued["lease_id"])
    assert _boto3(moto, tmp_path, keys.variables()) == "InvalidClientTokenId"
    assert "UserName" not in moto.call("iam:ListUsers", PathPrefix="/vault/")


def test_a_wrong_secret_key_is_named_as_the_cause(root: Caller, engine: str) -> None:
    root.post(f"{engine}/config/root", {"secret_key": "wrong"}).expect_nothing()
    refusal = root.get(f"{engine}/creds/user")
    refusal.expect_status(500)
    assert "SignatureDoesNotMatch; check the access key" in str(refusal.body)


def test_run_passes_a_session_to_boto3(granted: Callable[..., Caller], moto: Moto, engine: str, tmp_path: Path) -> None:
    client = granted(f'path "{engine}/creds/session" {{ capabilities = ["read"] }}')
    variables = {"VAULT_ADDR": client.address, "VAULT_TOKEN": client.token or "", "AWS_SECURITY_TOKEN": "inherited"}
    run = (os.environ["COMPAT_PROGRAM"], "run", "--lease", f"/{engine}/creds/session", "--")
    arn, buckets = _boto3(moto, tmp_path, variables, *run).split()
    assert (f":assumed-role/{engine}-app/vault-" in arn, buckets) == (True, "0")


@pytest.mark.parametrize(
    "program",
    [
        pytest.param(("node", "-e", JAVASCRIPT_IDENTITY), id="javascript"),
        pytest.param((str(TOOLS / "python"), "-c", BOTO3_IDENTITY), id="boto3"),
        pytest.param(("sh", "-c", CLI_IDENTITY, str(TOOLS / "python")), id="cli"),
    ],
)
def test_run_replaces_a_profiles_identity_and_keeps_its_region(
    root: Caller, moto: Moto, engine: str, tmp_path: Path, program: tuple[str, ...]
) -> None:
    other = moto.user(f"{engine}-other")
    (tmp_path / "config").write_text(
        "[default]\nregion = us-west-1\n[profile work]\nregion = eu-north-1\n"
        f"aws_access_key_id = {other.access_key}\naws_secret_access_key = {other.secret_key}\n"
    )
    environment = {
        "HOME": str(tmp_path),
        "PATH": os.environ["PATH"],
        "NODE_PATH": str(NODE_PACKAGES),
        "AWS_CONFIG_FILE": str(tmp_path / "config"),
        "AWS_PROFILE": "work",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": moto.address,
        "VAULT_ADDR": root.address,
        "VAULT_TOKEN": root.token or "",
    }
    command = [os.environ["COMPAT_PROGRAM"], "run", "--lease", f"/{engine}/creds/session", "--", *program]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    arn, region = done.stdout.split()
    assert f":assumed-role/{engine}-app/vault-" in arn
    assert region == "eu-north-1"


def test_a_profile_gets_its_keys_from_the_cli_which_logs_in_without_that_profile(
    root: Caller, moto: Moto, engine: str, tmp_path: Path
) -> None:
    policy = f'path "{engine}/creds/*" {{ capabilities = ["read"] }}'
    root.put(f"sys/policies/acl/{engine}", {"policy": policy}).expect_nothing()
    root.post(f"sys/auth/{engine}", {"type": "aws"}).expect_nothing()
    root.post(f"auth/{engine}/config/client", moto.config).expect_nothing()
    with credential_service(moto.role(engine)) as agent:
        role = {"bound_iam_principal_arn": f"{ARN}:role/{engine}", "token_policies": engine}
        root.post(f"auth/{engine}/role/{engine}", role).expect_nothing()
        process = f"{os.environ['COMPAT_PROGRAM']} read {engine}/creds/session --credential-process"
        (tmp_path / "config").write_text(f"[profile app]\ncredential_process = {process}\n")
        variables = {
            "AWS_CONFIG_FILE": str(tmp_path / "config"),
            "AWS_PROFILE": "app",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{agent}/task",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN": AGENT_TOKEN,
            "VAULT_ADDR": root.address,
            "VAULT_LOGIN_METHOD": "aws",
            "VAULT_LOGIN_MOUNT": engine,
            "VAULT_LOGIN_AWS_SERVER_ID": SERVER_ID,
        }
        assert f":assumed-role/{engine}-app/vault-{engine}-" in _boto3(moto, tmp_path, variables)
