"""One generator per route, grouped into areas. To cover a new route, add a line to its area."""

from . import (
    approle,
    database,
    external,
    identity,
    kv,
    mounts,
    password_policies,
    policies,
    quotas,
    token_roles,
    tokens,
    totp,
    transit,
    unversioned,
    userpass,
    wrapping,
)

AREAS = tuple(
    module.AREA
    for module in (
        *(policies, tokens, token_roles, approle, userpass, wrapping),
        *(kv, unversioned, mounts, external, identity, transit, database, quotas, password_policies, totp),
    )
)
# The areas that take part in every sequence, with their share relative to its main area.
FOUNDATION = {policies.AREA: 0.1, tokens.AREA: 0.35}
