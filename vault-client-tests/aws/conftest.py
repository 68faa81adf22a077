"""An AWS auth method whose endpoints are all moto's."""

from collections.abc import Iterator

import pytest

import fake_aws
from caller import Caller


@pytest.fixture(scope="session")
def moto(tmp_path_factory: pytest.TempPathFactory) -> Iterator[fake_aws.Moto]:
    with fake_aws.start(tmp_path_factory.mktemp("moto")) as server:
        yield server


@pytest.fixture
def mount(root: Caller, moto: fake_aws.Moto, name: str) -> str:
    """Enables the method at `name`, and creates a secret and a policy for it with that name."""
    root.post(f"sys/auth/{name}", {"type": "aws"}).expect_nothing()
    root.post(f"auth/{name}/config/client", moto.config).expect_nothing()
    root.post(f"secret/data/{name}", {"data": {"PASSWORD": "first"}}).expect_status(200)
    policy = f'path "secret/data/{name}" {{ capabilities = ["read"] }}'
    root.put(f"sys/policies/acl/{name}", {"policy": policy}).expect_nothing()
    return f"auth/{name}"
