"""What a token may do with a path, as user interfaces and `token capabilities` ask it."""

from collections.abc import Callable

import pytest

from caller import Caller
from shapes import TOKEN

POLICY = """
path "secret/data/compat/*" { capabilities = ["update", "read", "create"] }
path "secret/data/compat/none" { capabilities = ["deny"] }
path "secret/metadata/*" { capabilities = ["list"] }
"""
WRITABLE = "secret/data/compat/a"
ANSWERS: dict[str, object] = {
    WRITABLE: ["create", "read", "update"],
    "secret/data/compat/none": ["deny"],
    "secret/metadata/compat": ["list"],
    "elsewhere": ["deny"],
}


@pytest.fixture
def holder(granted: Callable[..., Caller]) -> Caller:
    return granted(POLICY)


def test_capabilities_are_told_for_each_path_and_sorted(holder: Caller) -> None:
    holder.post("sys/capabilities-self", {"paths": list(ANSWERS)}).expect_data_at_both_levels(ANSWERS)


def test_one_path_has_its_answer_under_capabilities_too(holder: Caller) -> None:
    one = {WRITABLE: ANSWERS[WRITABLE], "capabilities": ANSWERS[WRITABLE]}
    for body in ({"paths": [WRITABLE]}, {"path": WRITABLE}, {"path": WRITABLE, "token": holder.token}):
        holder.post("sys/capabilities-self", body).expect_data_at_both_levels(one)


def test_root_may_do_everything(root: Caller) -> None:
    everything = {"any/path": ["root"], "capabilities": ["root"]}
    root.post("sys/capabilities-self", {"paths": ["any/path"]}).expect_data_at_both_levels(everything)


def test_others_can_be_asked_about_by_token_or_accessor(root: Caller, holder: Caller) -> None:
    accessor = holder.get("auth/token/lookup-self").expect_data(TOKEN)["accessor"]
    one = {WRITABLE: ANSWERS[WRITABLE], "capabilities": ANSWERS[WRITABLE]}
    by_token = {"token": holder.token, "paths": [WRITABLE]}
    root.post("sys/capabilities", by_token).expect_data_at_both_levels(one)
    by_accessor = {"accessor": accessor, "paths": [WRITABLE]}
    root.post("sys/capabilities-accessor", by_accessor).expect_data_at_both_levels(one)


def test_wrong_questions_are_refused(root: Caller, nobody: Caller, holder: Caller) -> None:
    holder.post("sys/capabilities-self", {}).expect_error(400)
    nobody.post("sys/capabilities-self", {"paths": ["x"]}).expect_denied()
    holder.post("sys/capabilities", {"token": holder.token, "paths": ["x"]}).expect_denied()
    root.post("sys/capabilities", {"token": "wrong", "paths": ["x"]}).expect_error(400)
    root.post("sys/capabilities-accessor", {"accessor": "wrong", "paths": ["x"]}).expect_error(400)
