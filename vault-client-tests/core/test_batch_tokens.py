"""Batch tokens, as hvac sees them."""

import hvac
import pytest
from hvac.exceptions import InvalidRequest


def test_a_batch_token_is_restricted(python: hvac.Client, name: str) -> None:
    python.sys.create_or_update_policy(name, 'path "auth/token/create" { capabilities = ["update"] }')
    auth = python.auth.token.create(type="batch", policies=[name], ttl="1h")["auth"]
    assert (auth["token_type"], auth["accessor"], auth["renewable"]) == ("batch", "", False)
    python.token = auth["client_token"]
    for path in ("auth/token/renew-self", "auth/token/revoke-self", "auth/token/create", "cubbyhole/a"):
        with pytest.raises(InvalidRequest):
            python.write_data(path, data={"ttl": "1m"})
    found = python.auth.token.lookup_self()["data"]
    assert (found["type"], found["accessor"], found["creation_ttl"]) == ("batch", "", 3600)


@pytest.mark.parametrize(
    "field", [{"policies": ["root"]}, {"period": "1h"}, {"num_uses": 2}, {"explicit_max_ttl": "1h"}]
)
def test_a_batch_token_cannot_have(python: hvac.Client, field: dict[str, object]) -> None:
    with pytest.raises(InvalidRequest, match="batch tokens cannot"):
        python.write_data("auth/token/create", data={"type": "batch", "policies": ["default"], **field})


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("default-service", ["service", "service", "batch"]),
        ("default-batch", ["batch", "service", "batch"]),
        ("service", ["service"] * 3),
        ("batch", ["batch"] * 3),
    ],
)
def test_a_method_or_role_sets_the_type(python: hvac.Client, name: str, setting: str, expected: list[str]) -> None:
    python.sys.enable_auth_method("approle", path=name, config={"token_type": setting})
    python.write_data(f"auth/token/roles/{name}", data={"token_type": setting, "orphan": True, "renewable": False})
    for asked, kind in zip(("", "service", "batch"), expected, strict=True):
        role = {"role_id": name, "bind_secret_id": False, "secret_id_bound_cidrs": "127.0.0.0/8"}
        python.write_data(f"auth/{name}/role/app", data=role | {"token_type": asked or "default"})
        login = python.auth.approle.login(name, mount_point=name, use_token=False)
        created = python.auth.token.create(role_name=name, type=asked, policies=["default"])
        assert (login["auth"]["token_type"], created["auth"]["token_type"]) == (kind, kind)
    python.sys.disable_auth_method(name)


def test_wrapping_shows_no_accessor(python: hvac.Client) -> None:
    wrapped = python.auth.token.create(type="batch", policies=["default"], wrap_ttl="1m")
    assert "wrapped_accessor" not in wrapped["wrap_info"]
