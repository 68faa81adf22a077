"""The deliberate differences that docs/reference/ssh.md lists."""

from .rule import Case, end_sequence, rule_list

RULES, _rule = rule_list()


@_rule("Empty principals")
def certificate_without_principals(case: Case) -> bool:
    return case.at("ssh/(sign|issue)/.+") and case.statuses(200, 400) and case.vault_says("no principals")


@_rule("Second CA", end_sequence)
def replaced_ca(case: Case) -> bool:
    return case.at("ssh/config/ca") and case.statuses(200, 400) and case.vault_says("already configured")


@_rule("Issuer fields")
def further_issuer_fields(case: Case) -> bool:
    is_listed_id = case.name.startswith("data.key_info.") and case.name.endswith(".issuer_id")
    return case.at("ssh/.+") and case.openbao is None and (case.name == "data.is_default" or is_listed_id)


@_rule("Allowed keys")
def generated_key_is_allowed(case: Case) -> bool:
    # `sign` compares the same check of the key itself.
    return case.at("ssh/issue/.+") and case.statuses(400, 200) and case.openbao_says("not in allowed_user_key_types")


@_rule("Issuer fields")
def unchanged_default(case: Case) -> bool:
    return case.step.route == "POST ssh/config/issuers" and case.name == "data.default" and case.openbao is None
