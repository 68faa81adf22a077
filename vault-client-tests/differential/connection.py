"""A minimal keep-alive HTTP/1.1 client. With `http.client`, header parsing takes half of the harness's time."""

import socket
import ssl
from collections.abc import Mapping
from urllib.parse import urlsplit

TIMEOUT_SECS = 60


class Connection:
    def __init__(self, address: str, source: str, tls: ssl.SSLContext) -> None:
        url = urlsplit(address)
        self._host = url.netloc
        plain = socket.create_connection((url.hostname, url.port or 443), TIMEOUT_SECS, (source, 0))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = tls.wrap_socket(plain, server_hostname=url.hostname)
        self._reader = self._socket.makefile("rb")

    @property
    def closed(self) -> bool:
        return self._reader.closed

    def close(self) -> None:
        self._reader.close()
        self._socket.close()

    def send(self, method: str, target: str, headers: Mapping[str, str], body: bytes) -> None:
        lines = [f"{method} {target} HTTP/1.1", f"Host: {self._host}", f"Content-Length: {len(body)}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        # A single write: a server may close the connection if it responds before the body has arrived.
        self._socket.sendall("\r\n".join([*lines, "", ""]).encode() + body)

    def receive(self) -> tuple[int, bytes]:
        """Returns the status and the body."""
        if not (status_line := self._line()):
            raise ConnectionError(f"{self._host} closed the connection without a response")
        headers = dict(line.lower().partition(b": ")[::2] for line in iter(self._line, b""))
        if headers.get(b"transfer-encoding") == b"chunked":
            body = b"".join(iter(self._chunk, b""))
        else:
            body = self._reader.read(int(headers.get(b"content-length", 0)))
        if headers.get(b"connection") == b"close":
            self.close()
        return int(status_line.split()[1]), body

    def _line(self) -> bytes:
        return self._reader.readline().rstrip()

    def _chunk(self) -> bytes:
        chunk = self._reader.read(int(self._line(), 16))
        self._line()
        return chunk
