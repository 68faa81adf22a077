"""hvac, the client of Python's programs and of Ansible."""

import hvac
import pytest
from hvac.exceptions import Forbidden, InvalidPath, InvalidRequest

from caller import Caller
from pattern import FLAG, check, having
from shapes import METADATA, VERSION


def same(pattern: object, got: object) -> None:
    check(pattern, got, "hvac")


def test_the_state_of_the_server(python: hvac.Client) -> None:
    assert python.is_authenticated()
    assert python.sys.is_initialized()
    assert not python.sys.is_sealed()
    same(having(initialized=True), python.sys.read_health_status(method="GET"))
    assert python.sys.read_health_status().status_code == 200
    same(having(ha_enabled=FLAG), python.sys.read_leader_status())


def test_secrets_and_their_versions(python: hvac.Client, path: str) -> None:
    kv = python.secrets.kv.v2
    same(having(data=VERSION.but(version=1)), kv.create_or_update_secret(path, {"a": 1}, cas=0))
    with pytest.raises(InvalidRequest, match="check-and-set parameter did not match the current version"):
        kv.create_or_update_secret(path, {"a": 1}, cas=0)
    same(having(data=VERSION.but(version=2)), kv.patch(path, {"b": 2}))
    read = kv.read_secret_version(path, raise_on_deleted_version=True)
    same({"data": {"a": 1, "b": 2}, "metadata": VERSION}, read["data"])
    kv.delete_latest_version_of_secret(path)
    with pytest.raises(InvalidPath):
        kv.read_secret_version(path, raise_on_deleted_version=True)
    same(having(data=None), kv.read_secret_version(path, raise_on_deleted_version=False)["data"])
    kv.undelete_secret_versions(path, [2])
    kv.delete_secret_versions(path, [1])
    kv.destroy_secret_versions(path, [1])
    same(having(data={"a": 1, "b": 2}), kv.read_secret_version(path, raise_on_deleted_version=True)["data"])


def test_metadata_and_lists(python: hvac.Client, path: str) -> None:
    kv = python.secrets.kv.v2
    kv.create_or_update_secret(f"{path}/a", {})
    kv.update_metadata(f"{path}/a", max_versions=3, custom_metadata={"a": "b"})
    same(METADATA.but(max_versions=3, custom_metadata={"a": "b"}), kv.read_secret_metadata(f"{path}/a")["data"])
    same({"keys": ["a"]}, kv.list_secrets(path)["data"])
    same({"keys": ["a"]}, python.list(f"secret/metadata/{path}")["data"])
    kv.delete_metadata_and_all_versions(f"{path}/a")
    with pytest.raises(InvalidPath):
        kv.list_secrets(path)
    assert python.read(f"secret/data/{path}/a") is None
    kv.configure(max_versions=0, cas_required=False)
    same(having(max_versions=0), kv.read_configuration()["data"])


def test_tokens(python: hvac.Client, root: Caller) -> None:
    auth = python.auth.token.create(policies=["default"], ttl="1h")["auth"]
    other = hvac.Client(url=root.address, token=auth["client_token"])
    same(having(accessor=auth["accessor"]), other.auth.token.lookup_self()["data"])
    same(having(lease_duration=600), other.auth.token.renew_self(increment="10m")["auth"])
    with pytest.raises(Forbidden):
        other.secrets.kv.v2.read_secret_version("compat/any", raise_on_deleted_version=True)
    python.auth.token.revoke_accessor(auth["accessor"])
    assert not other.is_authenticated()


def test_policies_and_mounts(python: hvac.Client, name: str) -> None:
    python.sys.create_or_update_policy(name, {"path": {"a": {"capabilities": ["read"]}}})
    assert name in python.sys.list_policies()["data"]["policies"]
    text = 'path "a" { capabilities = ["list"] }'
    python.sys.create_or_update_acl_policy(name, text)
    assert python.sys.read_policy(name)["data"]["rules"] == text
    assert python.get_policy(name) == text
    python.sys.delete_policy(name)
    assert "secret/" in python.sys.list_mounted_secrets_engines()["data"]
    assert "token/" in python.sys.list_auth_methods()["data"]
    assert python.sys.get_capabilities(["a"])["data"]["a"] == ["root"]


def test_group_policies_reach_a_login(python: hvac.Client, name: str) -> None:
    identity = python.secrets.identity
    python.sys.enable_auth_method("userpass", path=name)
    accessor = python.sys.list_auth_methods()["data"][f"{name}/"]["accessor"]
    python.auth.userpass.create_or_update_user("ada", "secret", mount_point=name)
    login = python.auth.userpass.login("ada", "secret", use_token=False, mount_point=name)["auth"]
    ada = hvac.Client(url=python.url, token=login["client_token"])
    found = identity.lookup_entity(alias_name="ada", alias_mount_accessor=accessor)["data"]
    assert found["id"] == login["entity_id"]

    person = identity.create_or_update_entity(name, metadata={"team": "shop"})["data"]["id"]
    identity.merge_entities([found["id"]], person)
    (alias,) = identity.read_entity_by_name(name)["data"]["aliases"]
    assert identity.list_entity_aliases()["data"]["key_info"][alias["id"]]["canonical_id"] == person
    group = identity.create_or_update_group(name, policies=["shop"], member_entity_ids=[person])["data"]["id"]
    assert identity.read_group(group)["data"]["member_entity_ids"] == [person]
    assert ada.auth.token.lookup_self()["data"]["identity_policies"] == ["shop"]

    identity.update_entity(person, disabled=True)
    with pytest.raises(Forbidden):
        ada.auth.token.lookup_self()
    identity.delete_group_by_name(name)
    identity.delete_entity(person)
    python.sys.disable_auth_method(name)
