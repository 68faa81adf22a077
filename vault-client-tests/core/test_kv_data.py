"""`secret/data/…`: writing, reading, merging, and deleting the newest version."""

from typing import Any

import pytest

from caller import Caller
from pattern import TIME, like
from shapes import VERSION
from target import by_target

MISMATCH = "check-and-set parameter did not match the current version"


def test_a_write_answers_its_version_and_a_read_the_newest(root: Caller, path: str) -> None:
    for number in (1, 2):
        written = root.put(f"secret/data/{path}", {"data": {"n": number}})
        version = written.expect_data(VERSION.but(version=number))
        read = root.get(f"secret/data/{path}")
        read.expect_data({"data": {"n": number}, "metadata": version})


def test_a_version_is_read_by_its_number(root: Caller, path: str) -> None:
    for number in (1, 2):
        root.put(f"secret/data/{path}", {"data": {"n": number}}).expect_status(200)
    for asked, number in (("1", 1), ("2", 2), ("0", 2), ("", 2)):
        read = root.get(f"secret/data/{path}?version={asked}")
        read.expect_data({"data": {"n": number}, "metadata": VERSION.but(version=number)})
    root.get(f"secret/data/{path}?version=3").expect_missing()
    root.get(f"secret/data/{path}?version=first").expect_error(400)


def test_what_was_never_there_is_missing(root: Caller, path: str) -> None:
    root.get(f"secret/data/{path}").expect_missing()
    root.put(f"secret/data/{path}/below", {"data": {}}).expect_status(200)
    root.get(f"secret/data/{path}").expect_missing()


@pytest.mark.parametrize(
    "data",
    [
        {},
        {"text": "täxt <&> \u2028 😀", "empty": "", "lines": "a\nb\t\u0000"},
        {"whole": 9007199254740991, "negative": -5, "part": 0.1, "yes": True, "no": False, "none": None},
        {"list": [1, [2, {"three": 3}]], "map": {"a": {"b": {}}}, "": "an empty key", "a key / with %": 1},
    ],
    ids=["empty", "texts", "scalars", "nested"],
)
def test_any_object_comes_back_as_it_was(root: Caller, path: str, data: dict[str, Any]) -> None:
    root.put(f"secret/data/{path}", {"data": data}).expect_status(200)
    root.get(f"secret/data/{path}").expect_data({"data": data, "metadata": VERSION.but(version=1)})


def test_half_a_mebibyte_is_taken(root: Caller, path: str) -> None:
    data = {"a": "x" * (512 << 10)}
    root.put(f"secret/data/{path}", {"data": data}).expect_status(200)
    root.get(f"secret/data/{path}").expect_data({"data": data, "metadata": VERSION.but(version=1)})


def test_data_that_is_no_object_is_refused(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"options": {"cas": 0}}).expect_error(400, "no data provided")
    root.put(f"secret/data/{path}", {"value": "x"}).expect_error(400, "no data provided")
    root.put(f"secret/data/{path}", {"data": "x"}).expect_error(400)
    root.put(f"secret/data/{path}", {"data": [1]}).expect_error(400)
    root.get(f"secret/data/{path}").expect_missing()


def test_check_and_set_writes_only_after_the_version_that_is_named(root: Caller, path: str) -> None:
    def write(cas: object) -> Any:
        return root.put(f"secret/data/{path}", {"data": {}, "options": {"cas": cas}})

    write(1).expect_error(400, MISMATCH)
    write(0).expect_data(VERSION.but(version=1))
    write(0).expect_error(400, MISMATCH)
    write(1).expect_data(VERSION.but(version=2))
    write("2").expect_data(VERSION.but(version=3))
    write(2).expect_error(400, MISMATCH)
    write("x").expect_error(400)


def test_a_deleted_version_counts_for_check_and_set(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    root.delete(f"secret/data/{path}").expect_nothing()
    root.put(f"secret/data/{path}", {"data": {}, "options": {"cas": 0}}).expect_error(400, MISMATCH)
    root.put(f"secret/data/{path}", {"data": {}, "options": {"cas": 1}}).expect_data(VERSION.but(version=2))


def test_a_cas_beside_the_options_means_nothing(root: Caller, path: str) -> None:
    """Terraform always sends 0 there."""
    for number in (1, 2):
        answer = root.put(f"secret/data/{path}", {"data": {}, "cas": 0, "options": {}})
        answer.expect_data(VERSION.but(version=number), warnings=[like("cas")])


def test_a_patch_merges_into_the_newest_version(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": 1, "b": {"c": 1, "d": 2}, "l": [1, 2]}}).expect_status(200)
    changes = {"a": None, "b": {"c": None, "e": 3}, "l": [3], "new": "x"}
    root.patch(f"secret/data/{path}", {"data": changes}).expect_data(VERSION.but(version=2))
    merged = {"b": {"d": 2, "e": 3}, "l": [3], "new": "x"}
    root.get(f"secret/data/{path}").expect_data({"data": merged, "metadata": VERSION.but(version=2)})


def test_a_patch_heeds_check_and_set(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(200)
    root.patch(f"secret/data/{path}", {"data": {}, "options": {"cas": 0}}).expect_error(400, MISMATCH)
    root.patch(f"secret/data/{path}", {"data": {}, "options": {"cas": 1}}).expect_data(VERSION.but(version=2))


def test_a_patch_needs_something_to_merge_into(root: Caller, path: str) -> None:
    root.patch(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(404)
    root.put(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(200)
    root.patch(f"secret/data/{path}", {}).expect_error(400, "no data provided")
    root.delete(f"secret/data/{path}").expect_nothing()
    root.patch(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(404)


def test_a_patch_alone_insists_on_its_content_type(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"a": 1}}).expect_status(200)
    plain = root.sending({"Content-Type": "application/json"})
    plain.call("PATCH", f"secret/data/{path}", {"data": {}}).expect_error(415)
    none = by_target(openbao=400, vault=415, because="no type is a wrong one as well")
    root.call("PATCH", f"secret/data/{path}", {"data": {}}).expect_error(none)


def test_a_deletion_hides_the_newest_version_and_says_when(root: Caller, path: str) -> None:
    for number in (1, 2):
        root.put(f"secret/data/{path}", {"data": {"n": number}}).expect_status(200)
    for _ in range(2):
        root.delete(f"secret/data/{path}").expect_nothing()
    # The whole envelope: clients read from it that there was something.
    deleted = {"data": None, "metadata": VERSION.but(version=2, deletion_time=TIME)}
    root.get(f"secret/data/{path}").expect_data(deleted, status=404)
    earlier = {"data": {"n": 1}, "metadata": VERSION.but(version=1)}
    root.get(f"secret/data/{path}?version=1").expect_data(earlier)


def test_what_is_not_there_can_be_deleted(root: Caller, path: str) -> None:
    root.delete(f"secret/data/{path}").expect_nothing()
    root.get(f"secret/metadata/{path}").expect_missing()


def test_versions_carry_the_custom_metadata_of_their_secret(root: Caller, path: str) -> None:
    custom = {"owner": "team a"}
    root.put(f"secret/metadata/{path}", {"custom_metadata": custom}).expect_nothing()
    written = root.put(f"secret/data/{path}", {"data": {}})
    version = written.expect_data(VERSION.but(version=1, custom_metadata=custom))
    root.get(f"secret/data/{path}").expect_data({"data": {}, "metadata": version})
