"""`secret/metadata/…` and `secret/config`: lists, settings of a secret and of the mount, and removal for good."""

from collections.abc import Iterator

import pytest

from caller import Caller
from shapes import CONFIG, LISTED_VERSION, METADATA, VERSION, holding
from target import by_target


def test_a_list_has_secrets_and_folders_in_the_order_of_their_bytes(root: Caller, path: str) -> None:
    for name in ("b", "a%20b", "a/x", "a", "B", "%C3%A9", "a-", "a.b", "0"):
        root.put(f"secret/data/{path}/{name}", {"data": {}}).expect_status(200)
    keys = ["0", "B", "a", "a b", "a-", "a.b", "a/", "b", "é"]
    root.list(f"secret/metadata/{path}").expect_data({"keys": keys})
    root.list(f"secret/metadata/{path}/a").expect_data({"keys": ["x"]})


def test_a_list_has_deleted_secrets_and_is_missing_where_there_are_none(root: Caller, path: str) -> None:
    root.list(f"secret/metadata/{path}").expect_missing()
    root.put(f"secret/data/{path}/a", {"data": {}}).expect_status(200)
    root.delete(f"secret/data/{path}/a").expect_nothing()
    root.list(f"secret/metadata/{path}").expect_data({"keys": ["a"]})
    # A secret isn't a folder.
    root.list(f"secret/metadata/{path}/a").expect_missing()
    root.delete(f"secret/metadata/{path}/a").expect_nothing()
    root.list(f"secret/metadata/{path}").expect_missing()


def test_the_mount_itself_can_be_listed(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    for listed in (root.list("secret/metadata"), root.list("secret/metadata/"), root.get("secret/metadata?list=true")):
        listed.expect_data({"keys": holding("compat/")})


def test_metadata_tells_of_every_version(root: Caller, path: str) -> None:
    first = root.put(f"secret/data/{path}", {"data": {}}).expect_data(VERSION)
    second = root.put(f"secret/data/{path}", {"data": {}}).expect_data(VERSION)
    expected = METADATA.but(
        created_time=first["created_time"],
        updated_time=second["created_time"],
        current_version=2,
        versions={
            "1": LISTED_VERSION.but(created_time=first["created_time"]),
            "2": LISTED_VERSION.but(created_time=second["created_time"]),
        },
    )
    root.get(f"secret/metadata/{path}").expect_data(expected)
    root.get(f"secret/metadata/{path}-not").expect_missing()


def test_settings_make_a_secret_that_has_no_version_yet(root: Caller, path: str) -> None:
    root.put(f"secret/metadata/{path}", {"max_versions": 3}).expect_nothing()
    expected = METADATA.but(max_versions=3, current_version=0, versions={})
    root.get(f"secret/metadata/{path}").expect_data(expected)
    root.get(f"secret/data/{path}").expect_missing()
    answer = root.put(f"secret/data/{path}", {"data": {}, "options": {"cas": 0}})
    answer.expect_data(VERSION.but(version=1))


def test_only_the_settings_that_are_named_change(root: Caller, path: str) -> None:
    custom = {"a": "1", "b": "2"}
    settings = {"max_versions": 3, "cas_required": True, "delete_version_after": "3h", "custom_metadata": custom}
    root.put(f"secret/metadata/{path}", settings).expect_nothing()
    expected = METADATA.but(
        max_versions=3, cas_required=True, delete_version_after="3h0m0s", custom_metadata=custom, versions={}
    )
    root.get(f"secret/metadata/{path}").expect_data(expected)
    root.put(f"secret/metadata/{path}", {"max_versions": 5}).expect_nothing()
    root.get(f"secret/metadata/{path}").expect_data(expected.but(max_versions=5))
    # Custom metadata is replaced as a whole.
    root.put(f"secret/metadata/{path}", {"custom_metadata": {"c": "3"}}).expect_nothing()
    root.get(f"secret/metadata/{path}").expect_data(expected.but(max_versions=5, custom_metadata={"c": "3"}))


@pytest.mark.parametrize(
    ("said", "shown"),
    [("7200s", "2h0m0s"), (90, "1m30s"), ("90", "1m30s"), ("1h30m", "1h30m0s"), ("1d", "24h0m0s"), ("0s", "0s")],
)
def test_a_duration_is_taken_in_any_form_and_shown_in_go_s(root: Caller, path: str, said: object, shown: str) -> None:
    root.put(f"secret/metadata/{path}", {"max_versions": 1, "delete_version_after": said}).expect_nothing()
    expected = METADATA.but(max_versions=1, delete_version_after=shown, versions={})
    root.get(f"secret/metadata/{path}").expect_data(expected)


@pytest.mark.parametrize(
    "settings",
    [
        {"delete_version_after": "soon"},
        {"delete_version_after": "-1s"},
        {"max_versions": "many"},
        {"cas_required": "perhaps"},
        {"custom_metadata": "a=b"},
        {"custom_metadata": {"a": {"b": "c"}}},
        {"custom_metadata": {str(number): "x" for number in range(65)}},
        {"custom_metadata": {"": "x"}},
        {"custom_metadata": {"k" * 129: "x"}},
        {"custom_metadata": {"k": ""}},
        {"custom_metadata": {"k": "v" * 513}},
        {"custom_metadata": {"k": "a\nb"}},
    ],
    ids=lambda settings: str(settings)[:50],
)
def test_settings_beyond_the_limits_are_refused(root: Caller, path: str, settings: dict[str, object]) -> None:
    root.put(f"secret/metadata/{path}", settings).expect_error(400)
    root.get(f"secret/metadata/{path}").expect_missing()


def test_custom_metadata_is_taken_up_to_its_limits(root: Caller, path: str) -> None:
    custom = {f"{number:0128}": "é" * 256 for number in range(64)}
    root.put(f"secret/metadata/{path}", {"custom_metadata": custom}).expect_nothing()
    root.get(f"secret/metadata/{path}").expect_data(METADATA.but(custom_metadata=custom, versions={}))


def test_a_secret_can_ask_for_check_and_set(root: Caller, path: str) -> None:
    root.put(f"secret/metadata/{path}", {"cas_required": True}).expect_nothing()
    refused = root.put(f"secret/data/{path}", {"data": {}})
    refused.expect_error(400, "check-and-set parameter required for this call")
    root.put(f"secret/data/{path}", {"data": {}, "options": {"cas": 0}}).expect_data(VERSION.but(version=1))
    refused = root.patch(f"secret/data/{path}", {"data": {}})
    refused.expect_error(400, "check-and-set parameter required for this call")


def test_check_and_set_of_metadata_is_done_or_refused(root: Caller, path: str) -> None:
    status = by_target(openbao=204, vault=400, because="what isn't checked must not look as if it were")
    root.put(f"secret/metadata/{path}", {"metadata_cas_required": True}).expect_status(status)


def test_a_patch_of_metadata_merges_and_null_removes(root: Caller, path: str) -> None:
    root.patch(f"secret/metadata/{path}", {"max_versions": 3}).expect_status(404)
    root.put(f"secret/metadata/{path}", {"custom_metadata": {"a": "1", "b": "2"}}).expect_nothing()
    root.patch(f"secret/metadata/{path}", {"custom_metadata": {"a": None, "c": "3"}}).expect_nothing()
    expected = METADATA.but(custom_metadata={"b": "2", "c": "3"}, versions={})
    root.get(f"secret/metadata/{path}").expect_data(expected)
    root.patch(f"secret/metadata/{path}", {"max_versions": 4}).expect_nothing()
    root.get(f"secret/metadata/{path}").expect_data(expected.but(max_versions=4))


def test_deleted_metadata_takes_everything_with_it(root: Caller, path: str) -> None:
    for _ in range(2):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    for _ in range(2):
        root.delete(f"secret/metadata/{path}").expect_nothing()
    root.get(f"secret/metadata/{path}").expect_missing()
    root.get(f"secret/data/{path}?version=1").expect_missing()
    root.put(f"secret/data/{path}", {"data": {}}).expect_data(VERSION.but(version=1))


@pytest.fixture
def restored_config(root: Caller) -> Iterator[None]:
    """The mount's settings hold for all tests, so they are put back."""
    yield
    root.put("secret/config", {"max_versions": 0, "cas_required": False, "delete_version_after": "0s"}).expect_nothing()


@pytest.mark.usefixtures("restored_config")
def test_the_mount_has_settings_of_its_own(root: Caller, path: str) -> None:
    root.get("secret/config").expect_data(CONFIG)
    root.put("secret/config", {"max_versions": 3, "cas_required": True, "delete_version_after": "2h"}).expect_nothing()
    expected = CONFIG.but(max_versions=3, cas_required=True, delete_version_after="2h0m0s")
    root.get("secret/config").expect_data(expected)
    root.put(f"secret/data/{path}", {"data": {}}).expect_error(400, "check-and-set parameter required for this call")
    root.put("secret/config", {"cas_required": False, "delete_version_after": 0}).expect_nothing()
    root.get("secret/config").expect_data(CONFIG.but(max_versions=3))
    for _ in range(5):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    kept = {str(number): LISTED_VERSION for number in (3, 4, 5)}
    # They aren't shown as the secret's.
    root.get(f"secret/metadata/{path}").expect_data(METADATA.but(oldest_version=3, versions=kept))


@pytest.mark.usefixtures("restored_config")
def test_the_larger_number_of_versions_counts(root: Caller, path: str) -> None:
    root.put("secret/config", {"max_versions": 2}).expect_nothing()
    root.put(f"secret/metadata/{path}", {"max_versions": 3}).expect_nothing()
    for _ in range(5):
        root.put(f"secret/data/{path}", {"data": {}}).expect_status(200)
    metadata = root.get(f"secret/metadata/{path}").expect_data(METADATA.but(max_versions=3, oldest_version=3))
    assert list(metadata["versions"]) == ["3", "4", "5"]
