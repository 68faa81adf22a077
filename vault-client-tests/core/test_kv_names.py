"""Which names a secret can have, as they stand in a request."""

import pytest

from caller import Caller
from shapes import VERSION
from target import by_target


@pytest.mark.parametrize(
    ("sent", "shown"),
    [
        ("a%20b", "a b"),
        ("a%25b", "a%b"),
        ("a%3Fb", "a?b"),
        ("a%23b", "a#b"),
        ("a+b", "a+b"),
        ("a:b@c,d=e;f", "a:b@c,d=e;f"),
        ("a%22b%5Cc", 'a"b\\c'),
        ("%E2%98%83", "☃"),
        (".hidden", ".hidden"),
        ("...", "..."),
        ("UPPER", "UPPER"),
        ("n" * 400, "n" * 400),
    ],
    ids=lambda text: text[:12],
)
def test_a_name_holds_more_than_letters(root: Caller, path: str, sent: str, shown: str) -> None:
    root.put(f"secret/data/{path}/{sent}", {"data": {"of": shown}}).expect_data(VERSION.but(version=1))
    root.get(f"secret/data/{path}/{sent}").expect_data({"data": {"of": shown}, "metadata": VERSION})
    root.list(f"secret/metadata/{path}").expect_data({"keys": [shown]})


def test_an_escaped_slash_is_a_slash(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}%2Fbelow", {"data": {}}).expect_data(VERSION.but(version=1))
    root.get(f"secret/data/{path}/below").expect_data({"data": {}, "metadata": VERSION})


def test_case_counts_and_a_folder_may_be_named_like_a_secret(root: Caller, path: str) -> None:
    for name in ("db", "DB", "db/main"):
        root.put(f"secret/data/{path}/{name}", {"data": {"of": name}}).expect_data(VERSION.but(version=1))
    root.list(f"secret/metadata/{path}").expect_data({"keys": ["DB", "db", "db/"]})
    root.get(f"secret/data/{path}/db").expect_data({"data": {"of": "db"}, "metadata": VERSION})


@pytest.mark.parametrize("refused", ["%2e%2e/x", "a/%2e%2e/b", "a%0Ab", "a%00b", "a%7Fb"])
def test_paths_that_lead_elsewhere_and_control_characters_are_refused(root: Caller, path: str, refused: str) -> None:
    root.put(f"secret/data/{path}/{refused}", {"data": {}}).expect_status(400)
    root.get(f"secret/data/{path}/{refused}").expect_status(400)
    root.list(f"secret/metadata/{path}").expect_missing()


def test_a_star_is_kept_for_rules(root: Caller, path: str) -> None:
    status = by_target(openbao=200, vault=400, because="a rule couldn't name such a secret alone")
    root.put(f"secret/data/{path}/a*b", {"data": {}}).expect_status(status)


def test_a_name_has_a_limit(root: Caller, path: str) -> None:
    status = by_target(openbao=200, vault=400, because="names have 512 bytes at most")
    root.put(f"secret/data/{path}/{'n' * 600}", {"data": {}}).expect_status(status)
