"""Runs one Consul server on loopback, without its update check."""

import contextlib
import http.client
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import servers
from programs.installed import free_port

REQUEST_SECS_MAX = 60


class RequestError(Exception):
    """A response that is not a success, with its body."""


def call(address: str, method: str, path: str, body: object = None, token: str = "") -> Any:
    """Sends a request to Consul or the vault, and returns the JSON of the response."""
    connection = http.client.HTTPConnection(urlsplit(address).netloc, timeout=REQUEST_SECS_MAX)
    with contextlib.closing(connection):
        content = None if body is None else json.dumps(body)
        connection.request(method, f"/v1/{path}", content, {"X-Vault-Token": token} if token else {})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status >= http.client.BAD_REQUEST:
        raise RequestError(f"{method} {path}: {response.status} {text}")
    return json.loads(text or "null")


@contextlib.contextmanager
def running(program: Path, home: Path, provider: dict[str, str]) -> Iterator[str]:
    """Yields the address of Consul's API, once its CA is ready."""
    ports = {"http": free_port(), "server": free_port(), "serf_lan": free_port(), "serf_wan": -1, "dns": -1}
    configuration = {
        "disable_update_check": True,
        "disable_anonymous_signature": True,
        "node_name": "test",
        "server": True,
        "bootstrap": True,
        "data_dir": str(home / "data"),
        "bind_addr": "127.0.0.1",
        "client_addr": "127.0.0.1",
        "advertise_addr": "127.0.0.1",
        "ports": ports,
        "performance": {"raft_multiplier": 1},
        "connect": {"enabled": True, "ca_provider": "vault", "ca_config": provider},
    }
    home.mkdir()
    file = home / "consul.json"
    file.write_text(json.dumps(configuration))
    address = f"http://127.0.0.1:{ports['http']}"

    def ready(log: str) -> str | None:
        return address if "initialized primary datacenter CA" in log else None

    command = [str(program), "agent", f"-config-file={file}"]
    with servers.running(command, {"CHECKPOINT_DISABLE": "1"}, home, ready):
        yield address
