"""`auth/token/…`: creating, looking up, renewing and revoking, by token and by accessor."""

from collections.abc import Callable
from typing import Any

import pytest

from caller import Caller
from pattern import TIME, either, like, within
from shapes import AUTH, TOKEN, holding, policies

MAKER = 'path "auth/token/*" { capabilities = ["create", "read", "update", "list"] }'
SUDO = 'path "auth/token/*" { capabilities = ["create", "read", "update", "list", "sudo"] }'


@pytest.fixture
def policy(root: Caller, name: str) -> str:
    """The name of one that exists: a token that names an unknown one is made with a warning."""
    root.put(f"sys/policies/acl/{name}", {"policy": 'path "secret/x" { capabilities = ["read"] }'}).expect_nothing()
    return name


def _create(caller: Caller, pattern: object = AUTH, **options: object) -> Any:
    return caller.post("auth/token/create", options).expect_auth(pattern)


def _as(root: Caller, auth: Any) -> Caller:
    return root.with_token(auth["client_token"])


def test_a_token_has_the_policies_that_are_named_and_default(root: Caller, policy: str) -> None:
    _create(root, AUTH.but(lease_duration=3600, **policies("default", policy)), policies=[policy], ttl="1h")
    alone = AUTH.but(**policies(policy))
    _create(root, alone, policies=[policy], ttl="1h", no_default_policy=True)


def test_a_policy_that_does_not_exist_is_taken_with_a_warning(root: Caller, name: str) -> None:
    answer = root.post("auth/token/create", {"policies": [name], "ttl": "1h"})
    answer.expect_auth(AUTH.but(**policies("default", name)), warnings=[like(name)])


def test_a_token_is_told_to_itself_as_it_was_made(root: Caller, policy: str) -> None:
    meta = {"team": "a"}
    auth = _create(
        root, AUTH.but(metadata=meta), policies=[policy], ttl="1h", meta=meta, display_name="a b", explicit_max_ttl=0
    )
    expected = TOKEN.but(
        id=auth["client_token"],
        accessor=auth["accessor"],
        creation_ttl=3600,
        expire_time=TIME,
        meta=meta,
        path="auth/token/create",
        policies=["default", policy],
        ttl=within(3500, 3600),
    )
    _as(root, auth).get("auth/token/lookup-self").expect_data(expected)
    root.post("auth/token/lookup", {"token": auth["client_token"]}).expect_data(expected)
    # The accessor names the token and doesn't give it away.
    root.post("auth/token/lookup-accessor", {"accessor": auth["accessor"]}).expect_data(expected.but(id=""))


def test_a_root_token_never_expires(root: Caller) -> None:
    expected = TOKEN.but(
        id=root.token,
        creation_ttl=0,
        expire_time=None,
        orphan=True,
        policies=["root"],
        renewable=False,
        ttl=0,
    )
    root.get("auth/token/lookup-self").expect_data(expected)
    child = _create(root, AUTH.but(lease_duration=0, renewable=False, **policies("root")))
    expected = expected.but(id=child["client_token"], orphan=False)
    _as(root, child).get("auth/token/lookup-self").expect_data(expected)


def test_what_is_no_token_is_not_looked_up(root: Caller) -> None:
    root.post("auth/token/lookup", {"token": "wrong"}).expect_error(403)
    # Terraform takes it for a token that has expired.
    root.post("auth/token/lookup-accessor", {"accessor": "wrong"}).expect_error(400, like("invalid accessor"))
    root.post("auth/token/lookup-accessor", {}).expect_error(400)


@pytest.mark.parametrize("ttl", ["90m", "5400s", 5400, "5400"])
def test_a_life_is_taken_in_any_form_and_told_in_seconds(root: Caller, ttl: object) -> None:
    _create(root, AUTH.but(lease_duration=5400), ttl=ttl)


def test_wrong_options_are_refused(root: Caller) -> None:
    for options in ({"ttl": "soon"}, {"ttl": "-1h"}, {"num_uses": -1}, {"period": "x"}):
        root.post("auth/token/create", options).expect_error(400)
    root.post("auth/token/create/no-such-role", {}).expect_error(400)


def test_a_token_with_a_number_of_uses_ends_with_the_last(root: Caller, policy: str) -> None:
    auth = _create(root, AUTH.but(num_uses=2), policies=[policy], ttl="1h", num_uses=2)
    holder = _as(root, auth)
    holder.get("auth/token/lookup-self").expect_data(TOKEN.but(num_uses=1))
    holder.get("auth/token/lookup-self").expect_status(200)
    holder.get("auth/token/lookup-self").expect_denied()


def test_a_renewal_gives_the_life_that_is_asked_for(root: Caller, policy: str) -> None:
    auth = _create(root, policies=[policy], ttl="1h")
    holder = _as(root, auth)
    renewed = AUTH.but(client_token=auth["client_token"], accessor=auth["accessor"], **policies("default", policy))
    # None or 0, as agents send it, is the life that the token was made with.
    for increment, seconds in ((0, 3600), ("2h", 7200), (600, 600), ("900", 900)):
        answer = holder.put("auth/token/renew-self", {"increment": increment})
        answer.expect_auth(renewed.but(lease_duration=seconds))
    holder.put("auth/token/renew-self").expect_auth(renewed)
    asked = {"token": auth["client_token"], "increment": 1800}
    root.put("auth/token/renew", asked).expect_auth(renewed.but(lease_duration=1800))
    asked = {"accessor": auth["accessor"], "increment": "30m"}
    by_accessor = root.put("auth/token/renew-accessor", asked)
    by_accessor.expect_auth(renewed.but(client_token="", lease_duration=1800))
    holder.get("auth/token/lookup-self").expect_data(TOKEN.but(ttl=within(1700, 1800)))


def test_no_renewal_goes_past_the_last_moment(root: Caller) -> None:
    auth = _create(root, ttl="10m", explicit_max_ttl="1h")
    holder = _as(root, auth)
    holder.get("auth/token/lookup-self").expect_data(TOKEN.but(explicit_max_ttl=3600, policies=["root"]))
    answer = holder.put("auth/token/renew-self", {"increment": "5h"})
    answer.expect_auth(AUTH.but(lease_duration=within(3500, 3600)), warnings=either(None, [like("")]))


def test_a_periodic_token_is_renewed_by_its_period(root: Caller) -> None:
    auth = _create(root, AUTH.but(lease_duration=600), period="10m")
    holder = _as(root, auth)
    answer = holder.put("auth/token/renew-self", {"increment": "5h"})
    answer.expect_auth(AUTH.but(lease_duration=600))
    holder.get("auth/token/lookup-self").expect_data(TOKEN.but(period=600, creation_ttl=600))


def test_what_is_not_renewable_stays_so(root: Caller) -> None:
    auth = _create(root, AUTH.but(renewable=False, lease_duration=600), ttl="10m", renewable=False)
    _as(root, auth).put("auth/token/renew-self", {}).expect_error(400)
    root.put("auth/token/renew", {"token": auth["client_token"]}).expect_error(400)
    root.put("auth/token/renew-self", {}).expect_error(400)
    for path, body in (("renew", {"token": "wrong"}), ("renew-accessor", {"accessor": "wrong"})):
        root.put(f"auth/token/{path}", body).expect_error(400)


def test_revoking_ends_a_token_and_succeeds_again(root: Caller) -> None:
    first, second, third = (_create(root, ttl="10m") for _ in range(3))
    _as(root, first).put("auth/token/revoke-self", {}).expect_nothing()
    _as(root, first).put("auth/token/revoke-self", {}).expect_denied()
    for _ in range(2):
        root.put("auth/token/revoke", {"token": second["client_token"]}).expect_done()
        root.put("auth/token/revoke-accessor", {"accessor": third["accessor"]}).expect_done()
    for auth in (second, third):
        _as(root, auth).get("auth/token/lookup-self").expect_denied()
    root.put("auth/token/revoke", {"token": "wrong"}).expect_done()
    root.put("auth/token/revoke", {}).expect_error(400)


def test_children_die_with_their_parent_and_orphans_do_not(root: Caller, granted: Callable[..., Caller]) -> None:
    parent = granted(MAKER)
    child = _create(parent, ttl="10m")
    grandchild = _create(_as(root, child), ttl="10m")
    orphan = parent.post("auth/token/create-orphan", {"ttl": "10m"}).expect_auth(AUTH.but(orphan=True))
    root.put("auth/token/revoke", {"token": parent.token}).expect_nothing()
    for auth in (child, grandchild):
        _as(root, auth).get("auth/token/lookup-self").expect_denied()
    _as(root, orphan).get("auth/token/lookup-self").expect_data(TOKEN.but(orphan=True))


def test_a_child_has_its_parent_s_policies_or_some_of_them(granted: Callable[..., Caller], policy: str) -> None:
    parent = granted(MAKER)
    own = parent.get("auth/token/lookup-self").expect_data(TOKEN)["policies"]
    _create(parent, AUTH.but(**policies(*own)), ttl="10m")
    _create(parent, AUTH.but(**policies("default")), ttl="10m", policies=["default"])
    for other in (policy, "root"):
        parent.post("auth/token/create", {"policies": [other]}).expect_error(400)
    for option in ({"no_parent": True}, {"period": "1h"}):
        parent.post("auth/token/create", option).expect_error(400)


def test_sudo_gives_other_policies_but_never_root(granted: Callable[..., Caller], policy: str) -> None:
    parent = granted(SUDO)
    _create(parent, AUTH.but(**policies("default", policy)), ttl="10m", policies=[policy])
    _create(parent, AUTH.but(orphan=True), ttl="10m", no_parent=True)
    parent.post("auth/token/create", {"policies": ["root"]}).expect_error(400)


def test_accessors_are_listed_for_sudo_alone(root: Caller, granted: Callable[..., Caller]) -> None:
    accessor = _create(root, ttl="10m")["accessor"]
    for holder in (root, granted(SUDO)):
        holder.list("auth/token/accessors").expect_data({"keys": holding(accessor)})
    granted(MAKER).list("auth/token/accessors").expect_denied()
