"""Recognizes the deliberate differences that docs/reference/vault-api.md lists. Every other difference fails the test.

Each rule names its entry in that list. Keep each condition as narrow as the entry.
"""

import re
from dataclasses import replace
from fnmatch import fnmatchcase

from . import (
    deliberate_aws,
    deliberate_engines,
    deliberate_identity_tokens,
    deliberate_ldap,
    deliberate_mfa,
    deliberate_ssh,
)
from .rule import Case, discard, end_sequence, rule_list
from .step import ROOT, Step, is_positive
from .world import World, alias_of, covers, subject

RENEWAL = "auth/token/renew.*"
# OpenBao serves these only at their exact path.
STATUS_ROUTES = ("sys/health", "sys/init", "sys/leader", "sys/seal-status", "sys/unseal")
RULES, _rule = rule_list(
    *deliberate_aws.RULES,
    *deliberate_engines.RULES,
    *deliberate_identity_tokens.RULES,
    *deliberate_ldap.RULES,
    *deliberate_mfa.RULES,
    *deliberate_ssh.RULES,
)


def for_openbao(step: Step, world: World) -> Step:
    """Translates a request that the vault reads differently into OpenBao's equivalent."""
    # Every spelling means the canonical path. OpenBao rejects a trailing slash and duplicates users with capitals.
    if step.path.startswith(("auth/userpass/users/", "auth/ldap/users/", "auth/ldap/groups/", *STATUS_ROUTES)):
        step = replace(step, spelling="")
    elif step.spelling.endswith("/") and step.method != "LIST":
        step = replace(step, spelling=step.spelling[:-1])
    # Quota administration is always exempt. A shrunk sequence could otherwise block OpenBao's reset.
    if (step.method, step.path) == ("POST", "sys/quotas/config"):
        exempt = dict.fromkeys([*(step.field("rate_limit_exempt_paths") or ()), "sys/quotas/"])
        return replace(step, body=(step.body or {}) | {"rate_limit_exempt_paths": list(exempt)})
    # A wrapping token is sufficient in the body too.
    if step.path == "sys/wrapping/unwrap" and not step.caller:
        return replace(step, caller=subject(step), body=None)
    # A created token renews by its initial TTL. OpenBao repeats the last increment.
    token = subject(step)
    is_created = token in world.origins and "/login" not in world.origins[token].path
    if step.path.startswith("auth/token/renew") and is_created and not is_positive(step.field("increment")):
        return replace(step, body=(step.body or {}) | {"increment": world.issued[token]["lease_duration"]})
    return step


@_rule("Deleted source", discard)
def deleted_source(case: Case) -> bool:
    return case.at("auth/token/lookup") and case.statuses(200, 403) and subject(case.step) in case.world.sourceless


@_rule("Deleted source", discard)
def deleted_entity(case: Case) -> bool:
    # Both servers refuse the token at once. The vault also removes it, in the background.
    is_gone = case.vault_says("bad token|token (to revoke )?not found|invalid (accessor|token)")
    return is_gone and subject(case.step) in case.world.entityless


@_rule("Deleted source", discard)
def removed_batch_token(case: Case) -> bool:
    # Revoking an unknown token succeeds on both servers.
    is_refused = case.openbao_says("batch tokens cannot be revoked") and case.statuses(400, 204)
    return case.at("auth/token/revoke") and is_refused and subject(case.step) in case.world.entityless


@_rule("AppRole fields")
def field_read_through_wildcard(case: Case) -> bool:
    is_read = case.step.method == "GET" and case.at("auth/approle/role/[^/]+/[^/]+")
    return is_read and case.vault_says("must name the field")


@_rule("Revocation by prefix", discard)
def revoked_batch_token(case: Case) -> bool:
    is_revoked = subject(case.step) in case.world.batch_logins_revoked_by(case.world.last_step)
    return is_revoked and not case.world.last_error and case.at("auth/token/lookup") and case.statuses(200, 403)


@_rule("Renewal", discard)
def renewal_after_change(case: Case) -> bool:
    if not (case.at(RENEWAL) and case.statuses(200, 400) and case.world.source_changed(subject(case.step))):
        return False
    held = set(case.world.issued[subject(case.step)]["policies"] or ()) - {"default"}
    granted = {name.lower() for name in case.source.get("token_policies", ())} - {"default"}
    return (
        case.vault_says("cannot renew.* role('s allowed| disallows)")
        or (case.vault_says("role is not renewable") and not case.source["renewable"])
        or (case.vault_says("no longer gives") and not held <= granted)
        or (case.vault_says("which restricts") and held < granted)
    )


@_rule("Removed policies", end_sequence)
def login_after_change(case: Case) -> bool:
    # The vault may only refuse more, or show fewer rights.
    is_refused = case.name == "status" and case.vault in (400, 403)
    is_about_rights = case.name.endswith("policies") or case.at("sys/capabilities.*")
    tokens = (case.step.caller, subject(case.step))
    return (is_refused or is_about_rights) and any(case.world.login_changed(token) for token in tokens)


@_rule("Changed password", end_sequence)
def accessors_after_new_password(case: Case) -> bool:
    world = case.world
    of_users = (token for token in world.origins if world.source(token).startswith("auth/userpass/"))
    return case.at("auth/token/accessors") and any(world.source_changed(token) for token in of_users)


@_rule("Renewal", discard)
def renewal_without_second_factor(case: Case) -> bool:
    return case.at(RENEWAL) and case.statuses(200, 400) and case.vault_says("now requires a second factor")


@_rule("Default TTLs", end_sequence)
def working_day(case: Case) -> bool:
    is_person = case.world.source(subject(case.step)) == "auth/ldap/config"
    is_duration = case.at(RENEWAL) and case.name == "auth.lease_duration"
    return is_person and is_duration and bool(35_000 < case.vault <= 36_000 < case.openbao)


@_rule("Renewal", discard)
def renewal_without_loss(case: Case) -> bool:
    # OpenBao refuses if a user has gained a policy, has none, or has one that was written with capitals.
    if not (case.at(RENEWAL) and case.statuses(500, 200) and case.openbao_says("policies have changed")):
        return False
    held = set(case.world.issued[subject(case.step)]["policies"] or ()) - {"default"}
    granted = {name.lower() for name in case.source.get("token_policies") or ()}
    # The policies of an LDAP login also come from mappings.
    return held <= granted or case.world.source(subject(case.step)) == "auth/ldap/config"


@_rule("Renewal", discard)
def explicit_maximum(case: Case) -> bool:
    if not (case.at(RENEWAL) and case.name == "auth.lease_duration" and case.source):
        return False
    maximums = (case.source["token_explicit_max_ttl"], case.world.lookups[subject(case.step)]["explicit_max_ttl"])
    return case.vault in maximums and bool(0 < (case.vault or 0) < case.openbao)


@_rule("Default TTLs")
def inherited_default_ttl(case: Case) -> bool:
    if not (case.at("sys/.+/tune") and case.name.endswith("default_lease_ttl") and case.openbao == 2_764_800):
        return False
    inherited = 3600 if case.at("sys/(mounts/)?auth/(?!token/).+") else case.openbao
    return bool(case.vault == min(inherited, case.exchange.vault.section("data")["max_lease_ttl"]))


@_rule("Token roles", discard)
def token_role_policies(case: Case) -> bool:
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


@_rule("Token roles", discard)
def contradictory_default(case: Case) -> bool:
    excluded = case.step.field("no_default_policy") or case.token_role.get("token_no_default_policy")
    granted = case.exchange.vault.section("auth").get("policies", ["default"])
    if not (case.openbao_says(r'^token polic\w+ [^)]*"default"') and case.vault == 200):
        return False
    if not excluded and case.token_role["allowed_policies"] == ["root"]:
        # There OpenBao adds `default` itself, but refuses a request that names it.
        globs = ("default", *case.token_role["allowed_policies_glob"])
        return all(any(fnmatchcase(name, glob) for glob in globs) for name in granted)
    return bool(excluded) and "default" not in granted


@_rule("CIDRs", discard)
def login_address(case: Case) -> bool:
    if case.at(".*/secret-id/lookup"):
        return case.is_probe_after("CIDR")
    if case.at("auth/approle/login") and case.openbao_says("subset relationship") and case.vault == 200:
        role = f"auth/approle/role/{case.exchange.vault.section('auth')['metadata']['role_name']}"
        return covers(case.world.settings[role]["secret_id_bound_cidrs"], case.step.source)
    return case.vault_says("for this address|exceed those of the role") and (
        case.openbao == 403 or case.at("auth/approle/login")
    )


@_rule("CIDRs", discard)
def root_token_cidrs(case: Case) -> bool:
    data = case.exchange.openbao.section("data")
    return case.name == "data.bound_cidrs" and not case.openbao and data["policies"] == ["root"] and not data["ttl"]


@_rule("CIDRs", end_sequence)
def ancestor_cidrs(case: Case) -> bool:
    is_refused = case.vault_says("^permission denied invalid token$")
    return is_refused and case.world.ancestor_excludes(case.step.caller, case.step.source)


@_rule("CIDRs", end_sequence)
def use_outside_ancestor_cidrs(case: Case) -> bool:
    """Both servers refused the operation, but OpenBao first accepted the token and spent a use."""
    last, token = case.world.last_step, subject(case.step)
    if not (last and last.caller == token and case.at("auth/token/lookup") and case.is_probe_after(".")):
        return False
    has_last_use = case.statuses(403, 200) and case.exchange.vault.section("data")["num_uses"] == 1
    has_extra_use = case.name == "data.num_uses" and case.vault == (case.openbao or 0) + 1
    return (has_last_use or has_extra_use) and case.world.ancestor_excludes(token, last.source)


@_rule("Wrapping", discard)
def failed_unwrap(case: Case) -> bool:
    has_fewer_uses = case.statuses(200, 403) or (case.name == "data.num_uses" and case.vault == (case.openbao or 0) - 1)
    return case.at("auth/token/lookup") and has_fewer_uses and case.is_probe_after("wrapping token is not valid")


@_rule("Wrapping", discard)
def misused_wrapping_token(case: Case) -> bool:
    return case.at("sys/wrapping/lookup") and case.statuses(400, 200) and subject(case.step) in case.world.refused


@_rule("Validation", end_sequence)
def root_login_policy(case: Case) -> bool:
    return case.vault_says("must not include root") and case.exchange.openbao.ok


@_rule("Validation")
def malformed_accessor(case: Case) -> bool:
    # OpenBao returns 200 with a warning only if it found no token, and 204 otherwise.
    return case.at("auth/token/revoke-accessor") and case.statuses(200, 400) and case.vault_says("^invalid accessor$")


@_rule("Names", end_sequence)
def path_below_mount(case: Case) -> bool:
    is_refused = case.vault_says("nothing is mounted|no mount at|No (secret|auth) engine")
    return case.at("sys/(mounts|auth)/(auth/)?team/.+") and case.exchange.openbao.ok and is_refused


@_rule("Mount list")
def anonymous_mount_list(case: Case) -> bool:
    return case.at("sys/internal/ui/mounts") and not case.step.caller and case.statuses(200, 403)


@_rule("Lenient requests")
def own_token(case: Case) -> bool:
    if case.at("auth/token/revoke-accessor") and subject(case.step) == case.step.caller:
        return case.statuses(400, 200, 204) and case.openbao_says("token not found")
    if case.step.route == "POST auth/token/lookup-self":
        return case.statuses(403, 200) and case.openbao_says("error occurred")
    return case.at("sys/capabilities-self") and case.statuses(400, 200) and case.openbao_says("invalid token")


@_rule("Lenient requests", discard)
def unbound_secret_id(case: Case) -> bool:
    return case.openbao_says("bind_secret_id is not set") and case.vault == 200


@_rule("KV")
def patch_without_value(case: Case) -> bool:
    if case.step.method != "PATCH" or case.exchange.vault.status != 404:
        return False
    return case.name != "status" or case.openbao_says("check-and-set") or (case.openbao == 204 and not case.step.body)


@_rule("KV", end_sequence)
def default_history(case: Case) -> bool:
    data = case.exchange.openbao.section("data")
    concerns_history = case.name.startswith(("data.versions.", "data.oldest_version"))
    return concerns_history and data["current_version"] > 10 and bool(case.world.version_limits)


@_rule("KV", end_sequence)
def eleventh_version(case: Case) -> bool:
    # A stored limit reveals the version that the default history keeps but does not show.
    if not (case.at("secret/(data|subkeys)/.+") and case.step.method == "GET" and case.statuses(404, 200)):
        return False
    current = case.world.current_versions.get(case.step.path.split("/", 2)[2], 0)
    is_pruned = not case.exchange.openbao.section("data")
    is_eleventh = current > 10 and case.step.query == f"version={current - 10}"
    return bool(case.world.version_limits) and is_pruned and is_eleventh


@_rule("Identity", end_sequence)
def moved_group_alias(case: Case) -> bool:
    is_taken = case.openbao_says("group alias name is already in use") and case.statuses(400, 200)
    is_own_name = case.world.alias_groups.get(alias_of(case.step), "") == case.step.field("canonical_id")
    return case.at("identity/group-alias/id/.+") and is_taken and is_own_name


@_rule("Identity")
def deleted_parent_group(case: Case) -> bool:
    if case.name.endswith(".num_parent_groups"):
        return case.world.group_deleted and bool((case.vault or 0) < (case.openbao or 0))
    has_fewer = case.name == "data.parent_group_ids" and set(case.vault or ()) < set(case.openbao or ())
    return case.world.group_deleted and has_fewer


@_rule("Identity", end_sequence)
def merged_members(case: Case) -> bool:
    last = case.world.last_step
    is_after_merge = last is not None and last.path == "identity/entity/merge"
    is_count = case.name.endswith(".num_member_entities")
    return is_after_merge and is_count and bool(case.vault) and case.openbao == case.vault + 1


@_rule("Identity", end_sequence)
def refused_alias_write(case: Case) -> bool:
    of_alias = case.at("identity/entity-alias.*") or ".aliases." in case.name
    is_written_field = re.fullmatch(r".*\.(name|mount_\w+|custom_metadata\.\w+)", case.name) is not None
    # A write returns the IDs only if it changes something, which depends on the part that OpenBao applied.
    is_write_result = case.step.method == "POST" and case.name in ("data.id", "data.canonical_id")
    is_unchanged_on_one = is_write_result and None in (case.openbao, case.vault)
    return case.world.alias_write_refused and of_alias and (is_written_field or is_unchanged_on_one)


@_rule("Error statuses")
def error_status(case: Case) -> bool:
    if case.at(r".*/secret-id(-accessor)?/(lookup|destroy)") and case.name == "status":
        finds_nothing = case.openbao_says("does not exist|invalid secret id accessor|failed to find")
        # OpenBao's lookup returns 204 for the accessor of another role.
        finds_nothing |= case.openbao == 204 and case.at(".*/lookup")
        return finds_nothing and bool(case.vault == (404 if case.at(".*-accessor/.*") else 204))
    if case.at("sys/wrapping/(un|re)wrap") and case.openbao_says("wrapping token is not valid"):
        return case.statuses(400, 403)
    if case.openbao_says("no such CRL"):
        return case.statuses(400, 204 if case.step.method == "DELETE" else 404)
    if case.at("auth/token/revoke-orphan") and case.openbao_says("sudo privileges required"):
        return case.statuses(400, 403)
    return case.statuses(500, 400)


@_rule("Responses", discard)
def used_up_token(case: Case) -> bool:
    if case.exchange.openbao.section("data").get("num_uses") != -1:
        return False
    return case.statuses(200, 400, 403) or (case.name == "data.num_uses" and not case.vault)


@_rule("Responses")
def used_up_wrapping_token(case: Case) -> bool:
    # OpenBao removes the token in the background. Until then it finds the accessor, but not its token.
    token = subject(case.step)
    is_used_up = token.startswith("$wrapping:") and token in case.world.stale
    is_pending = case.statuses(400, 200, 204) and case.openbao_says("^token not found$")
    return case.at("auth/token/revoke-accessor") and is_used_up and is_pending


@_rule("Responses")
def shown_values(case: Case) -> bool:
    data = case.exchange.openbao.section("data")
    of_role = case.name in ("data.period", "data.explicit_max_ttl") and "role" in data
    if of_role:
        return bool(case.vault and case.vault <= (case.openbao or case.vault))
    if case.name == "auth.num_uses" and case.at(RENEWAL):
        return bool((case.vault or 0) < (case.openbao or 0))
    if case.name == "auth.orphan" and case.at(RENEWAL):
        # OpenBao repeats the value from the token's creation, also after `revoke-orphan`.
        return bool(case.vault) and case.world.issued.get(subject(case.step), {}).get("orphan") is False
    if case.name == "data.oldest_version":
        # Both values mean that nothing was pruned.
        return (case.openbao, case.vault) == (1, None)
    if case.name == "wrap_info.wrapped_accessor":
        return case.at("sys/wrapping/(un|re)wrap") and not case.openbao
    return case.name == "data.display_name" and bool(case.openbao == str(case.vault).replace(" ", "-"))


@_rule("Responses")
def hexadecimal_serial_number(case: Case) -> bool:
    if case.name not in ("auth.metadata.serial_number", "data.meta.serial_number"):
        return False
    return bool(case.vault and case.openbao) and int(case.vault.replace(":", ""), 16) == int(case.openbao)


@_rule("Responses")
def status_of_refused_identity(case: Case) -> bool:
    # OpenBao checks the client's address before the JWT.
    is_login = case.at("auth/jwt/login") and case.openbao_says("permission denied")
    is_renewal = case.at(RENEWAL) and case.openbao_says("(account name|namespace) not authorized|invalid audience")
    return case.statuses(403, 400) and (is_login or is_renewal)


@_rule("Lenient requests", end_sequence)
def period_above_maximum(case: Case) -> bool:
    return case.at("auth/(jwt|kubernetes)/role/.+") and case.openbao_says("period.* is greater than the backend's")


@_rule("Token roles", discard)
def role_limits_of_batch_token(case: Case) -> bool:
    if case.name != "auth.lease_duration" or case.exchange.vault.section("auth").get("token_type") != "batch":
        return False
    limits = (case.token_role.get("token_period"), case.token_role.get("token_explicit_max_ttl"))
    return case.vault in limits and bool(0 < (case.vault or 0) < case.openbao)


@_rule("Token roles", end_sequence)
def stored_limits_of_batch_token(case: Case) -> bool:
    # OpenBao's batch tokens have no place for a role's limits.
    is_dropped = case.name in ("data.num_uses", "data.explicit_max_ttl", "data.period") and not case.openbao
    return is_dropped and case.exchange.vault.section("data").get("type") == "batch"


@_rule("Lenient requests", end_sequence)
def batch_role_with_other_settings(case: Case) -> bool:
    is_refused = case.openbao_says("'token_type' cannot be 'batch'")
    return case.at("auth/token/roles/.+") and is_refused and case.exchange.vault.ok


@_rule("Validation", end_sequence)
def batch_limit_after_zero_maximum(case: Case) -> bool:
    # OpenBao checks no other limit of a batch token if `explicit_max_ttl` is present and zero.
    is_refused = case.vault_says('batch tokens cannot have "(period|num_uses)"')
    return is_refused and case.openbao == 200 and case.step.field("explicit_max_ttl") is not None


@_rule("Admin access", end_sequence)
def delegated_change_that_leads_to_admin_access(case: Case) -> bool:
    # The refusal precedes validation, so OpenBao may have found the change invalid instead.
    is_refused = case.vault_says("only an admin can") and (case.exchange.openbao.ok or case.openbao in (400, 500))
    return is_refused and case.step.caller != ROOT and case.world.sudo_granted
