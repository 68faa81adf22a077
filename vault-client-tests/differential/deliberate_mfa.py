"""The deliberate differences that docs/reference/logins.md lists."""

from .rule import Case, end_sequence, rule_list

RULES, _rule = rule_list()


@_rule("Recovery codes")
def recovery_codes(case: Case) -> bool:
    return case.at("identity/mfa/.+generate") and case.name == "data.recovery_codes"


@_rule("Method in use")
def method_in_use(case: Case) -> bool:
    return case.statuses(500, 400) and case.vault_says("still uses this MFA method")


@_rule("Removed enforcement", end_sequence)
def removed_enforcement(case: Case) -> bool:
    return case.statuses(500, 400) and case.openbao_says("empty MFAEnforcement")
