"""`secret/delete`, `undelete` and `destroy`: versions by their numbers; how many are kept, and for how long."""

from collections.abc import Callable

import pytest

from caller import Caller
from pattern import TIME
from shapes import LISTED_VERSION, METADATA, VERSION


@pytest.fixture
def three_versions(root: Caller, path: str) -> str:
    """The path of a secret that has them."""
    for number in (1, 2, 3):
        root.put(f"secret/data/{path}", {"data": {"n": number}}).expect_status(200)
    return path


def _states(root: Caller, path: str) -> str:
    """One letter for each of three versions: readable, deleted or destroyed."""
    versions = root.get(f"secret/metadata/{path}").expect_data(METADATA)["versions"]
    by_number = [versions[str(number)] for number in (1, 2, 3)]
    return "".join("x" if one["destroyed"] else "d" if one["deletion_time"] else "r" for one in by_number)


@pytest.mark.parametrize(
    ("versions", "after"), [([1, "2"], "ddr"), (3, "rrd"), ("1,2", "ddr"), ("3", "rrd"), ([9], "rrr")]
)
def test_versions_are_named_in_any_form(root: Caller, three_versions: str, versions: object, after: str) -> None:
    root.post(f"secret/delete/{three_versions}", {"versions": versions}).expect_nothing()
    assert _states(root, three_versions) == after
    root.post(f"secret/undelete/{three_versions}", {"versions": versions}).expect_nothing()
    assert _states(root, three_versions) == "rrr"
    root.post(f"secret/destroy/{three_versions}", {"versions": versions}).expect_nothing()
    assert _states(root, three_versions) == after.replace("d", "x")


@pytest.mark.parametrize("action", ["delete", "undelete", "destroy"])
def test_a_call_names_versions_but_need_not_find_them(root: Caller, path: str, action: str) -> None:
    root.post(f"secret/{action}/{path}", {"versions": [1]}).expect_nothing()
    root.get(f"secret/metadata/{path}").expect_missing()
    bodies: list[dict[str, object]] = [{}, {"versions": []}, {"versions": "first"}]
    for body in bodies:
        root.post(f"secret/{action}/{path}", body).expect_error(400)


def test_a_deleted_version_can_be_read_again_after_undeletion(root: Caller, three_versions: str) -> None:
    path = three_versions
    root.post(f"secret/delete/{path}", {"versions": [2]}).expect_nothing()
    hidden = {"data": None, "metadata": VERSION.but(version=2, deletion_time=TIME)}
    root.get(f"secret/data/{path}?version=2").expect_data(hidden, status=404)
    root.post(f"secret/undelete/{path}", {"versions": [2]}).expect_nothing()
    shown = {"data": {"n": 2}, "metadata": VERSION.but(version=2)}
    root.get(f"secret/data/{path}?version=2").expect_data(shown)


def test_a_destroyed_version_is_gone_for_ever(root: Caller, three_versions: str) -> None:
    path = three_versions
    root.post(f"secret/destroy/{path}", {"versions": [3]}).expect_nothing()
    root.post(f"secret/undelete/{path}", {"versions": [3]}).expect_nothing()
    gone = {"data": None, "metadata": VERSION.but(version=3, destroyed=True)}
    root.get(f"secret/data/{path}").expect_data(gone, status=404)
    root.put(f"secret/data/{path}", {"data": {}}).expect_data(VERSION.but(version=4))


def test_ten_versions_are_kept_if_nothing_else_is_said(root: Caller, path: str) -> None:
    for _ in range(12):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    kept = {str(number): LISTED_VERSION for number in range(3, 13)}
    expected = METADATA.but(current_version=12, oldest_version=3, versions=kept)
    root.get(f"secret/metadata/{path}").expect_data(expected)
    root.get(f"secret/data/{path}?version=2").expect_missing()


def test_a_secret_can_keep_another_number_of_versions(root: Caller, path: str) -> None:
    root.put(f"secret/metadata/{path}", {"max_versions": 2}).expect_nothing()
    for _ in range(4):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    kept = {"3": LISTED_VERSION, "4": LISTED_VERSION}
    expected = METADATA.but(max_versions=2, current_version=4, oldest_version=3, versions=kept)
    root.get(f"secret/metadata/{path}").expect_data(expected)


def test_a_version_with_a_life_is_read_until_its_end(root: Caller, path: str, until: Callable[..., None]) -> None:
    root.put(f"secret/metadata/{path}", {"delete_version_after": "1s"}).expect_nothing()
    written = root.put(f"secret/data/{path}", {"data": {"a": 1}})
    version = written.expect_data(VERSION.but(version=1, deletion_time=TIME))
    assert version["deletion_time"] > version["created_time"]
    until(lambda: root.get(f"secret/data/{path}").status == 404)
    root.get(f"secret/data/{path}").expect_data({"data": None, "metadata": version}, status=404)


def test_a_version_whose_life_has_not_ended_is_read(root: Caller, path: str) -> None:
    root.put(f"secret/metadata/{path}", {"delete_version_after": "1h"}).expect_nothing()
    version = root.put(f"secret/data/{path}", {"data": {"a": 1}}).expect_data(VERSION.but(deletion_time=TIME))
    root.get(f"secret/data/{path}").expect_data({"data": {"a": 1}, "metadata": version})


def test_a_lower_version_limit_applies_at_the_next_write(root: Caller, path: str) -> None:
    """Versions beyond the new limit looked erased, although they were still stored."""
    for _ in range(3):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    root.put(f"secret/metadata/{path}", {"max_versions": 1}).expect_nothing()
    root.get(f"secret/data/{path}?version=1").expect_status(200)
    root.get(f"secret/metadata/{path}").expect_data(METADATA.but(max_versions=1, oldest_version=0))
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    root.get(f"secret/data/{path}?version=3").expect_missing()
    root.get(f"secret/metadata/{path}").expect_data(METADATA.but(max_versions=1, oldest_version=4))
