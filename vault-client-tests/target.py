"""Which server is asked, and the few expectations that depend on it."""

import os
from typing import TypeVar

T = TypeVar("T")

OPENBAO = "openbao"
VAULT = "vault"
TARGETS = (OPENBAO, VAULT)


def by_target(*, openbao: T, vault: T, because: str) -> T:
    """What is expected here of OpenBao, and what of this vault, which differs from it on purpose."""
    assert because
    return openbao if os.environ.get("COMPAT_TARGET", VAULT) == OPENBAO else vault
