"""The AWS auth method. Both servers call the same moto."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import fake_aws
from fake_aws import ARN, SERVER_ID
from pki import Pki

from ..step import Object, Step
from ..world import World
from .draw import Area, Draw, Generator
from .mounts import enable

CONFIG = "auth/aws/config/client"
# Only this mount's configuration is deleted. It has no roles and gets no logins.
SPARE_CONFIG = "auth/spare/config/client"
ENDPOINTS = dict.fromkeys(("endpoint", "iam_endpoint", "sts_endpoint"), "$moto")
CLIENT = ENDPOINTS | {"access_key": "$aws:access_key", "secret_key": "$aws:secret_key", "sts_region": "us-east-1"}
ROLES = ("web", "ada")
ACCOUNTS = ("210987654321", "111111111111")
# Without unique IDs, HashiCorp Vault never matches an exact ARN that has a path.
BINDINGS = ("role/web", "user/ada", "role/*", "role/team/*", "role/w*", "role/j*", "user/*", "*")
SIGNERS = ("web", "web", "web", "job", "job", "ada", "ada", "forged", "web:no-id")


@contextlib.contextmanager
def _service(home: Path, _: Pki) -> Iterator[dict[str, str]]:
    with fake_aws.start(home) as moto:
        keys = {"web": moto.role("web"), "job": moto.role("job", "/team/"), "ada": moto.user("ada")}
        keys["forged"] = replace(keys["web"], secret_key="wrong")
        logins = {name: each.login() for name, each in keys.items()} | {"web:no-id": keys["web"].login(None)}
        values = {name: login["iam_request_headers"] for name, login in logins.items()}
        values |= {name: logins["web"][f"iam_request_{name}"] for name in ("url", "body")}
        values |= {name: moto.config[name] for name in ("access_key", "secret_key")}
        yield {"$moto": moto.address} | {f"$aws:{name}": value for name, value in values.items()}


def would_leave_loopback(step: Step, world: World) -> bool:
    """A shrunk sequence may lack the endpoints, without which both servers would call the real AWS."""
    calls_aws = step.method == "POST" and step.path.startswith(("auth/aws/login", "auth/aws/role/"))
    return calls_aws and not ENDPOINTS.items() <= world.settings.get(CONFIG, {}).items()


def _client(draw: Draw) -> Object:
    server_id = draw.one(SERVER_ID, SERVER_ID, "", "", "other.example")
    return draw.fields(0.5, iam_server_id_header_value=server_id, max_retries=1, allowed_sts_header_values="X-Team")


def _identity(draw: Draw) -> Object:
    return draw.fields(
        0.6,
        iam_alias=draw.one("role_id", "unique_id", "full_arn", "canonical_arn"),
        iam_metadata=draw.one("default", "", "client_arn,canonical_arn", ["client_user_id", "account_id"], "other"),
        ec2_metadata=draw.one(None, "default", "region"),
    )


def _account(draw: Draw) -> Object:
    return draw.fields(0.8, sts_role=f"arn:aws:iam::{draw.one(*ACCOUNTS)}:role/vault", external_id="shop")


def _role(draw: Draw) -> Object:
    arns = [f"{ARN}:{binding}" for binding in draw.some(BINDINGS, 1, 4)]
    options = draw.fields(0.3, auth_type="iam", resolve_aws_unique_ids=draw.flag())
    # A long period is a deliberate difference that ends the sequence.
    token = draw.token_settings()
    token |= {"token_period": "1h"} if token.get("token_period") and draw.chance(0.9) else {}
    return draw.fields(0.9, bound_iam_principal_arn=arns) | options | token


def _login(draw: Draw) -> Object:
    request = {"iam_http_request_method": "POST", "iam_request_url": "$aws:url", "iam_request_body": "$aws:body"}
    return request | {"iam_request_headers": f"$aws:{draw.one(*SIGNERS)}"} | draw.fields(0.8, role=draw.one(*ROLES))


def _setup(draw: Draw) -> Iterator[Step]:
    yield enable(draw, "aws")
    yield replace(enable(draw, "aws"), path="sys/auth/spare")
    yield from (Step("POST", path, CLIENT | _client(draw)) for path in (CONFIG, SPARE_CONFIG))
    yield from (Step("POST", f"auth/aws/role/{role}", _role(draw)) for role in ROLES)


AREA = Area(
    [
        Generator(f"GET {CONFIG}"),
        Generator(f"POST {CONFIG}", body=_client),
        Generator(f"DELETE {CONFIG}", adjust=lambda _, step: replace(step, path=SPARE_CONFIG, spelling="")),
        Generator("GET auth/aws/config/identity"),
        Generator("POST auth/aws/config/identity", body=_identity),
        Generator("LIST auth/aws/config/sts"),
        Generator("GET auth/aws/config/sts/{}", ACCOUNTS),
        Generator("POST auth/aws/config/sts/{}", ACCOUNTS, _account),
        Generator("DELETE auth/aws/config/sts/{}", ACCOUNTS, weight=0.5),
        Generator("LIST auth/aws/role"),
        Generator("LIST auth/aws/roles"),
        Generator("GET auth/aws/role/{}", ROLES),
        Generator("POST auth/aws/role/{}", ROLES, _role, weight=4),
        Generator("DELETE auth/aws/role/{}", ROLES, weight=0.4),
        Generator("POST auth/aws/login", body=_login, adjust=lambda _, step: replace(step, caller=""), weight=8),
    ],
    _setup,
    service=_service,
)
