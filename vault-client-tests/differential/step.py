"""Requests and responses in a form that is the same for both servers.

Each server issues its own tokens, accessors and secret IDs. A step therefore refers to them by symbol: `$token:17` is
the token that step 17 returned. Steps keep their numbers when a sequence is shrunk, so symbols stay valid.
"""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

Object = dict[str, Any]

ROOT = "$root"
LOCALHOST = "127.0.0.1"
# Every generated duration is a multiple of this, so nothing expires during a run, however slow the machine is.
HOUR_SECS = 3600


@dataclass(frozen=True)
class Step:
    """One request."""

    method: str
    # Canonical, without `/v1/`.
    path: str
    body: Object | None = None
    query: str = ""
    # The symbol of the client token, or empty for none.
    caller: str = ROOT
    # The path as it is sent, if that differs from the canonical one.
    spelling: str = ""
    # Selects the equivalent forms PUT, `GET ?list=true` and `Authorization: Bearer`.
    alternate_form: bool = False
    wrap_ttl: str = ""
    source: str = LOCALHOST
    number: int = 0
    # The method and path pattern under which the step's generator is registered.
    route: str = ""
    # Whether the connection presents the client certificate.
    has_certificate: bool = False
    # In addition to those that follow from the other fields.
    headers: dict[str, str] | None = None

    def field(self, name: str) -> Any:
        return (self.body or {}).get(name)

    def __str__(self) -> str:
        parts = [
            f"{self.number}: {self.method} {self.spelling or self.path}{'?' if self.query else ''}{self.query}",
            "" if self.body is None else json.dumps(self.body),
            f"as {self.caller or 'nobody'}",
            "" if self.source == LOCALHOST else f"from {self.source}",
            "with a certificate" if self.has_certificate else "",
            self.wrap_ttl and f"wrapped for {self.wrap_ttl}",
            f"with {self.headers}" if self.headers else "",
        ]
        return " ".join(filter(None, parts))


@dataclass(frozen=True)
class Response:
    """A response whose credentials have been replaced with symbols."""

    status: int
    body: Object
    # As the server sent it.
    raw: Object = field(default_factory=dict)

    @property
    def ok(self) -> bool:
        return self.status < 300

    @property
    def error(self) -> str:
        return " ".join(" ".join(self.body.get("errors") or []).split())

    def warns(self, text: str) -> bool:
        return any(text in warning for warning in self.body.get("warnings") or ())

    def section(self, name: str) -> Object:
        """Returns `data`, `auth` or `wrap_info`, or an empty object if it is absent."""
        return self.body.get(name) or {}


@dataclass(frozen=True)
class Exchange:
    """A step and both responses to it."""

    step: Step
    openbao: Response
    vault: Response

    @property
    def statuses(self) -> tuple[int, int]:
        return self.openbao.status, self.vault.status


def accessor_of(symbol: str) -> str:
    """Returns the symbol of the accessor of a token, wrapping token or secret ID."""
    return symbol.replace(":", "_accessor:")


def is_positive(duration: int | str | None) -> bool:
    return bool(str(duration or "").strip("0hms"))


def save(steps: Sequence[Step], file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{json.dumps(asdict(step))}\n" for step in steps))


def load(file: Path) -> list[Step]:
    return [Step(**json.loads(line)) for line in file.read_text().splitlines()]
