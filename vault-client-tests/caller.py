"""Callers that ask a server by plain HTTP, and the answer held against what is expected."""

import contextlib
import http.client
import json
import ssl
import traceback
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlsplit

import pytest

from pattern import ANY_TEXT, TEXT, Map, differences, having, either, like

MERGE_PATCH = {"Content-Type": "application/merge-patch+json"}
TIMEOUT_SECS = 30

# Every call that was made, for `calls.py`.
made: set[tuple[str, str]] = set()


class Nothing:
    """No body, which isn't the same as `null`."""


NOTHING = Nothing()


def envelope(**given: object) -> dict[str, object]:
    """What every answer with data, a token or a wrapped answer has, whatever is in it."""
    empty = {"lease_id": "", "renewable": False, "lease_duration": 0}
    return {"request_id": TEXT, **empty, "data": None, "wrap_info": None, "warnings": None, "auth": None, **given}


@dataclass(frozen=True)
class Answer:
    """What came back. Its methods end the test, with all that differs, unless it is as expected."""

    request: str
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def expect(self, status: int, pattern: object) -> Any:
        """This status with this JSON, which is returned."""
        if self.status != status:
            self._fail(
                f"status: expected {status}, got {self.status} with {self.body[:500].decode(errors='replace')!r}"
            )
        # To the letter: clients compare it with what they know.
        expected = {"Content-Type": "application/json"}
        if status < http.client.BAD_REQUEST:
            expected["Cache-Control"] = "no-store"
        wrong = [
            f"{name}: expected {value!r}, got {self.headers[name]!r}"
            for name, value in expected.items()
            if self.headers[name] != value
        ]
        try:
            got = json.loads(self.body)
        except ValueError:
            self._fail(*wrong, f"body: expected JSON, got {self.body[:500]!r}")
        wrong.extend(differences(pattern, got))
        if wrong:
            self._fail(*wrong)
        return got

    def expect_data(self, pattern: object, status: int = 200, warnings: object = None) -> Any:
        """An envelope with this in `data`, which is returned."""
        return self.expect(status, envelope(data=pattern, warnings=warnings))["data"]

    def expect_data_at_both_levels(self, pattern: Mapping[str, object] | Map) -> Any:
        """The same, and all members of `data` beside it too."""
        must, may = (pattern.must, pattern.may) if isinstance(pattern, Map) else (pattern, {})
        return self.expect(200, Map({**envelope(data=pattern), **must}, may))["data"]

    def data(self) -> Any:
        """Returns the data of a successful response, whatever its shape."""
        self.expect_status(200)
        return json.loads(self.body)["data"]

    def expect_auth(self, pattern: object, warnings: object = None) -> Any:
        """An envelope with this in `auth`, which is returned."""
        return self.expect(200, envelope(auth=pattern, warnings=warnings))["auth"]

    def expect_wrapped(self, pattern: object) -> Any:
        """An envelope with this in `wrap_info`, which is returned, and nothing of what it stands for."""
        # OpenBao has no id for it.
        return self.expect(200, envelope(wrap_info=pattern, request_id=ANY_TEXT))["wrap_info"]

    def expect_nothing(self) -> None:
        """204, which has no body."""
        if self.status != 204 or self.body:
            self._fail(f"expected 204 without a body, got {self.status} with {self.body[:500]!r}")

    def expect_done(self) -> None:
        """Success, where one server answers 204 and another 200 with a warning."""
        if self.status not in (200, 204):
            self._fail(f"expected 200 or 204, got {self.status} with {self.body[:500]!r}")

    def expect_status(self, *statuses: int) -> None:
        """One of these, whatever else is in the answer."""
        if self.status not in statuses:
            self._fail(
                f"status: expected {' or '.join(map(str, statuses))}, got {self.status} with {self.body[:500]!r}"
            )

    def expect_error(self, status: int, text: object = TEXT) -> None:
        """This status with one error; clients show its text, and compare some."""
        self.expect(status, {"errors": [text]})

    def expect_denied(self) -> None:
        """403, on which clients log in again."""
        denied = like("permission denied")
        self.expect(403, {"errors": either([denied], [denied, "invalid token"])})

    def expect_missing(self) -> None:
        """404 as it is said of what isn't there: clients take any other JSON for a secret."""
        self.expect(404, {"errors": []})

    def _fail(self, *wrong: str) -> None:
        lines = "\n".join(f"  {line}" for line in wrong)
        pytest.fail(f"{self.request}\n{lines}\n  in {_place()}", pytrace=False)


@dataclass(frozen=True)
class Caller:
    """One that has a token, or none."""

    address: str
    token: str | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None

    def with_token(self, token: str | None) -> "Caller":
        return replace(self, token=token)

    def sending(self, headers: Mapping[str, str]) -> "Caller":
        """The same with these headers on each request."""
        return replace(self, headers={**self.headers, **headers})

    def get(self, path: str) -> Answer:
        return self.call("GET", path)

    def list(self, path: str) -> Answer:
        return self.call("LIST", path)

    def put(self, path: str, body: object = NOTHING) -> Answer:
        return self.call("PUT", path, body)

    def post(self, path: str, body: object = NOTHING) -> Answer:
        return self.call("POST", path, body)

    def patch(self, path: str, body: object) -> Answer:
        return self.sending(MERGE_PATCH).call("PATCH", path, body)

    def delete(self, path: str) -> Answer:
        return self.call("DELETE", path)

    def call(self, method: str, path: str, body: object = NOTHING) -> Answer:
        """`path` is sent as it is, below `/v1/`; so are bytes as a body, anything else as JSON."""
        made.add((method, path))
        sent = None if body is NOTHING else body if isinstance(body, bytes) else json.dumps(body).encode()
        said = "" if sent is None else f" {sent[:150].decode(errors='replace')}"
        own = {"X-Vault-Token": self.token} if self.token is not None else {}
        connection = self._connect()
        try:
            # A server may refuse a long body before it has all of it.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, f"/v1/{path}", sent, {**own, **self.headers})
            response = connection.getresponse()
            return Answer(f"{method} /v1/{path}{said}", response.status, response.headers, response.read())
        finally:
            connection.close()

    def _connect(self) -> http.client.HTTPConnection:
        url = urlsplit(self.address)
        assert url.hostname is not None
        if url.scheme == "https":
            return http.client.HTTPSConnection(url.hostname, url.port, timeout=TIMEOUT_SECS, context=self.tls)
        return http.client.HTTPConnection(url.hostname, url.port, timeout=TIMEOUT_SECS)


def token_of(answer: Answer) -> str:
    """The token that a creation or a login answered."""
    return str(answer.expect(200, having(auth=having(client_token=TEXT)))["auth"]["client_token"])


def _place() -> str:
    """The line of the test that asked."""
    return next(_test_lines(), "no test")


def _test_lines() -> Iterator[str]:
    for frame in reversed(traceback.extract_stack()):
        name = frame.filename.rpartition("/")[2]
        if name.startswith("test_"):
            yield f"{name}:{frame.lineno}"
