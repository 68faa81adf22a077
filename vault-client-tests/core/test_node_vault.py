"""node-vault, the client of JavaScript's programs."""

from caller import Caller, token_of
from clients import NodeVault
from pattern import ANYTHING, TEXT, having
from shapes import VERSION, holding

NOTHING = {"returned": ""}
MISSING = {"threw": "Status 404", "status": 404}


def _returned(**members: object) -> object:
    return {"returned": having(**members)}


def test_secrets(node_vault: NodeVault, path: str) -> None:
    data, metadata = f"secret/data/{path}", f"secret/metadata/{path}"
    mismatch = {"threw": "check-and-set parameter did not match the current version", "status": 400}
    node_vault.expect(
        (["write", data, {"data": {"a": 1, "b": 2}}], _returned(data=VERSION.but(version=1))),
        (["update", data, {"data": {"b": None, "c": 3}}], _returned(data=VERSION.but(version=2))),
        (["read", data], _returned(data=having(data={"a": 1, "c": 3}))),
        (["write", data, {"data": {}, "options": {"cas": 1}}], mismatch),
        (["list", "secret/metadata/compat"], _returned(data=having(keys=holding(path.removeprefix("compat/"))))),
        (["delete", data], NOTHING),
        (["read", data], MISSING),
        (["delete", metadata], NOTHING),
        (["read", data], MISSING),
    )


def test_the_server_and_policies(node_vault: NodeVault, name: str) -> None:
    text = 'path "a" { capabilities = ["read"] }'
    node_vault.expect(
        (["health"], _returned(initialized=True)),
        (["status"], _returned(sealed=False)),
        (["initialized"], _returned(initialized=True)),
        (["mounts"], _returned(**{"secret/": having(type="kv")})),
        (["auths"], _returned(**{"token/": having(type="token")})),
        # With a warning that the member has another name now, or without.
        (["addPolicy", {"name": name, "rules": text}], {"returned": ANYTHING}),
        (["getPolicy", {"name": name}], _returned(rules=text)),
        (["policies"], _returned(policies=holding(name))),
        (["removePolicy", {"name": name}], NOTHING),
    )


def test_tokens(node_vault: NodeVault, root: Caller) -> None:
    token = token_of(root.post("auth/token/create", {"ttl": "1h"}))
    node_vault.expect(
        (["tokenLookup", {"token": token}], _returned(data=having(id=token))),
        # It takes the token that it renewed for its own from here on.
        (["tokenRenew", {"token": token, "increment": 600}], _returned(auth=having(lease_duration=600))),
        (["tokenLookupSelf"], _returned(data=having(id=token))),
        (["tokenRevokeSelf"], NOTHING),
        (["tokenLookupSelf"], {"threw": TEXT, "status": 403}),
    )
