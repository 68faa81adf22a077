"""The login method of each file, enabled, and the services that some ask."""

from collections.abc import Callable, Iterator

import pytest

from caller import Caller
from pattern import having, like
from pki import Pki
from services import Issuer, Kubernetes, serving


@pytest.fixture(scope="module", autouse=True)
def _enabled(request: pytest.FixtureRequest, root: Caller, by_tls: Callable[[str | None], Caller]) -> None:
    """The method that a file is named for.

    Where it is built in it counts as enabled from the start: set-up guides go on after that error.
    """
    method = request.path.stem.removeprefix("test_")
    # By TLS it may be another server.
    for caller in [root, by_tls(None)] if method == "cert" else [root]:
        first = caller.post(f"sys/auth/{method}", {"type": method})
        if first.status != 204:
            first.expect_error(400, like("^path is already in use"))
        caller.post(f"sys/auth/{method}", {"type": method}).expect_error(400, like("^path is already in use"))
        caller.get("sys/auth").expect(200, having(**{f"{method}/": having(type=method)}))


@pytest.fixture
def policy(root: Caller, name: str) -> str:
    """The name of one that reads `secret/data/compat/…`."""
    text = 'path "secret/data/compat/*" { capabilities = ["read"] }'
    root.put(f"sys/policies/acl/{name}", {"policy": text}).expect_nothing()
    return name


@pytest.fixture(scope="session")
def issuer(pki: Pki) -> Iterator[Issuer]:
    service = Issuer()
    with serving(service, pki):
        yield service


@pytest.fixture(scope="session")
def kubernetes(pki: Pki) -> Iterator[Kubernetes]:
    service = Kubernetes()
    with serving(service, pki):
        yield service
