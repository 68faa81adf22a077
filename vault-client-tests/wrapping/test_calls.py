"""Response wrapping: an answer is kept, and read once by the token that comes in its place."""

from collections.abc import Callable
from typing import Any

import pytest

from caller import Caller
from pattern import TEXT, TIME, having, like
from shapes import AUTH, TOKEN, VERSION, WRAPPED, policies

HEADER = "X-Vault-Wrap-TTL"


def _wrap(caller: Caller, content: dict[str, object], ttl: str = "60s") -> str:
    """The token of content that the caller made up."""
    answer = caller.sending({HEADER: ttl}).post("sys/wrapping/wrap", content)
    return str(answer.expect_wrapped(WRAPPED.but(creation_path="sys/wrapping/wrap"))["token"])


@pytest.mark.parametrize(("said", "seconds"), [("60s", 60), ("60", 60), ("1m0s", 60), ("1h", 3600)])
def test_any_answer_can_be_wrapped(root: Caller, path: str, said: str, seconds: int) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(200)
    wrapped = root.sending({HEADER: said}).get(f"secret/data/{path}")
    info = wrapped.expect_wrapped(WRAPPED.but(creation_path=f"secret/data/{path}", ttl=seconds))
    content = {"data": {"a": 1}, "metadata": VERSION.but(version=1)}
    root.post("sys/wrapping/unwrap", {"token": info["token"]}).expect_data(content)


def test_a_wrapped_token_is_known_by_its_accessor(root: Caller) -> None:
    wrapped = root.sending({HEADER: "60s"}).post("auth/token/create", {"policies": ["default"], "ttl": "1h"})
    info = wrapped.expect_wrapped(WRAPPED.but(wrapped_accessor=TEXT, creation_path="auth/token/create"))
    expected = AUTH.but(accessor=info["wrapped_accessor"], lease_duration=3600, **policies("default"))
    auth = root.post("sys/wrapping/unwrap", {"token": info["token"]}).expect_auth(expected)
    root.with_token(auth["client_token"]).get("auth/token/lookup-self").expect_data(TOKEN)


def test_it_is_unwrapped_once_with_the_token_in_the_body_or_as_one_s_own(root: Caller) -> None:
    def in_the_body(token: str) -> Any:
        return root.post("sys/wrapping/unwrap", {"token": token})

    def as_one_s_own(token: str) -> Any:
        return root.with_token(token).put("sys/wrapping/unwrap", b"null")

    for unwrap in (in_the_body, as_one_s_own):
        token = _wrap(root, {"a": {"b": 1}})
        unwrap(token).expect_data({"a": {"b": 1}})
        for again in (in_the_body, as_one_s_own):
            again(token).expect_error(400, like("wrapping token is not valid or does not exist"))


def test_a_wrapping_token_can_be_looked_up_without_using_it(root: Caller, nobody: Caller) -> None:
    token = _wrap(root, {"a": 1})
    expected = {"creation_path": "sys/wrapping/wrap", "creation_time": TIME, "creation_ttl": 60}
    for caller in (root, nobody):
        caller.post("sys/wrapping/lookup", {"token": token}).expect_data(expected)
    root.post("sys/wrapping/unwrap", {"token": token}).expect_data({"a": 1})
    for call in ("lookup", "unwrap", "rewrap"):
        root.post(f"sys/wrapping/{call}", {"token": token}).expect_error(400)


def test_rewrapping_gives_a_new_token_for_the_same_answer(root: Caller) -> None:
    token = _wrap(root, {"a": 1})
    answer = root.post("sys/wrapping/rewrap", {"token": token})
    info = answer.expect_wrapped(WRAPPED.but(creation_path="sys/wrapping/wrap", ttl=60))
    root.post("sys/wrapping/unwrap", {"token": token}).expect_error(400)
    root.post("sys/wrapping/unwrap", {"token": info["token"]}).expect_data({"a": 1})


def test_a_wrapped_answer_ends_with_its_time(root: Caller, until: Callable[..., None]) -> None:
    token = _wrap(root, {"a": 1}, "1s")
    until(lambda: root.post("sys/wrapping/lookup", {"token": token}).status == 400)
    root.post("sys/wrapping/unwrap", {"token": token}).expect_error(400)


def test_a_wrapping_token_opens_nothing_else(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    holder = root.with_token(_wrap(root, {"a": 1}))
    holder.get(f"secret/data/{path}").expect_denied()
    holder.post("auth/token/create", {}).expect_denied()


def test_refusals_and_empty_answers_are_not_wrapped(root: Caller, nobody: Caller, path: str) -> None:
    wrapping = {HEADER: "60s"}
    root.sending(wrapping).get(f"secret/data/{path}").expect_missing()
    root.sending(wrapping).put(f"secret/data/{path}", {}).expect_error(400, "no data provided")
    root.sending(wrapping).delete(f"secret/data/{path}").expect_nothing()
    nobody.sending(wrapping).get(f"secret/data/{path}").expect_denied()


def test_a_life_that_is_none_is_refused_before_anything_is_done(root: Caller, path: str) -> None:
    for life in ("-1s", "soon"):
        root.sending({HEADER: life}).put(f"secret/data/{path}", {"data": {}}).expect_error(400)
    root.get(f"secret/data/{path}").expect_missing()
    root.post("sys/wrapping/wrap", {"a": 1}).expect_error(400)


def test_a_wrapped_answer_has_nothing_of_its_content(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"password": "in-the-clear"}}).expect_status(200)
    answer = root.sending({HEADER: "60s"}).get(f"secret/data/{path}")
    answer.expect_wrapped(WRAPPED)
    assert b"in-the-clear" not in answer.body


def test_no_life_asks_for_no_wrapping(root: Caller, path: str) -> None:
    for life in ("", "0", "0s"):
        root.sending({HEADER: life}).put(f"secret/data/{path}", {"data": {}}).expect_data(VERSION)


def test_health_is_never_wrapped(nobody: Caller) -> None:
    nobody.sending({HEADER: "60s"}).get("sys/health").expect(200, having(initialized=True))


def test_default_lets_a_token_wrap(granted: Callable[..., Caller]) -> None:
    holder = granted('path "elsewhere" { capabilities = ["read"] }')
    holder.post("sys/wrapping/unwrap", {"token": _wrap(holder, {"a": 1})}).expect_data({"a": 1})
