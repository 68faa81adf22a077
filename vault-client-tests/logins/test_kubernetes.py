"""Service accounts of Kubernetes, which is asked whether a token is right."""

import time

import hvac
import pytest

from caller import Caller
from pattern import ANY_TEXT, TEXT, Map, having
from pki import Pki
from services import Issuer, Kubernetes
from shapes import AUTH, ROLE_TOKEN, TOKEN, VERSION, holding, policies
from target import by_target

ROLE = Map(
    {
        "audience": "vault",
        "bound_service_account_names": ["app"],
        "bound_service_account_namespaces": ["prod", "dev"],
        **ROLE_TOKEN,
    },
    may={
        "alias_name_source": TEXT,
        "bound_service_account_namespace_selector": "",
        "token_strictly_bind_ip": False,
    },
)


@pytest.fixture
def role(root: Caller, kubernetes: Kubernetes, pki: Pki, name: str, policy: str) -> str:
    """The name of one for the account `app` of two namespaces."""
    reviewer = kubernetes.token("reviewer", "vault")
    config = {"kubernetes_host": kubernetes.address, "kubernetes_ca_cert": pki.text("ca"), "disable_local_ca_jwt": True}
    root.post("auth/kubernetes/config", {**config, "token_reviewer_jwt": reviewer}).expect_nothing()
    bound = {"bound_service_account_names": "app", "bound_service_account_namespaces": "prod,dev", "audience": "vault"}
    role = {**bound, "token_policies": policy, "token_ttl": "10m"}
    root.post(f"auth/kubernetes/role/{name}", role).expect_nothing()
    return name


def _identity(role: str, account: str, namespace: str) -> Map:
    """What a token tells of whom it was given to."""
    must = {"role": role, "service_account_name": account, "service_account_namespace": namespace}
    return Map(must, may={"service_account_secret_name": ANY_TEXT, "service_account_uid": f"uid-{account}"})


def test_a_login_is_reviewed_and_gives_a_token_as_the_role_says(
    root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str, policy: str
) -> None:
    token = kubernetes.token("app", "prod")
    identity = _identity(role, "app", "prod")
    answer = nobody.post("auth/kubernetes/login", {"role": role, "jwt": token})
    expected = AUTH.but(metadata=identity, orphan=True, lease_duration=600, **policies("default", policy))
    auth = answer.expect_auth(expected)
    assert kubernetes.reviewed[-1]["spec"] == {"token": token, "audiences": ["vault"]}
    told = TOKEN.but(meta=identity, orphan=True, path="auth/kubernetes/login")
    root.with_token(auth["client_token"]).get("auth/token/lookup-self").expect_data(told)


def test_the_csi_provider_reads_and_logs_in_again_after_a_403(
    root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str, path: str
) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": "b"}}).expect_status(200)
    for _ in range(2):
        auth = nobody.post("auth/kubernetes/login", {"role": role, "jwt": kubernetes.token("app", "dev")})
        holder = root.with_token(auth.expect_auth(having(client_token=TEXT))["client_token"])
        holder.get(f"secret/data/{path}").expect_data({"data": {"a": "b"}, "metadata": VERSION})
        root.put("auth/token/revoke", {"token": holder.token}).expect_nothing()
        holder.get(f"secret/data/{path}").expect_denied()


def test_other_accounts_and_wrong_tokens_are_403(nobody: Caller, kubernetes: Kubernetes, role: str) -> None:
    refused = [
        kubernetes.token("other", "prod"),
        kubernetes.token("app", "other"),
        kubernetes.token("app", "prod", aud=["other"]),
        kubernetes.token("app", "prod", exp=int(time.time()) - 3600),
        # Signed with another key: only the review can tell.
        Kubernetes(issuer=Issuer(kubernetes.issuer.address)).token("app", "prod"),
        "no token",
    ]
    for token in refused:
        nobody.post("auth/kubernetes/login", {"role": role, "jwt": token}).expect_error(403)


def test_an_unknown_role_and_missing_fields_are_400(nobody: Caller, kubernetes: Kubernetes, role: str) -> None:
    token = kubernetes.token("app", "prod")
    for body in ({"role": "no-such-role", "jwt": token}, {"jwt": token}, {"role": role}):
        nobody.post("auth/kubernetes/login", body).expect_error(400)


def test_renewal_needs_a_role_that_still_names_the_account(
    root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str
) -> None:
    answer = nobody.post("auth/kubernetes/login", {"role": role, "jwt": kubernetes.token("app", "prod")})
    holder = root.with_token(answer.expect_auth(having(client_token=TEXT))["client_token"])
    holder.post("auth/token/renew-self", {}).expect_status(200)
    root.post(f"auth/kubernetes/role/{role}", {"bound_service_account_names": "other"}).expect_done()
    status = by_target(openbao=403, vault=400, because="every refused renewal gets 400 here")
    holder.post("auth/token/renew-self", {}).expect_error(status)


def test_a_star_stands_for_all(root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str) -> None:
    bound = {"bound_service_account_names": "*", "bound_service_account_namespaces": "*"}
    status = by_target(openbao=204, vault=200, because="a role that admits every pod gets a warning here")
    root.post(f"auth/kubernetes/role/{role}", bound).expect_status(status)
    nobody.post("auth/kubernetes/login", {"role": role, "jwt": kubernetes.token("any", "where")}).expect_status(200)


def test_config_and_roles_come_back_without_the_reviewer_s_token(
    root: Caller, kubernetes: Kubernetes, role: str, policy: str
) -> None:
    config = root.get("auth/kubernetes/config")
    config.expect_data(having(kubernetes_host=kubernetes.address, disable_local_ca_jwt=True, kubernetes_ca_cert=TEXT))
    assert b"eyJ" not in config.body
    path = f"auth/kubernetes/role/{role}"
    root.get(path).expect_data(ROLE.but(token_policies=[policy], token_ttl=600))
    root.list("auth/kubernetes/role").expect_data({"keys": holding(role)})
    for _ in range(2):
        root.delete(path).expect_nothing()
    root.get(path).expect_missing()
    root.post(path, {"bound_service_account_names": "app"}).expect_error(400)


def test_hvac_logs_in(root: Caller, kubernetes: Kubernetes, role: str) -> None:
    client = hvac.Client(url=root.address)
    client.auth.kubernetes.login(role, kubernetes.token("app", "prod"))
    assert client.is_authenticated()


def test_without_a_reviewer_s_token_the_login_s_own_reviews_itself(
    root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str, pki: Pki
) -> None:
    config = {"kubernetes_host": kubernetes.address, "kubernetes_ca_cert": pki.text("ca"), "disable_local_ca_jwt": True}
    root.post("auth/kubernetes/config", config).expect_nothing()
    token = kubernetes.token("app", "prod")
    nobody.post("auth/kubernetes/login", {"role": role, "jwt": token}).expect_status(200)
    assert kubernetes.reviewers[-1] == f"Bearer {token}"


@pytest.mark.parametrize("selector", ['{"matchLabels": {"team": "shop"}}', "matchLabels:\n  team: shop\n"])
def test_selector_admits_namespaces_by_label(
    root: Caller, nobody: Caller, kubernetes: Kubernetes, role: str, selector: str
) -> None:
    bound = {"bound_service_account_names": "app", "bound_service_account_namespace_selector": selector}
    for name in (role, f"{role}-only"):
        root.post(f"auth/kubernetes/role/{name}", {**bound, "audience": "vault"}).expect_nothing()
        root.get(f"auth/kubernetes/role/{name}").expect_data(having(bound_service_account_namespace_selector=selector))
        for account, namespace, status in (
            ("app", "shop-eu", 200),
            ("app", "billing-eu", 403),
            ("other", "shop-eu", 403),
            ("app", "prod", 200 if name == role else 403),
        ):
            login = {"role": name, "jwt": kubernetes.token(account, namespace)}
            nobody.post("auth/kubernetes/login", login).expect_status(status)


def test_role_is_found_in_any_case(nobody: Caller, kubernetes: Kubernetes, role: str) -> None:
    login = {"role": role.upper(), "jwt": kubernetes.token("app", "prod")}
    auth = nobody.post("auth/kubernetes/login", login).expect_auth(having(client_token=TEXT))
    nobody.with_token(auth["client_token"]).post("auth/token/renew-self", {}).expect_status(200)
