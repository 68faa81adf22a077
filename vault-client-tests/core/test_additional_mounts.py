"""Further mounts of secrets, beside `secret/`."""

from caller import Caller
from shapes import KV_MOUNT, VERSION


def test_another_mount_has_secrets_of_its_own(root: Caller, name: str) -> None:
    options = {"type": "kv", "description": "Of a team.", "options": {"version": "2"}}
    root.post(f"sys/mounts/{name}", options).expect_nothing()
    mount = KV_MOUNT.but(description="Of a team.")
    root.get(f"sys/mounts/{name}").expect_data_at_both_levels(mount)
    root.get(f"sys/internal/ui/mounts/{name}/data/a").expect_data(mount.but(path=f"{name}/"))
    root.put(f"{name}/data/a", {"data": {"of": name}}).expect_data(VERSION.but(version=1))
    root.get("secret/data/a").expect_missing()
    for _ in range(2):
        root.delete(f"sys/mounts/{name}").expect_nothing()
    root.get(f"{name}/data/a").expect_status(404)


def test_subkeys_omit_the_values(root: Caller, path: str) -> None:
    root.put(f"secret/data/{path}", {"data": {"x": {"y": 1}}}).expect_status(200)
    expected = {"metadata": VERSION.but(version=1), "subkeys": {"x": {"y": None}}}
    root.get(f"secret/subkeys/{path}").expect_data(expected)
