"""What the tests of all groups are given, and the check that a whole group made all of its calls."""

import os
import ssl
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import hvac
import pytest

import caller
import calls
from caller import Caller
from clients import Bao, NodeVault
from pki import Pki

HERE = Path(__file__).resolve().parent
WAIT_SECS = 15


@pytest.fixture(scope="session")
def root() -> Caller:
    """The caller with the root token."""
    return Caller(os.environ["COMPAT_ADDR"], os.environ["COMPAT_TOKEN"])


@pytest.fixture(scope="session")
def nobody(root: Caller) -> Caller:
    """A caller without a token."""
    return root.with_token(None)


@pytest.fixture
def name() -> str:
    """A name that no other test uses, for a policy, a role or a user."""
    return f"t{uuid.uuid4().hex[:12]}"


@pytest.fixture
def path(name: str) -> str:
    """The same as a secret's path below the mount."""
    return f"compat/{name}"


@pytest.fixture
def granted(root: Caller) -> Callable[..., Caller]:
    """Makes a caller whose token has the given policy, and `default`."""

    def make(policy: str, **options: object) -> Caller:
        name = f"t{uuid.uuid4().hex[:12]}"
        root.put(f"sys/policies/acl/{name}", {"policy": policy}).expect_nothing()
        answer = root.post("auth/token/create", {"policies": [name], "ttl": "10m", **options})
        return root.with_token(caller.token_of(answer))

    return make


@pytest.fixture
def until() -> Callable[[Callable[[], bool]], None]:
    """Waits for what a server does in its own time."""

    def wait(happened: Callable[[], bool]) -> None:
        deadline = time.monotonic() + WAIT_SECS
        while not happened():
            assert time.monotonic() < deadline, f"not within {WAIT_SECS} s"
            time.sleep(0.02)

    return wait


@pytest.fixture(scope="session")
def pki() -> Pki:
    return Pki(Path(os.environ["COMPAT_PKI"]))


@pytest.fixture(scope="session")
def by_tls(root: Caller, pki: Pki) -> Callable[[str | None], Caller]:
    """Root by TLS, with the named client certificate or none."""

    def connect(certificate: str | None) -> Caller:
        context = ssl.create_default_context(cafile=pki.certificate("ca"))
        if certificate:
            context.load_cert_chain(pki.certificate(certificate), pki.key(certificate))
        address = os.environ["COMPAT_TLS_ADDR"]
        assert address, "COMPAT_TLS_ADDR doesn't say where the server is asked by TLS"
        return Caller(address, root.token, tls=context)

    return connect


@pytest.fixture
def bao(root: Caller, tmp_path: Path) -> Bao:
    assert root.token
    return Bao(root.address, root.token, tmp_path)


@pytest.fixture
def node_vault(root: Caller) -> NodeVault:
    assert root.token
    return NodeVault(root.address, root.token)


@pytest.fixture
def python(root: Caller) -> Iterator[hvac.Client]:
    client = hvac.Client(url=root.address, token=root.token)
    yield client
    client.adapter.close()


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fails a run of whole groups that left out one of their calls."""
    if session.testsfailed or session.config.option.keyword or session.config.option.collectonly:
        return
    asked = {Path(argument).resolve() for argument in session.config.args}
    for name, group in calls.GROUPS.items():
        if HERE / group.path in asked and (missing := calls.missing(group, caller.made)):
            print(f"\nno test of {name} calls:", *missing, sep="\n  ")
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
