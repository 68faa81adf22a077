"""`auth/token/roles/…`: what a token may be that is created with a role."""

from collections.abc import Callable

import pytest

from caller import Caller
from pattern import ANYTHING, Map, like
from shapes import AUTH, TOKEN, holding, policies

ROLE = Map(
    {
        "allowed_policies": [],
        "disallowed_policies": [],
        "explicit_max_ttl": 0,
        "orphan": False,
        "path_suffix": "",
        "period": 0,
        "renewable": True,
        "token_explicit_max_ttl": 0,
        "token_no_default_policy": False,
        "token_period": 0,
        "token_type": "default-service",
    },
    may={
        "allowed_entity_aliases": None,
        "allowed_policies_glob": [],
        "disallowed_policies_glob": [],
        "name": ANYTHING,
        "token_bound_cidrs": [],
        "token_num_uses": 0,
    },
)


@pytest.fixture
def policy(root: Caller) -> str:
    """The name of one that exists."""
    root.put("sys/policies/acl/of-roles", {"policy": 'path "secret/x" { capabilities = ["read"] }'}).expect_nothing()
    return "of-roles"


def test_a_role_comes_back_as_it_was_made(root: Caller, name: str, policy: str) -> None:
    root.get(f"auth/token/roles/{name}").expect_missing()
    root.post(f"auth/token/roles/{name}", {}).expect_nothing()
    root.get(f"auth/token/roles/{name}").expect_data(ROLE)
    asked = {
        "allowed_policies": f"{policy},default",
        "orphan": True,
        "renewable": False,
        "token_explicit_max_ttl": "1h",
    }
    root.post(f"auth/token/roles/{name}", asked).expect_nothing()
    expected = ROLE.but(allowed_policies=["default", policy], orphan=True, renewable=False, token_explicit_max_ttl=3600)
    root.get(f"auth/token/roles/{name}").expect_data(expected)
    root.list("auth/token/roles").expect_data({"keys": holding(name)})
    for _ in range(2):
        root.delete(f"auth/token/roles/{name}").expect_nothing()
    root.get(f"auth/token/roles/{name}").expect_missing()


def test_a_token_is_what_its_role_allows(root: Caller, name: str, policy: str) -> None:
    role = {"allowed_policies": [policy], "orphan": True, "token_period": "5m"}
    root.post(f"auth/token/roles/{name}", role).expect_nothing()
    expected = AUTH.but(orphan=True, lease_duration=300, **policies("default", policy))
    auth = root.post(f"auth/token/create/{name}", {}).expect_auth(expected)
    root.post(f"auth/token/create/{name}", {"policies": [policy]}).expect_auth(expected)
    root.post(f"auth/token/create/{name}", {"policies": ["root"]}).expect_error(400)
    looked_up = root.with_token(auth["client_token"]).get("auth/token/lookup-self")
    looked_up.expect_data(TOKEN.but(role=name, orphan=True, path=like(f"^auth/token/create/{name}")))


def test_a_role_gives_no_more_than_its_user_has_unless_it_names_it(
    root: Caller, granted: Callable[..., Caller], name: str, policy: str
) -> None:
    user = granted('path "auth/token/create/*" { capabilities = ["update"] }')
    own = user.get("auth/token/lookup-self").expect_data(TOKEN)["policies"]
    root.post(f"auth/token/roles/{name}", {}).expect_nothing()
    user.post(f"auth/token/create/{name}", {}).expect_auth(AUTH.but(**policies(*own)))
    # The role alone says whether its tokens have a parent.
    user.post(f"auth/token/create/{name}", {"no_parent": True}).expect_auth(AUTH.but(orphan=False))
    options: list[dict[str, object]] = [{"policies": [policy]}, {"policies": ["root"]}, {"period": "1h"}]
    for option in options:
        user.post(f"auth/token/create/{name}", option).expect_error(400)
    root.post(f"auth/token/roles/{name}", {"allowed_policies": ["root"]}).expect_done()
    user.post(f"auth/token/create/{name}", {}).expect_error(400)


def test_entity_alias_selects_an_allowed_entity(root: Caller, name: str, policy: str) -> None:
    role = {"allowed_entity_aliases": [f"{name}-*"], "allowed_policies": [policy]}
    root.post(f"auth/token/roles/{name}", role).expect_nothing()
    expected = AUTH.but(entity_id=like(".+"))
    first, same, other = (
        root.post(f"auth/token/create/{name}", {"entity_alias": f"{name}-{job}"}).expect_auth(expected)["entity_id"]
        for job in "aAb"
    )
    assert first == same != other
    root.post(f"auth/token/create/{name}", {"entity_alias": "unlisted"}).expect_error(400)
