"""OpenBao's own command, as people type it, and its agent."""

from pathlib import Path

from caller import Caller, token_of
from clients import Bao
from pattern import TEXT, having, like
from shapes import KV_MOUNT, VERSION, holding


def test_status_and_login(bao: Bao) -> None:
    bao.expect(having(initialized=True, sealed=False, version=like(r"^\d+\.\d+\.\d+")), "status")
    bao.expect(having(auth=having(client_token=bao.token, policies=["root"])), "login", "-no-store", bao.token)
    bao.expect_refusal("permission denied", "login", "-no-store", "wrong")


def test_kv_versions(bao: Bao, path: str) -> None:
    secret = f"secret/{path}"
    bao.expect(having(data=VERSION.but(version=1)), "kv", "put", secret, "x=1", "y=2")
    bao.expect_refusal("check-and-set parameter did not match", "kv", "put", "-cas=0", secret, "x=3")
    bao.expect(having(data=VERSION.but(version=2)), "kv", "put", "-mount=secret", "-cas=1", path, "x=3")
    bao.expect(having(data=having(data={"x": "1", "y": "2"})), "kv", "get", "-version=1", secret)
    bao.expect(having(data=VERSION.but(version=3)), "kv", "patch", secret, "z=4")
    bao.expect(having(data=VERSION.but(version=4)), "kv", "patch", "-method=rw", secret, "z=5")
    bao.expect("5", "kv", "get", "-field=z", secret)
    bao("kv", "delete", secret)
    bao.expect(having(data=having(data=None)), "kv", "get", secret)
    bao("kv", "undelete", "-versions=4", secret)
    bao("kv", "destroy", "-versions=1,2", secret)
    bao.expect(having(data=VERSION.but(version=5)), "kv", "rollback", "-version=3", secret)
    bao.expect(having(data=having(data={"x": "3", "z": "4"})), "kv", "get", secret)


def test_kv_metadata(bao: Bao, path: str) -> None:
    secret = f"secret/{path}"
    settings = ["-custom-metadata=a=b", "-max-versions=5", "-delete-version-after=3h"]
    bao("kv", "metadata", "put", *settings, secret)
    bao("kv", "metadata", "patch", "-custom-metadata=c=d", "-remove-custom-metadata=a", secret)
    expected = having(custom_metadata={"c": "d"}, max_versions=5, delete_version_after="3h0m0s")
    bao.expect(having(data=expected), "kv", "metadata", "get", secret)
    bao.expect(holding(path.removeprefix("compat/")), "kv", "list", "secret/compat")
    bao("kv", "metadata", "delete", secret)
    bao.expect_refusal("No value found", "kv", "metadata", "get", secret)
    bao.expect_refusal("No value found", "kv", "get", secret)


def test_policies_and_tokens(bao: Bao, root: Caller, path: str, name: str, tmp_path: Path) -> None:
    root.put(f"secret/data/{path}", {"data": {"x": "1"}}).expect_status(200)
    policy = tmp_path / "policy.hcl"
    policy.write_text(f'path "secret/data/{path}" {{ capabilities = ["read"] }}\n')
    bao("policy", "write", name, str(policy))
    bao.expect(having(policy=policy.read_text()), "policy", "read", name)
    created = bao.expect(having(auth=having(client_token=TEXT)), "token", "create", f"-policy={name}", "-ttl=1h")
    token = created["auth"]["client_token"]
    holder = bao.with_token(token)
    holder.expect("1", "kv", "get", "-field=x", f"secret/{path}")
    holder.expect_refusal("permission denied", "kv", "put", f"secret/{path}", "x=2")
    bao.expect(["read"], "token", "capabilities", token, f"secret/data/{path}")
    bao.expect(having(data=having(id=token, type="service")), "token", "lookup", token)
    bao.expect(having(auth=having(lease_duration=1800)), "token", "renew", "-increment=30m", token)
    bao("token", "revoke", token)
    holder.expect_refusal("permission denied", "token", "lookup")
    bao("policy", "delete", name)


def test_path_help_shows_no_secret(bao: Bao, root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"x": "the-value"}}).expect_status(200)
    text = bao.run("path-help", "-format=table", f"secret/data/{path}").stdout
    assert text.startswith(f"Request:        data/{path}\n")
    assert "the-value" not in text
    assert "/data/{path}" in bao("path-help", f"secret/data/{path}")["paths"]
    assert "## PATHS" in bao.run("path-help", "-format=table", "secret").stdout


def test_mounts(bao: Bao) -> None:
    bao.expect(having(**{"secret/": KV_MOUNT}), "secrets", "list")
    bao.expect(having(**{"token/": having(type="token", accessor=TEXT)}), "auth", "list")
    bao.expect_refusal("path is already in use", "secrets", "enable", "-path=secret", "kv")
    bao("secrets", "tune", "-description=key/value secret storage", "secret/")


def test_the_agent_renders_a_template(bao: Bao, root: Caller, path: str, name: str, tmp_path: Path) -> None:
    root.put(f"secret/data/{path}", {"data": {"password": "of-the-app"}}).expect_status(200)
    rule = f'path "secret/data/{path}" {{ capabilities = ["read"] }}'
    root.put(f"sys/policies/acl/{name}", {"policy": rule}).expect_nothing()
    token = tmp_path / "token"
    token.write_text(token_of(root.post("auth/token/create", {"policies": [name], "ttl": "1h"})))
    method = f'type = "token_file"\n config = {{ token_file_path = "{token}" }}'
    assert bao.render(method, f"secret/data/{path}", "password") == "of-the-app"
