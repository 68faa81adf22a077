"""People with a name and a password."""

import hvac
import pytest

from caller import Caller
from clients import Bao
from pattern import TEXT, Map, having
from shapes import AUTH, ROLE_TOKEN, TOKEN, holding, policies

USER = Map(ROLE_TOKEN, may={"token_strictly_bind_ip": False, "policies": [TEXT]})


@pytest.fixture
def user(root: Caller, name: str, policy: str) -> str:
    """The name of one whose password is `right`."""
    settings = {"password": "right", "token_policies": [policy], "token_ttl": "1h"}
    root.post(f"auth/userpass/users/{name}", settings).expect_nothing()
    return name


def test_a_user_is_told_without_the_password(root: Caller, user: str, policy: str) -> None:
    path = f"auth/userpass/users/{user}"
    root.get(path).expect_data(USER.but(token_policies=[policy], token_ttl=3600))
    root.post(path, {"token_ttl": "2h"}).expect_nothing()
    root.get(path).expect_data(USER.but(token_policies=[policy], token_ttl=7200))
    root.list("auth/userpass/users").expect_data({"keys": holding(user)})
    for _ in range(2):
        root.delete(path).expect_nothing()
    root.get(path).expect_missing()
    root.post(path, {"token_ttl": "1h"}).expect_error(400)


def test_a_login_gives_a_token_as_the_user_has_it(root: Caller, nobody: Caller, user: str, policy: str) -> None:
    answer = nobody.put(f"auth/userpass/login/{user}", {"password": "right"})
    expected = AUTH.but(metadata={"username": user}, orphan=True, lease_duration=3600, **policies("default", policy))
    auth = answer.expect_auth(expected)
    told = TOKEN.but(meta={"username": user}, orphan=True, path=f"auth/userpass/login/{user}")
    root.with_token(auth["client_token"]).get("auth/token/lookup-self").expect_data(told)


def test_a_wrong_name_and_a_wrong_password_have_one_text(nobody: Caller, user: str) -> None:
    texts = {
        nobody.post(f"auth/userpass/login/{name}", {"password": "wrong"}).expect(400, {"errors": [TEXT]})["errors"][0]
        for name in (user, f"not-{user}")
    }
    assert len(texts) == 1


def test_password_and_policies_change_on_their_own(root: Caller, nobody: Caller, user: str) -> None:
    root.post(f"auth/userpass/users/{user}/password", {"password": "new"}).expect_nothing()
    root.post(f"auth/userpass/users/{user}/policies", {"token_policies": "default"}).expect_nothing()
    nobody.post(f"auth/userpass/login/{user}", {"password": "right"}).expect_error(400)
    answer = nobody.post(f"auth/userpass/login/{user}", {"password": "new"})
    answer.expect_auth(AUTH.but(metadata={"username": user}, orphan=True, **policies("default")))


def test_bao_and_hvac_log_in(root: Caller, bao: Bao, user: str) -> None:
    login = ["login", "-no-store", "-method=userpass", f"username={user}", "password=right"]
    bao.with_token("").expect(having(auth=having(metadata={"username": user})), *login)
    client = hvac.Client(url=root.address)
    client.auth.userpass.login(user, "right")
    assert client.is_authenticated()
