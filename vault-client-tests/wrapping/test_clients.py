"""Clients that wrap and unwrap."""

import hvac
import pytest
from hvac.exceptions import InvalidRequest

from caller import Caller
from clients import Bao, NodeVault
from pattern import TEXT, having


def test_bao_wraps_and_unwraps(bao: Bao, root: Caller) -> None:
    wrapped = bao.expect(having(wrap_info=having(ttl=60)), "token", "create", "-wrap-ttl=60s", "-policy=default")
    token = wrapped["wrap_info"]["token"]
    bao.expect(having(auth=having(policies=["default"])), "unwrap", token)
    bao.expect_refusal("wrapping token is not valid or does not exist", "unwrap", token)
    other = root.sending({"X-Vault-Wrap-TTL": "60s"}).post("sys/wrapping/wrap", {"a": "1"})
    own = other.expect_wrapped(having(token=TEXT))["token"]
    bao.with_token(own).expect(having(data={"a": "1"}), "unwrap")


def test_hvac_wraps_and_unwraps(python: hvac.Client, root: Caller) -> None:
    wrapped = python.sys.wrap({"a": 1}, ttl=60)["wrap_info"]["token"]
    assert python.sys.unwrap(wrapped)["data"] == {"a": 1}
    own = python.sys.wrap({"a": 1}, ttl=60)["wrap_info"]["token"]
    assert hvac.Client(url=root.address, token=own).sys.unwrap()["data"] == {"a": 1}
    with pytest.raises(InvalidRequest):
        python.sys.unwrap(own)


def test_node_vault_unwraps(node_vault: NodeVault, root: Caller) -> None:
    wrapped = root.sending({"X-Vault-Wrap-TTL": "60s"}).post("sys/wrapping/wrap", {"a": 1})
    token = wrapped.expect_wrapped(having(ttl=60))["token"]
    node_vault.expect((["unwrap", {"token": token}], {"returned": having(data={"a": 1})}))
