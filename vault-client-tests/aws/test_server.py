"""AWS logins with hvac, against moto."""

import base64
import json
import os
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import hvac
import pytest

import servers
from caller import Caller, token_of
from fake_aws import ACCOUNT, ARN, SERVER_ID, Keys, Moto
from pattern import like

BOUND = "bound_iam_principal_arn"
OTHER_ACCOUNT = "210987654321"


def test_hvac_manages_the_method_and_logs_in(python: hvac.Client, moto: Moto, mount: str, name: str) -> None:
    keys, aws = moto.role(name, "/team/"), python.auth.aws
    assert aws.configure(max_retries=2, mount_point=name).status_code == 204
    assert moto.config["secret_key"] not in json.dumps(aws.read_config(mount_point=name))
    role = {"auth_type": "iam", BOUND: [f"{ARN}:role/team/{name}"], "policies": [name]}
    assert aws.create_role(name, mount_point=name, **role).status_code == 204
    assert aws.list_roles(mount_point=name)["keys"] == [name]
    for region in ("us-east-1", "eu-west-1"):
        login = aws.iam_login(**vars(keys), header_value=SERVER_ID, region=region, mount_point=name)
        assert login["auth"]["metadata"]["account_id"] == ACCOUNT
    assert python.read(f"secret/data/{name}")["data"]["data"] == {"PASSWORD": "first"}
    assert python.auth.token.lookup_self()["data"]["path"] == f"{mount}/login"


def test_only_the_bound_principal_with_the_server_id_logs_in(root: Caller, moto: Moto, mount: str, name: str) -> None:
    keys, nobody = moto.role(name), root.with_token(None)
    root.post(f"{mount}/role/{name}", {BOUND: f"{ARN}:role/{name}", "resolve_aws_unique_ids": False}).expect_nothing()
    for login, error in (
        (replace(keys, secret_key="wrong").login(), "SignatureDoesNotMatch"),
        (keys.login(None), "server ID"),
        (keys.login("other.example"), "server ID"),
        (keys.login() | {"role": "other"}, "no such login role"),
        (moto.user(name).login(), "is not in the role's"),
        (moto.role(name, account=OTHER_ACCOUNT).login(), "is not in the role's"),
    ):
        nobody.post(f"{mount}/login", login).expect_error(400, like(error))
    client = root.with_token(token_of(nobody.post(f"{mount}/login", keys.login())))
    client.post("auth/token/renew-self").expect_status(200)
    root.post(f"{mount}/role/{name}", {BOUND: f"{ARN}:role/other"}).expect_done()
    client.post("auth/token/renew-self").expect_error(400, like("is not in the role's"))


def test_a_recreated_role_must_be_bound_again(root: Caller, moto: Moto, mount: str, name: str) -> None:
    role, binding = f"{mount}/role/{name}", {BOUND: f"{ARN}:role/{name}"}
    root.post(role, binding).expect_error(400, like("NoSuchEntity.*resolve_aws_unique_ids=false"))
    moto.role(name)
    root.post(role, binding).expect_nothing()
    moto.call("iam:DeleteRole", RoleName=name)
    login = moto.role(name).login()
    root.post(role, {"token_ttl": "1m"}).expect_nothing()
    root.post(f"{mount}/login", login).expect_error(400, like("recreated"))
    root.post(role, binding).expect_nothing()
    root.post(f"{mount}/login", login).expect_status(200)


def test_only_wildcards_within_a_path_need_iam(root: Caller, moto: Moto, mount: str, name: str) -> None:
    login = moto.role(name, "/team/").login()

    def status(pattern: str) -> int:
        binding = {BOUND: f"{ARN}:{pattern}", "resolve_aws_unique_ids": False}
        root.post(f"{mount}/role/{name}", binding).expect_done()
        return root.post(f"{mount}/login", login).status

    patterns = ("*", "role/*", f"role/team/{name}", "user/*", f"role/{name}*", "role/other/*", "role/team/*")
    root.post(f"{mount}/config/client", {"secret_key": "wrong"}).expect_nothing()
    assert [status(pattern) for pattern in patterns] == [200, 200, 200, 400, 503, 503, 503]
    root.post(f"{mount}/config/client", moto.config).expect_nothing()
    assert [status(pattern) for pattern in patterns] == [200, 200, 200, 400, 400, 400, 200]


def test_another_account_is_looked_up_through_its_role(root: Caller, moto: Moto, mount: str, name: str) -> None:
    keys, arn = moto.role(name, account=OTHER_ACCOUNT), f"arn:aws:iam::{OTHER_ACCOUNT}:role/{name}"
    moto.role(name)
    root.post(f"{mount}/role/{name}", {BOUND: arn}).expect_error(400, like(f"config/sts/{OTHER_ACCOUNT}"))
    moto.allow_lookups(name, OTHER_ACCOUNT)
    root.post(f"{mount}/config/sts/{OTHER_ACCOUNT}", {"sts_role": arn}).expect_nothing()
    root.post(f"{mount}/role/{name}", {BOUND: arn}).expect_nothing()
    root.post(f"{mount}/login", keys.login()).expect_status(200)
    root.post(f"{mount}/config/client", {"access_key": ""}).expect_nothing()
    root.post(f"{mount}/role/{name}", {BOUND: arn}).expect_error(400, like("needs an access_key"))
    root.post(f"{mount}/role/{name}", {BOUND: f"{ARN}:role/{name}"}).expect_error(400, like("no AWS credentials"))


@pytest.mark.parametrize(
    ("field", "value"),
    [("auth_type", "ec2"), ("bound_vpc_id", "v"), ("inferred_entity_type", "e"), (BOUND, "*"), ("role_id", "TAKEN")],
)
def test_a_role_that_would_grant_too_much_is_refused(root: Caller, mount: str, field: str, value: str) -> None:
    root.post(f"{mount}/role/first", {BOUND: f"{ARN}:*", "role_id": "taken"}).expect_nothing()
    root.post(f"{mount}/role/second", {BOUND: f"{ARN}:*", field: value}).expect_error(400, like(f"^{field} "))


def accept_login(sts: socket.socket) -> socket.socket:
    """Skips the unsigned requests with which the vault probes a failing STS."""
    while True:
        connection = sts.accept()[0]
        if b"authorization:" in connection.recv(65536).lower():
            return connection
        connection.close()


def test_an_outage_of_sts_is_a_prompt_503(root: Caller, moto: Moto, mount: str, name: str) -> None:
    login = moto.role(name).login()
    with socket.socket() as sts, ThreadPoolExecutor() as pool:
        sts.bind(("127.0.0.1", 0))
        sts.settimeout(30)
        endpoint = f"http://127.0.0.1:{sts.getsockname()[1]}"
        root.post(f"{mount}/config/client", {"sts_endpoint": endpoint}).expect_nothing()
        root.post(f"{mount}/login", login).expect_error(503, like("AWS STS is unavailable: .*refused"))
        sts.listen()
        started, pending = time.monotonic(), pool.submit(root.post, f"{mount}/login", login)
        with accept_login(sts):
            root.get(f"secret/data/{name}").expect_status(200)
            assert not pending.done()
            pending.result().expect_error(503, like("AWS STS is unavailable: .*timed out"))
        assert time.monotonic() - started < 10
        pending = pool.submit(root.post, f"{mount}/login", login)
        with accept_login(sts) as connection:
            connection.sendall(f"HTTP/1.1 307 Moved\r\nLocation: {moto.address}\r\nContent-Length: 0\r\n\r\n".encode())
            pending.result().expect_error(503, like("status 307"))


def test_a_server_uses_its_own_identity_and_counts_no_outage_as_a_guess(moto: Moto, name: str, tmp_path: Path) -> None:
    def ready(log: str) -> str | None:
        found = re.search(r'"serving".*?"address":"([^"]+)"', log)
        return f"http://{found[1]}" if found else None

    keys, token = moto.role(name), f"hvt_{name * 3}"
    settings = Keys(moto.config["access_key"], moto.config["secret_key"], None).variables() | {
        "VAULT_API_LISTEN": "127.0.0.1:0",
        "VAULT_AUTH_MAX_FAILURES": "2",
        "VAULT_BOOTSTRAP_TOKEN": token,
        "VAULT_KMS_MODE": "local",
        "VAULT_LOCAL_MASTER_KEY": base64.b64encode(os.urandom(32)).decode(),
        "VAULT_LOG_FORMAT": "json",
    }
    with servers.running([os.environ["COMPAT_PROGRAM"], "server"], settings, tmp_path, ready) as address:
        root, nobody = Caller(address, token), Caller(address)
        root.post("sys/auth/aws", {"type": "aws"}).expect_nothing()
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            endpoint = f"http://127.0.0.1:{closed.getsockname()[1]}"
            root.post("auth/aws/config/client", {"sts_endpoint": endpoint}).expect_nothing()
            assert [nobody.post("auth/aws/login", keys.login()).status for _ in range(4)] == [503] * 4
        root.post("auth/aws/config/client", moto.endpoints).expect_nothing()
        root.post(f"auth/aws/role/{name}", {BOUND: f"{ARN}:role/{name}"}).expect_nothing()
        nobody.post("auth/aws/login", keys.login()).expect_status(200)
