"""AppRole: a role's id and a secret id, each handed out on its own way."""

from pathlib import Path
from typing import Any

import hvac
import pytest

from caller import Caller, token_of
from clients import Bao
from pattern import COUNT, TEXT, TIME, Map, like
from shapes import AUTH, ROLE_TOKEN, TOKEN, WRAPPED, holding, policies

ROLE = Map(
    {"bind_secret_id": True, "secret_id_bound_cidrs": None, "secret_id_num_uses": 0, "secret_id_ttl": 0, **ROLE_TOKEN},
    may={"local_secret_ids": False, "token_strictly_bind_ip": False},
)
SECRET_ID = {"secret_id": TEXT, "secret_id_accessor": TEXT, "secret_id_num_uses": 0, "secret_id_ttl": 0}
LOOKED_UP = Map(
    {
        "cidr_list": [],
        "creation_time": TIME,
        "expiration_time": TIME,
        "last_updated_time": TIME,
        "metadata": {},
        "secret_id_accessor": TEXT,
        "secret_id_num_uses": COUNT,
        "secret_id_ttl": COUNT,
        "token_bound_cidrs": [],
    }
)


@pytest.fixture
def role(root: Caller, name: str, policy: str) -> str:
    """Its path below the mount; its tokens live twenty minutes."""
    path = f"auth/approle/role/{name}"
    root.post(path, {"token_policies": policy, "token_ttl": "20m", "token_max_ttl": "1h"}).expect_nothing()
    return path


def _role_id(root: Caller, role: str) -> str:
    return str(root.get(f"{role}/role-id").expect_data({"role_id": TEXT})["role_id"])


def _secret_id(root: Caller, role: str, pattern: object = None, **options: object) -> Any:
    return root.post(f"{role}/secret-id", options).expect_data(pattern or SECRET_ID)


def test_a_role_comes_back_as_it_was_made(root: Caller, role: str, name: str, policy: str) -> None:
    expected = ROLE.but(token_policies=[policy], token_ttl=1200, token_max_ttl=3600)
    root.get(role).expect_data(expected)
    settings = {"secret_id_ttl": "10m", "secret_id_num_uses": 5, "token_bound_cidrs": "127.0.0.0/8"}
    root.post(role, settings).expect_nothing()
    changed = expected.but(secret_id_ttl=600, secret_id_num_uses=5, token_bound_cidrs=["127.0.0.0/8"])
    root.get(role).expect_data(changed)
    root.list("auth/approle/role").expect_data({"keys": holding(name)})
    root.post(role, {"token_ttl": "soon"}).expect_error(400)
    for _ in range(2):
        root.delete(role).expect_nothing()
    root.get(role).expect_missing()
    root.get(f"{role}/role-id").expect_missing()


def test_a_login_gives_a_token_as_the_role_says(
    root: Caller, nobody: Caller, role: str, name: str, policy: str
) -> None:
    credentials = {"role_id": _role_id(root, role), "secret_id": _secret_id(root, role)["secret_id"]}
    expected = AUTH.but(metadata={"role_name": name}, orphan=True, lease_duration=1200, **policies("default", policy))
    auth = nobody.post("auth/approle/login", credentials).expect_auth(expected)
    # A client that has an old token sends it too.
    root.with_token("outdated").put("auth/approle/login", credentials).expect_auth(expected)
    holder = root.with_token(auth["client_token"])
    told = TOKEN.but(meta={"role_name": name}, orphan=True, path="auth/approle/login")
    holder.get("auth/token/lookup-self").expect_data(told)
    holder.get("secret/data/compat/none").expect_missing()
    holder.put("auth/token/renew-self", {}).expect_auth(expected)


def test_wrong_ids_have_one_text_for_both(root: Caller, nobody: Caller, role: str) -> None:
    role_id, secret_id = _role_id(root, role), _secret_id(root, role)["secret_id"]
    wrong = ({"role_id": "wrong", "secret_id": secret_id}, {"role_id": role_id, "secret_id": "wrong"})
    texts = {
        nobody.post("auth/approle/login", ids).expect(400, {"errors": [like("invalid")]})["errors"][0] for ids in wrong
    }
    assert len(texts) == 1


def test_a_role_id_can_be_chosen(root: Caller, nobody: Caller, role: str, name: str) -> None:
    root.post(f"{role}/role-id", {"role_id": f"app-{name}"}).expect_nothing()
    root.get(f"{role}/role-id").expect_data({"role_id": f"app-{name}"})
    credentials = {"role_id": f"app-{name}", "secret_id": _secret_id(root, role)["secret_id"]}
    nobody.post("auth/approle/login", credentials).expect_status(200)


def test_a_secret_id_has_metadata_a_life_and_a_number_of_uses(
    root: Caller, nobody: Caller, role: str, name: str
) -> None:
    expected = {**SECRET_ID, "secret_id_num_uses": 2, "secret_id_ttl": 300}
    made = _secret_id(root, role, expected, metadata='{"host": "a"}', ttl="5m", num_uses=2)
    looked_up = LOOKED_UP.but(
        metadata={"host": "a"}, secret_id_accessor=made["secret_id_accessor"], secret_id_num_uses=2, secret_id_ttl=300
    )
    root.post(f"{role}/secret-id/lookup", {"secret_id": made["secret_id"]}).expect_data(looked_up)
    credentials = {"role_id": _role_id(root, role), "secret_id": made["secret_id"]}
    for _ in range(2):
        answer = nobody.post("auth/approle/login", credentials)
        answer.expect_auth(AUTH.but(metadata={"host": "a", "role_name": name}, orphan=True))
    nobody.post("auth/approle/login", credentials).expect_error(400)


def test_metadata_is_json_in_a_text(root: Caller, role: str) -> None:
    for metadata in ("a", {"a": "b"}, '{"a": 1}'):
        root.post(f"{role}/secret-id", {"metadata": metadata}).expect_error(400)


def test_secret_ids_are_listed_looked_up_and_destroyed_by_accessor(root: Caller, nobody: Caller, role: str) -> None:
    root.list(f"{role}/secret-id").expect_missing()
    first, second = _secret_id(root, role), _secret_id(root, role)
    accessors = [made["secret_id_accessor"] for made in (first, second)]
    root.list(f"{role}/secret-id").expect_data({"keys": holding(*accessors)})
    by_accessor = {"secret_id_accessor": accessors[0]}
    answer = root.post(f"{role}/secret-id-accessor/lookup", by_accessor)
    answer.expect_data(LOOKED_UP.but(secret_id_accessor=accessors[0]))
    root.post(f"{role}/secret-id-accessor/destroy", by_accessor).expect_nothing()
    root.post(f"{role}/secret-id-accessor/lookup", by_accessor).expect_status(404)
    root.post(f"{role}/secret-id/destroy", {"secret_id": second["secret_id"]}).expect_nothing()
    for made in (first, second):
        credentials = {"role_id": _role_id(root, role), "secret_id": made["secret_id"]}
        nobody.post("auth/approle/login", credentials).expect_error(400)


def test_a_secret_id_can_be_chosen(root: Caller, nobody: Caller, role: str, name: str) -> None:
    answer = root.post(f"{role}/custom-secret-id", {"secret_id": f"chosen-{name}"})
    answer.expect_data({**SECRET_ID, "secret_id": f"chosen-{name}"})
    credentials = {"role_id": _role_id(root, role), "secret_id": f"chosen-{name}"}
    nobody.post("auth/approle/login", credentials).expect_status(200)


def test_a_secret_id_is_handed_out_wrapped(root: Caller, nobody: Caller, role: str) -> None:
    """What continuous integration does: it never sees the secret id."""
    wrapped = root.sending({"X-Vault-Wrap-TTL": "60s"}).post(f"{role}/secret-id")
    info = wrapped.expect_wrapped(WRAPPED.but(creation_path=f"{role}/secret-id", wrapped_accessor=TEXT))
    opened = root.with_token(info["token"]).post("sys/wrapping/unwrap", {})
    secret_id = opened.expect_data({**SECRET_ID, "secret_id_accessor": info["wrapped_accessor"]})["secret_id"]
    credentials = {"role_id": _role_id(root, role), "secret_id": secret_id}
    nobody.post("auth/approle/login", credentials).expect_status(200)


def test_a_role_may_ask_for_an_address_in_place_of_a_secret_id(root: Caller, nobody: Caller, name: str) -> None:
    role = f"auth/approle/role/{name}"
    root.post(role, {"bind_secret_id": False}).expect_status(400, 500)
    root.post(role, {"bind_secret_id": False, "token_bound_cidrs": "127.0.0.1/32"}).expect_nothing()
    nobody.post("auth/approle/login", {"role_id": _role_id(root, role)}).expect_status(200)


def test_hvac_logs_in(root: Caller, role: str) -> None:
    client = hvac.Client(url=root.address)
    client.auth.approle.login(_role_id(root, role), _secret_id(root, role)["secret_id"])
    assert client.is_authenticated()


def test_the_agent_logs_in(root: Caller, bao: Bao, role: str, path: str, tmp_path: Path) -> None:
    root.put(f"secret/data/{path}", {"data": {"password": "of-the-app"}}).expect_status(200)
    ids = {"role_id": _role_id(root, role), "secret_id": _secret_id(root, role)["secret_id"]}
    for name, value in ids.items():
        (tmp_path / name).write_text(value)
    files = "\n".join(f'{name}_file_path = "{tmp_path / name}"' for name in ids)
    method = f'type = "approle"\n config = {{ {files} }}'
    assert bao.render(method, f"secret/data/{path}", "password") == "of-the-app"


def test_token_cidrs_restrict_the_token_but_not_the_login(root: Caller, nobody: Caller, name: str) -> None:
    role = f"auth/approle/role/{name}"
    root.post(role, {"token_bound_cidrs": "10.0.0.0/8"}).expect_nothing()
    role_id = root.get(f"{role}/role-id").data()["role_id"]
    secret_id = root.post(f"{role}/secret-id").data()["secret_id"]
    token = token_of(nobody.post("auth/approle/login", {"role_id": role_id, "secret_id": secret_id}))
    # Without "invalid token", which would make an agent log in again and again.
    root.with_token(token).get("auth/token/lookup-self").expect_error(403, like("permission denied"))
