"""The one list of deliberate differences from OpenBao. Every other difference fails the test.

An entry is justified if the vault is stricter, if a harmless request of a released version must keep working, or if
OpenBao's behaviour is a defect. Keep each condition as narrow as its reason.
"""

from collections.abc import Callable
from dataclasses import replace
from fnmatch import fnmatchcase

from .rule import Case, Recovery, Rule, discard, end_sequence, repeat_as_root, state_is_equal
from .step import ROOT, Step, is_positive
from .world import World, covers, subject

RENEWAL = "auth/token/renew.*"
RULES: list[Rule] = []


def _rule(recovery: Recovery = state_is_equal) -> Callable[[Callable[[Case], bool]], None]:
    return lambda applies: RULES.append(Rule(applies.__name__, applies, recovery))


def for_openbao(step: Step, world: World) -> Step:
    """Translates a request that the vault reads differently into OpenBao's equivalent."""
    # Every spelling means the canonical path. OpenBao rejects a trailing slash and duplicates users with capitals.
    if step.path.startswith(("auth/userpass/users/", "sys/health", "sys/init", "sys/leader", "sys/seal-status")):
        step = replace(step, spelling="")
    elif step.spelling.endswith("/") and step.method != "LIST":
        step = replace(step, spelling=step.spelling[:-1])
    # A wrapping token is sufficient in the body too.
    if step.path == "sys/wrapping/unwrap" and not step.caller:
        return replace(step, caller=subject(step), body=None)
    # A created token renews by its initial TTL. OpenBao repeats the last increment.
    token = subject(step)
    is_created = token in world.origins and "/login" not in world.origins[token].path
    if step.path.startswith("auth/token/renew") and is_created and not is_positive(step.field("increment")):
        return replace(step, body=(step.body or {}) | {"increment": world.issued[token]["lease_duration"]})
    return step


# The vault is stricter.


@_rule(discard)
def deleted_source(case: Case) -> bool:
    """Deleting a role or user revokes its tokens and their children. OpenBao only stops renewing them."""
    return case.at("auth/token/lookup") and case.statuses(200, 403) and subject(case.step) in case.world.sourceless


@_rule(discard)
def renewal_after_change(case: Case) -> bool:
    """Renewal fails if the source has withdrawn a right. OpenBao checks only users, and fails on additions too."""
    if not (case.at(RENEWAL) and case.world.source_changed(subject(case.step))):
        return False
    held = set(case.world.issued[subject(case.step)]["policies"] or ()) - {"default"}
    still_granted = held <= {name.lower() for name in case.source.get("token_policies", ())}
    if case.openbao_says("policies have changed"):
        return still_granted == case.exchange.vault.ok
    return case.statuses(200, 400) and (
        case.vault_says("cannot renew.* role('s allowed| disallows)")
        or (case.vault_says("role is not renewable") and not case.source["renewable"])
        or (case.vault_says("withdrawn") and not still_granted)
    )


@_rule(discard)
def explicit_maximum(case: Case) -> bool:
    """Renewal obeys both the token's and its role's explicit maximum TTL. OpenBao obeys only one of them."""
    if not (case.at(RENEWAL) and case.name == "auth.lease_duration" and case.source):
        return False
    maximums = (case.source["token_explicit_max_ttl"], case.world.lookups[subject(case.step)]["explicit_max_ttl"])
    return case.vault in maximums and bool(0 < (case.vault or 0) < case.openbao)


@_rule(discard)
def token_role_policies(case: Case) -> bool:
    """Only a role's allowed policies add to the parent's, and its restrictions always apply.

    In OpenBao a role with only disallowed policies grants all others, `token_no_default_policy` needs a list, and
    `root` hides the other names in a request from the lists.
    """
    role = case.token_role
    only_disallows = any(role.get(f"disallowed_policies{kind}") for kind in ("", "_glob")) and not any(
        role.get(f"allowed_policies{kind}") for kind in ("", "_glob")
    )
    if case.name in ("auth.policies", "auth.token_policies"):
        omits_default = (case.vault or []) == [name for name in case.openbao or () if name != "default"]
        return omits_default and (only_disallows or role.get("token_no_default_policy", False))
    is_root = case.exchange.openbao.section("auth").get("policies") == ["root"]
    return case.statuses(200, 400) and (
        (only_disallows and case.vault_says("subset of parent")) or (is_root and case.vault_says("the role"))
    )


@_rule(discard)
def login_address(case: Case) -> bool:
    """A login must satisfy the current CIDRs of both role and secret ID, and a refused one spends no secret ID use.

    OpenBao's AppRole ignores `token_bound_cidrs` at login, and fails if the role no longer covers a `cidr_list`.
    """
    if case.at(".*/secret-id/lookup"):
        return case.is_probe_after("CIDR")
    if case.at("auth/approle/login") and case.openbao_says("subset relationship") and case.vault == 200:
        role = f"auth/approle/role/{case.exchange.vault.section('auth')['metadata']['role_name']}"
        return covers(case.world.settings[role]["secret_id_bound_cidrs"], case.step.source)
    return case.vault_says("for this address|exceed those of the role") and (
        case.openbao == 403 or case.at("auth/approle/login")
    )


@_rule(discard)
def root_token_cidrs(case: Case) -> bool:
    """A token role's CIDRs bind non-expiring root tokens too."""
    data = case.exchange.openbao.section("data")
    return case.name == "data.bound_cidrs" and not case.openbao and data["policies"] == ["root"] and not data["ttl"]


@_rule(end_sequence)
def ancestor_cidrs(case: Case) -> bool:
    """A child is bound to its ancestors' CIDRs even if it was created with a token role."""
    return case.vault_says("^permission denied$") and case.world.ancestor_excludes(case.step.caller, case.step.source)


@_rule(discard)
def failed_unwrap(case: Case) -> bool:
    """Presenting an invalid wrapping token spends a use of the client token."""
    has_fewer_uses = case.statuses(200, 403) or (case.name == "data.num_uses" and case.vault == (case.openbao or 0) - 1)
    return case.at("auth/token/lookup") and has_fewer_uses and case.is_probe_after("wrapping token is not valid")


@_rule(end_sequence)
def root_login_policy(case: Case) -> bool:
    """A role or user with the `root` policy is refused when it is written. OpenBao refuses its logins."""
    return case.vault_says("must not name root") and case.exchange.openbao.ok


@_rule(repeat_as_root)
def tuning_needs_sudo(case: Case) -> bool:
    """Tuning an auth method needs `sudo` under both of its paths. OpenBao requires it only under `sys/auth`."""
    return (
        case.at("sys/mounts/auth/.+/tune") and case.name == "status" and case.vault == 403 and case.step.caller != ROOT
    )


# Harmless requests of released versions keep working.


@_rule()
def own_token(case: Case) -> bool:
    """`read` allows `lookup-self` by POST too, and a token's last use can query its capabilities or revoke it."""
    if case.at("auth/token/revoke-accessor") and subject(case.step) == case.step.caller:
        return case.statuses(400, 204) and case.openbao_says("token not found")
    if case.step.route == "POST auth/token/lookup-self":
        return case.statuses(403, 200) and case.openbao_says("error occurred")
    return case.at("sys/capabilities-self") and case.statuses(400, 200) and case.openbao_says("invalid token")


@_rule(discard)
def contradictory_default(case: Case) -> bool:
    """A request that both names and excludes `default` gets a token without it. OpenBao's token roles refuse it."""
    excluded = case.step.field("no_default_policy") or case.token_role.get("token_no_default_policy")
    granted = case.exchange.vault.section("auth").get("policies", ["default"])
    if not (case.openbao_says(r'^token polic\w+ [^)]*"default"') and case.vault == 200):
        return False
    if not excluded and case.token_role["allowed_policies"] == ["root"]:
        # There OpenBao adds `default` itself, but refuses a request that names it.
        globs = ("default", *case.token_role["allowed_policies_glob"])
        return all(any(fnmatchcase(name, glob) for glob in globs) for name in granted)
    return bool(excluded) and "default" not in granted


@_rule(discard)
def unbound_secret_id(case: Case) -> bool:
    """Secret IDs can be issued before `bind_secret_id` is enabled."""
    return case.openbao_says("bind_secret_id is not set") and case.vault == 200


@_rule(discard)
def misused_wrapping_token(case: Case) -> bool:
    """A wrapping token survives a request that it isn't allowed to make. OpenBao destroys it."""
    return case.at("sys/wrapping/lookup") and case.statuses(400, 200) and subject(case.step) in case.world.refused


@_rule()
def patch_without_value(case: Case) -> bool:
    """PATCH of an absent or deleted secret is a plain 404. OpenBao checks `cas` first and discloses the metadata."""
    if case.step.method != "PATCH" or case.exchange.vault.status != 404:
        return False
    return case.name != "status" or case.openbao_says("check-and-set") or (case.openbao == 204 and not case.step.body)


@_rule()
def permanent_undelete(case: Case) -> bool:
    """An undeleted version stays readable, as in the native API. OpenBao starts `delete_version_after` again."""
    if not (case.at("secret/.+/.+") and case.name.endswith(".deletion_time")):
        return False
    version = case.exchange.openbao.section("data").get("metadata", {}).get("version") or case.name.split(".")[-2]
    return (case.step.path.split("/", 2)[2], str(version)) in case.world.undeleted


@_rule(end_sequence)
def default_history(case: Case) -> bool:
    """Without `max_versions` the vault stores 11 versions and shows 10, which a change of the limit can reveal."""
    data = case.exchange.openbao.section("data")
    concerns_history = case.name.startswith(("data.versions.", "data.oldest_version"))
    return concerns_history and data["current_version"] > 10 and case.world.version_limit_changed


# Only the response differs.


@_rule()
def error_status(case: Case) -> bool:
    """Both refuse or find nothing, with different statuses. OpenBao's 500 makes clients retry an invalid request."""
    if case.at(r".*/secret-id(-accessor)?/(lookup|destroy)") and case.name == "status":
        finds_nothing = case.openbao_says("does not exist|invalid secret id accessor|failed to find")
        return case.vault in (204, 404) and (finds_nothing or (case.openbao == 204 and case.at(".*/lookup")))
    if case.at("sys/wrapping/(un|re)wrap") and case.openbao_says("wrapping token is not valid"):
        return case.statuses(400, 403)
    return case.statuses(500, 400, 404) or (case.step.method == "LIST" and case.statuses(400, 404))


@_rule(discard)
def used_up_token(case: Case) -> bool:
    """A token is gone after its last use. OpenBao shows it with -1 uses until a background job has revoked it."""
    if case.exchange.openbao.section("data").get("num_uses") != -1:
        return False
    return case.statuses(200, 400, 403) or (case.name == "data.num_uses" and not case.vault)


@_rule()
def shown_values(case: Case) -> bool:
    """Responses show the limits in force and the display name as given. OpenBao shows the requested limits."""
    data = case.exchange.openbao.section("data")
    of_role = case.name in ("data.period", "data.explicit_max_ttl") and "role" in data
    if of_role or (case.name == "data.secret_id_ttl" and "creation_time" in data):
        return bool(case.vault and case.vault <= (case.openbao or case.vault))
    if case.name == "auth.num_uses" and case.at(RENEWAL):
        return bool((case.vault or 0) < (case.openbao or 0))
    if case.name == "data.oldest_version":
        # Both values mean that nothing was pruned.
        return (case.openbao, case.vault) == (1, None)
    if case.name == "wrap_info.wrapped_accessor":
        return case.at("sys/wrapping/rewrap") and not case.openbao
    return case.name == "data.display_name" and bool(case.openbao == str(case.vault).replace(" ", "-"))
