"""Hashes, random bytes, and the operator commands that only read."""

import base64
import hashlib
from datetime import UTC, datetime

import hvac

from clients import Bao


def test_default_policy_can_hash(python: hvac.Client) -> None:
    python.token = python.auth.token.create(policies=["default"], ttl="1m")["auth"]["client_token"]
    for suffix, algorithm in (("", "sha256"), ("/sha2-512", "sha512"), ("/sha3-224", "sha3_224")):
        response = python.adapter.post(f"v1/sys/tools/hash{suffix}", json={"input": "YQ=="})
        assert response["data"]["sum"] == hashlib.new(algorithm, b"a").hexdigest()


def test_random_bytes_have_the_requested_length(python: hvac.Client) -> None:
    for suffix, length in (("", 32), ("/16", 16), ("/platform", 32), ("/all/64", 64)):
        first, second = (python.adapter.post(f"v1/sys/tools/random{suffix}")["data"]["random_bytes"] for _ in range(2))
        assert len(base64.b64decode(first)) == length
        assert first != second


def test_bao_shows_the_members_and_the_key(bao: Bao) -> None:
    assert [node["active_node"] for node in bao("operator", "members")["Nodes"]] == [True]
    key = bao("operator", "key-status")
    assert key["term"] == 1
    assert abs(datetime.now(UTC) - datetime.fromisoformat(key["install_time"])).days == 0
