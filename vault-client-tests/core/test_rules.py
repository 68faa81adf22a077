"""The rules that every client relies on, whichever call it makes."""

from collections.abc import Callable

import pytest

from caller import Caller, envelope, token_of
from pattern import ANYTHING, like
from shapes import AUTH, TOKEN, VERSION
from target import by_target


def test_a_token_is_taken_from_either_header(root: Caller, nobody: Caller) -> None:
    for headers in ({"X-Vault-Token": f"{root.token}"}, {"Authorization": f"Bearer {root.token}"}):
        answer = nobody.sending(headers).get("auth/token/lookup-self")
        answer.expect_data(TOKEN.but(id=root.token, expire_time=None, orphan=True, renewable=False))


@pytest.mark.parametrize("token", [None, "", "wrong", "s.wrongwrongwrongwrongwron", "hvs.CAESIwrong"])
def test_without_a_right_token_everything_is_403(root: Caller, token: str | None) -> None:
    stranger = root.with_token(token)
    stranger.get("secret/data/compat/any").expect_denied()
    stranger.list("secret/metadata/").expect_denied()
    stranger.post("secret/data/compat/any", {"data": {}}).expect_denied()
    stranger.get("auth/token/lookup-self").expect_denied()
    stranger.get("sys/mounts").expect_denied()
    # A path that is nobody's is of this API for its clients, who send this header.
    stranger.sending({"X-Vault-Request": "true"}).get("no-such-mount/x").expect_denied()


def test_a_revoked_token_is_403(root: Caller, granted: Callable[..., Caller]) -> None:
    holder = granted('path "secret/data/compat/*" { capabilities = ["read"] }')
    holder.get("secret/data/compat/none").expect_missing()
    root.post("auth/token/revoke", {"token": holder.token}).expect_nothing()
    holder.get("secret/data/compat/none").expect_denied()


def test_an_expired_token_is_403(granted: Callable[..., Caller], until: Callable[..., None]) -> None:
    holder = granted('path "secret/data/compat/*" { capabilities = ["read"] }', ttl="1s")
    until(lambda: holder.get("secret/data/compat/none").status == 403)
    holder.get("secret/data/compat/none").expect_denied()


def test_what_no_policy_grants_is_403(granted: Callable[..., Caller]) -> None:
    holder = granted('path "secret/data/compat/*" { capabilities = ["read"] }')
    holder.get("secret/data/elsewhere").expect_denied()
    holder.put("secret/data/compat/x", {"data": {}}).expect_denied()
    holder.get("sys/mounts").expect_denied()


@pytest.mark.parametrize(
    "headers",
    [
        {"X-Vault-Request": "true"},
        {"X-Vault-Inconsistent": "forward-active-node"},
        {"X-Vault-Namespace": ""},
        {"X-Vault-Namespace": "root"},
        {"X-Vault-Namespace": "root/"},
        {"X-Vault-Namespace": "/"},
    ],
)
def test_headers_of_clients_are_borne(root: Caller, headers: dict[str, str]) -> None:
    root.sending(headers).get("secret/data/compat/none").expect_missing()


def test_another_namespace_is_not_found(root: Caller) -> None:
    for namespace in ("team", "team/a"):
        answer = root.sending({"X-Vault-Namespace": namespace}).get("secret/data/compat/none")
        answer.expect_error(404, "namespace not found")


def test_the_index_of_the_last_answer_can_be_sent_back(root: Caller, path: str) -> None:
    written = root.put(f"secret/data/{path}", {"data": {}})
    index = written.headers["X-Vault-Index"]
    headers = {"X-Vault-Index": index} if index else {}
    root.sending(headers).get(f"secret/data/{path}").expect_status(200)


def test_the_index_of_another_server_is_ignored(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    status = by_target(openbao=400, vault=200, because="a client that changes over keeps the index of its old server")
    root.sending({"X-Vault-Index": "djE6MTIzOg=="}).get(f"secret/data/{path}").expect_status(status)


@pytest.mark.parametrize(
    "content_type",
    [None, "application/json", "application/json; charset=utf-8", "text/plain", "application/x-www-form-urlencoded"],
)
def test_a_body_is_json_whatever_its_type(root: Caller, path: str, content_type: str | None) -> None:
    headers = {"Content-Type": content_type} if content_type else {}
    answer = root.sending(headers).post(f"secret/data/{path}", {"data": {"a": 1}})
    answer.expect_data(VERSION.but(version=1))


def test_a_form_is_read_as_strings(root: Caller, name: str) -> None:
    sender = root.sending({"Content-Type": "application/x-www-form-urlencoded"})
    sender.post(f"cubbyhole/{name}", b"a=1&a=2&b=x+y%21&c").expect_nothing()
    sender.post(f"cubbyhole/{name}", b"a=%zz").expect_error(400, like("^error parsing form data"))
    assert root.get(f"cubbyhole/{name}").data() == {"a": "1,2", "b": "x y!", "c": ""}
    root.delete(f"cubbyhole/{name}").expect_nothing()


def test_no_body_null_and_an_empty_object_are_the_same(root: Caller, granted: Callable[..., Caller]) -> None:
    holder = granted('path "secret/data/compat/*" { capabilities = ["read"] }')
    for body in (b"", b"null", b"{}"):
        holder.put("auth/token/renew-self", body).expect_status(200)
        root.post("secret/data/compat/none", body).expect_error(400, "no data provided")


def test_a_body_that_is_no_json_object_is_400(root: Caller, path: str) -> None:
    for body in (b"{", b"[]", b'"text"', b'{"data":{"a":1}} and more'):
        root.post(f"secret/data/{path}", body).expect_error(400)
    root.get(f"secret/data/{path}").expect_missing()


def test_unknown_fields_and_parameters_are_taken_with_a_warning(root: Caller, path: str) -> None:
    answer = root.post(f"secret/data/{path}", {"data": {}, "novelty": 1, "another": {}})
    answer.expect_data(VERSION.but(version=1), warnings=[like("another.*novelty")])
    read = root.get(f"secret/data/{path}?novelty=1")
    read.expect_data({"data": {}, "metadata": VERSION.but(version=1)}, warnings=[like("novelty")])


def test_put_and_post_are_the_same(root: Caller, path: str, name: str) -> None:
    for number, method in enumerate(("PUT", "POST"), 1):
        root.call(method, f"secret/data/{path}", {"data": {}}).expect_data(VERSION.but(version=number))
        root.call(method, f"secret/metadata/{path}", {"max_versions": 5}).expect_nothing()
        policy = {"policy": 'path "secret/data/x" { capabilities = ["read"] }'}
        root.call(method, f"sys/policies/acl/{name}", policy).expect_nothing()
        token = token_of(root.call(method, "auth/token/create", {"ttl": "1m"}))
        root.with_token(token).call(method, "auth/token/renew-self", {}).expect_status(200)


def test_a_list_is_asked_for_by_method_or_parameter_with_a_slash_or_without(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}/a", {"data": {}}).expect_status(200)
    keys = {"keys": ["a"]}
    for end in ("", "/"):
        root.list(f"secret/metadata/{path}{end}").expect_data(keys)
        # hvac has it from Python's own `True`.
        for yes in ("true", "1", "True"):
            root.get(f"secret/metadata/{path}{end}?list={yes}").expect_data(keys)


def test_an_answer_has_the_whole_envelope_whatever_is_in_it(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect(200, envelope(data=VERSION))
    created = root.post("auth/token/create", {"ttl": "1m"})
    created.expect(200, envelope(auth=AUTH.but(lease_duration=60)))


def test_every_request_has_an_id_of_its_own(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    ids = {root.get(f"secret/data/{path}").expect(200, envelope(data=ANYTHING))["request_id"] for _ in range(3)}
    assert len(ids) == 3


def test_what_no_mount_handles_is_404_with_an_error(root: Caller) -> None:
    for path in ("no-such-mount/data/x", "no-such-mount", "auth/no-such-method/login"):
        root.get(path).expect_error(404, like("^no handler for route"))


def test_a_missing_mount_is_403_without_access(granted: Callable[..., Caller]) -> None:
    stranger = granted('path "elsewhere/*" { capabilities = ["read"] }')
    for path in ("no-such-mount/data/x", "auth/no-such-method/login", "secret/no-such-route"):
        stranger.get(path).expect_denied()
        stranger.post(path, {}).expect_denied()


def test_a_method_that_a_path_does_not_know_is_405(root: Caller, path: str) -> None:
    root.get(f"secret/delete/{path}").expect_status(405)
    root.delete(f"secret/destroy/{path}").expect_status(405)
    root.list(f"secret/data/{path}").expect_status(405)
    root.get("auth/token/create").expect_status(405)


def test_a_body_beyond_the_limit_is_413(root: Caller, path: str) -> None:
    long_mib = by_target(openbao=34, vault=3, because="a value has 1 MiB at most here, and a body 2")
    root.put(f"secret/data/{path}", {"data": {"a": "x" * (long_mib << 20)}}).expect_error(413)
    root.get(f"secret/data/{path}").expect_missing()
