"""Sends steps to one server, translating between symbols and that server's credentials."""

import json
import re
import ssl
from collections.abc import Mapping
from typing import Any

from pki import Pki

from . import random_values
from .connection import Connection
from .step import Object, Response, Step

# Where a response contains a credential, and the kind of symbol that it gets.
CREDENTIALS = (
    ("auth", "client_token", "token"),
    ("auth", "accessor", "token_accessor"),
    ("wrap_info", "token", "wrapping"),
    ("wrap_info", "accessor", "wrapping_accessor"),
    ("data", "secret_id", "secret_id"),
    ("data", "secret_id_accessor", "secret_id_accessor"),
    ("data", "role_id", "role_id"),
)
# The paths whose responses introduce an ID, and the field that has it.
IDENTIFIERS = ((re.compile("identity/.*"), "id"), (re.compile("sys/auth/[^/]+"), "accessor"))


class Client:
    """Keeps one connection per source address. `send` and `receive` are separate so both servers work at once."""

    def __init__(self, address: str, constants: Mapping[str, str], pki: Pki) -> None:
        """`constants` has the values of the root token and of the other symbols that outlive a sequence."""
        self._address = address
        self._constants = constants
        self._tls = {each: ssl.create_default_context(cafile=pki.certificate("ca")) for each in (False, True)}
        self._tls[True].load_cert_chain(pki.certificate("client"), pki.key("client"))
        self._connections: dict[tuple[str, bool], Connection] = {}
        self.close()

    def close(self) -> None:
        """Drops all connections and symbols. The client can be used again."""
        while self._connections:
            self._connections.popitem()[1].close()
        self._values = dict(self._constants)
        self._symbols = {value: symbol for symbol, value in self._constants.items()}

    def call(self, step: Step) -> Response:
        self.send(step)
        return self.receive(step)

    def send(self, step: Step) -> None:
        method, query = step.method, step.query
        if step.alternate_form and method == "LIST":
            method, query = "GET", f"list=true&{query}".rstrip("&")
        elif step.alternate_form and method == "POST":
            method = "PUT"
        path = "/".join(_substitute((step.spelling or step.path).split("/"), self._values))
        target = f"/v1/{path}{'?' if query else ''}{query}"
        body = "" if step.body is None else json.dumps(_substitute(step.body, self._values))
        peer = step.source, step.has_certificate
        if peer not in self._connections or self._connections[peer].closed:
            self._connections[peer] = Connection(self._address, step.source, self._tls[step.has_certificate])
        self._connections[peer].send(method, target, self._headers(step), body.encode())

    def receive(self, step: Step) -> Response:
        status, content = self._connections[step.source, step.has_certificate].receive()
        body: Object = json.loads(content) if content.startswith(b"{") else {}
        if isinstance(body.get("data"), list):
            # OpenBao repeats the aliases of a merge conflict here. It is part of the error text.
            del body["data"]
        identifiers = (("data", field, "id") for path, field in IDENTIFIERS if path.fullmatch(step.path))
        for section, field, kind in (*CREDENTIALS, *identifiers):
            value = (body.get(section) or {}).get(field)
            # A custom secret ID can be issued again, and then gets a new symbol.
            if value and (value not in self._symbols or value == step.field(field)):
                symbol = f"${kind}:{step.number}"
                self._symbols[value], self._values[symbol] = symbol, value
        for value, symbol in random_values.find(step, body):
            self._values[symbol] = value
            self._symbols.setdefault(value, symbol)
        return Response(status, _substitute(body, self._symbols), body)

    def _headers(self, step: Step) -> dict[str, str]:
        headers = {"X-Vault-Request": "true"} | (step.headers or {})
        if token := self._values.get(step.caller, step.caller):
            headers |= {"Authorization": f"Bearer {token}"} if step.alternate_form else {"X-Vault-Token": token}
        if step.wrap_ttl:
            headers["X-Vault-Wrap-TTL"] = step.wrap_ttl
        if step.method == "PATCH":
            headers["Content-Type"] = "application/merge-patch+json"
        return headers


def _substitute(value: Any, replacements: Mapping[str, str]) -> Any:
    if isinstance(value, str):
        return replacements.get(value, value)
    if isinstance(value, dict):
        return {replacements.get(key, key): _substitute(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [_substitute(item, replacements) for item in value]
    return value
