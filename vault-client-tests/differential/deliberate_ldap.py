"""The deliberate differences that docs/reference/logins.md lists."""

import re

from .rule import Case, rule_list

RULES, _rule = rule_list()


@_rule("LDAP metadata")
def further_metadata(case: Case) -> bool:
    response = case.exchange.vault
    metadata = response.section("auth").get("metadata") or response.section("data").get("meta") or {}
    is_added = re.fullmatch(r"(auth\.metadata|data\.meta)\.(name|role|account_stamp)", case.name) is not None
    return is_added and case.openbao is None and "account_stamp" in metadata
