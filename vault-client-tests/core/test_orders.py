"""The calls of clients in their order, with the headers and bodies that they send.

Those of `bao` and its agent were recorded, those of Terraform and External Secrets read from their public sources.
"""

import pytest

from caller import Caller, token_of
from pattern import ANYTHING, TIME, having, like
from shapes import AUTH, KV_MOUNT, LISTED_VERSION, METADATA, TOKEN, VERSION, policies

GO = {"X-Vault-Request": "true", "User-Agent": "Go-http-client/1.1"}
OF_SECRET = KV_MOUNT.but(path="secret/")


@pytest.fixture
def go(root: Caller) -> Caller:
    """Root as programs in Go ask."""
    return root.sending(GO)


def test_bao_kv_put_get_and_list(go: Caller, path: str) -> None:
    mount = f"sys/internal/ui/mounts/secret/{path}"
    go.get(mount).expect_data(OF_SECRET)
    go.put(f"secret/data/{path}", {"data": {"x": "1"}, "options": {}}).expect_data(VERSION.but(version=1))
    go.get(mount).expect_data(OF_SECRET)
    go.get(f"secret/data/{path}").expect_data({"data": {"x": "1"}, "metadata": VERSION})
    go.get("sys/internal/ui/mounts/secret/compat").expect_data(OF_SECRET)
    go.get("secret/metadata/compat?list=true").expect_data({"keys": ANYTHING})


def test_bao_kv_patch_by_reading_and_writing(go: Caller, path: str) -> None:
    """What it does after a 403 or 405 to its PATCH."""
    go.put(f"secret/data/{path}", {"data": {"x": "1"}, "options": {}}).expect_status(200)
    go.get(f"sys/internal/ui/mounts/secret/{path}").expect_data(OF_SECRET)
    read = go.get(f"secret/data/{path}").expect_data({"data": {"x": "1"}, "metadata": VERSION})
    merged = {"data": {"x": "1", "z": "2"}, "options": {"cas": read["metadata"]["version"]}}
    go.put(f"secret/data/{path}", merged).expect_data(VERSION.but(version=2))


def test_bao_kv_rollback(go: Caller, path: str) -> None:
    for number in ("1", "2"):
        go.put(f"secret/data/{path}", {"data": {"n": number}, "options": {}}).expect_status(200)
    go.get(f"sys/internal/ui/mounts/secret/{path}").expect_data(OF_SECRET)
    go.get(f"secret/data/{path}").expect_data({"data": {"n": "2"}, "metadata": VERSION.but(version=2)})
    go.get(f"secret/data/{path}?version=1").expect_data({"data": {"n": "1"}, "metadata": VERSION.but(version=1)})
    go.put(f"secret/data/{path}", {"data": {"n": "1"}, "options": {"cas": 2}}).expect_data(VERSION.but(version=3))


def test_bao_kv_undelete_and_metadata(go: Caller, path: str) -> None:
    go.put(f"secret/data/{path}", {"data": {}, "options": {}}).expect_status(200)
    for action in ("delete", "undelete", "destroy"):
        go.put(f"secret/{action}/{path}", {"versions": ["1"]}).expect_nothing()
    settings = {"custom_metadata": {"a": "b"}, "delete_version_after": "3h0m0s", "max_versions": 5}
    go.put(f"secret/metadata/{path}", settings).expect_nothing()
    go.patch(f"secret/metadata/{path}", {"custom_metadata": {"a": None, "c": "d"}}).expect_nothing()
    expected = METADATA.but(
        custom_metadata={"c": "d"},
        delete_version_after="3h0m0s",
        max_versions=5,
        versions={"1": LISTED_VERSION.but(destroyed=True)},
    )
    go.get(f"secret/metadata/{path}").expect_data(expected)


def test_bao_token_create(go: Caller, name: str) -> None:
    """It names every option, also those that nobody gave."""
    go.put(f"sys/policies/acl/{name}", {"policy": 'path "secret/x" { capabilities = ["read"] }'}).expect_nothing()
    unsaid = {"explicit_max_ttl": "0s", "period": "0s", "display_name": "", "num_uses": 0, "entity_alias": ""}
    said = {"policies": [name], "ttl": "1h0m0s", "renewable": True, "type": "service"}
    expected = AUTH.but(lease_duration=3600, **policies("default", name))
    go.post("auth/token/create", {**unsaid, **said}).expect_auth(expected)


def test_bao_secrets_tune(go: Caller) -> None:
    """An empty life says nothing of it."""
    unsaid = {"options": None, "default_lease_ttl": "", "max_lease_ttl": "", "force_no_cache": False}
    go.post("sys/mounts/secret/tune", unsaid).expect_nothing()


def test_the_agent_with_a_template(go: Caller, path: str, name: str) -> None:
    go.put(f"secret/data/{path}", {"data": {"v": "1"}}).expect_status(200)
    go.put(f"sys/policies/acl/{name}", {"policy": f'path "secret/data/{path}" {{ capabilities = ["read"] }}'})
    token = token_of(go.post("auth/token/create", {"policies": [name], "ttl": "1h"}))
    states = ("drsecondary", "haunhealhty", "performancestandby", "removed", "sealed", "standby", "uninit")
    go.with_token(None).get("sys/health?" + "&".join(f"{state}code=299" for state in states)).expect_status(200)
    agent = go.with_token(token).sending({"User-Agent": "Vault Agent Auto-Auth/2.7.2 (+https://www.vaultproject.io/)"})
    agent.get("auth/token/lookup-self").expect_data(TOKEN.but(ttl=ANYTHING, renewable=True))
    agent.put("auth/token/renew-self", {"increment": 0}).expect_auth(AUTH.but(lease_duration=3600))
    agent.get(f"sys/internal/ui/mounts/secret/data/{path}").expect_data(OF_SECRET)
    agent.get(f"secret/data/{path}").expect_data({"data": {"v": "1"}, "metadata": VERSION})


def _terraform(go: Caller) -> Caller:
    """A run's own token: twenty minutes, not renewable."""
    go.get("auth/token/lookup-self").expect_data(TOKEN.but(expire_time=None, orphan=True, renewable=False))
    asked = {"display_name": "terraform", "ttl": "1200s", "explicit_max_ttl": "1200s", "renewable": False}
    auth = go.post("auth/token/create", asked).expect_auth(AUTH.but(lease_duration=1200, renewable=False))
    return go.with_token(auth["client_token"])


def test_terraform_s_kv_secret(go: Caller, path: str) -> None:
    run = _terraform(go)
    run.get("sys/seal-status").expect(200, having(version=like(r"^\d+\.\d+\.\d+")))
    written = run.put(f"secret/data/{path}", {"data": {"x": 1}, "cas": 0, "options": {}})
    written.expect_data(VERSION.but(version=1), warnings=[like("cas")])
    metadata = {"custom_metadata": {"a": "b"}, "max_versions": 5, "delete_version_after": 3600}
    run.put(f"secret/metadata/{path}", metadata).expect_nothing()
    read = run.get(f"secret/data/{path}")
    read.expect_data({"data": {"x": 1}, "metadata": VERSION.but(custom_metadata={"a": "b"})})
    shown = METADATA.but(custom_metadata={"a": "b"}, max_versions=5, delete_version_after="1h0m0s")
    run.get(f"secret/metadata/{path}").expect_data(shown)
    run.delete(f"secret/data/{path}").expect_nothing()
    run.delete(f"secret/metadata/{path}").expect_nothing()
    run.get(f"secret/data/{path}").expect_missing()


def test_terraform_s_policy(go: Caller, name: str) -> None:
    run = _terraform(go)
    for text in ('path "a" { capabilities = ["read"] }\n', 'path "a" { capabilities = ["list"] }\n'):
        run.put(f"sys/policies/acl/{name}", {"policy": text}).expect_nothing()
        run.get(f"sys/policies/acl/{name}").expect_data(having(policy=text))
    run.delete(f"sys/policies/acl/{name}").expect_nothing()
    run.get(f"sys/policies/acl/{name}").expect_missing()


def test_external_secrets_finds_reads_and_ends(go: Caller, path: str, name: str) -> None:
    for below, tags in (("a", {"team": "a"}), ("dir/b", {})):
        go.put(f"secret/metadata/{path}/{below}", {"custom_metadata": tags, "max_versions": 9}).expect_nothing()
        go.put(f"secret/data/{path}/{below}", {"data": {"of": below}}).expect_status(200)
    rules = f'path "secret/+/{path}/*" {{ capabilities = ["read", "list"] }}'
    go.put(f"sys/policies/acl/{name}", {"policy": rules}).expect_nothing()
    operator = go.with_token(token_of(go.post("auth/token/create", {"policies": [name], "ttl": "10m"})))
    # It goes on with this token only if all three are there.
    operator.get("auth/token/lookup-self").expect_data(TOKEN.but(type="service", expire_time=TIME))
    operator.get(f"secret/metadata/{path}/?list=true").expect_data({"keys": ["a", "dir/"]})
    operator.get(f"secret/metadata/{path}/dir/?list=true").expect_data({"keys": ["b"]})
    operator.get(f"secret/metadata/{path}/a").expect_data(METADATA.but(max_versions=9, custom_metadata={"team": "a"}))
    operator.get(f"secret/metadata/{path}/dir/b").expect_data(METADATA.but(max_versions=9))
    found = {"data": {"of": "a"}, "metadata": VERSION.but(custom_metadata={"team": "a"})}
    operator.get(f"secret/data/{path}/a").expect_data(found)
    operator.get("auth/token/lookup-self").expect_data(TOKEN)
    operator.put("auth/token/revoke-self", b"null").expect_nothing()


def test_external_secrets_pushes_and_deletes(go: Caller, path: str) -> None:
    label = {"managed-by": "external-secrets"}
    go.get(f"secret/data/{path}").expect_missing()
    for number in (1, 2):
        go.put(f"secret/metadata/{path}", {"custom_metadata": label}).expect_nothing()
        go.put(f"secret/data/{path}", {"data": {"n": number}}).expect_data(VERSION.but(custom_metadata=label))
        now = {"data": {"n": number}, "metadata": VERSION.but(version=number, custom_metadata=label)}
        go.get(f"secret/data/{path}").expect_data(now)
        go.get(f"secret/metadata/{path}").expect_data(METADATA.but(custom_metadata=label))
    go.delete(f"secret/data/{path}").expect_nothing()
    deleted = {"data": None, "metadata": VERSION.but(deletion_time=TIME, custom_metadata=label)}
    go.get(f"secret/data/{path}").expect_data(deleted, status=404)
    go.delete(f"secret/metadata/{path}").expect_nothing()
    go.get(f"secret/data/{path}").expect_missing()
