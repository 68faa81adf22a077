"""Tests of the harness itself. They need no server."""

import shutil
from pathlib import Path

import pytest

from differential import routes
from differential.compare import mismatches
from differential.deliberate import RULES
from differential.probes import probes
from differential.rule import Case
from differential.sequence import generate
from differential.session import Difference
from differential.shrink import shrink
from differential.step import Exchange, Object, Response, Step, load, save
from differential.world import World

APPROLE = f"{routes.AUTH_METHODS}/approle/routes.rs"


def _copy_with_route(copy: Path, file: str, code: str) -> None:
    for folder in (Path(routes.TABLE).parent, Path(routes.AUTH_METHODS)):
        shutil.copytree(routes.CRATES / folder, copy / folder)
    (copy / file).touch()
    (copy / file).write_text(f"{code}\n{(copy / file).read_text()}")


@pytest.mark.parametrize(
    ("file", "code", "route"),
    [
        (routes.TABLE, 'row(Read, "/v1/secret/scan/{*}", O::Scan),', "GET secret/scan/{}"),
        (APPROLE, 'Route::secret_ids(Write, "role/{}/tidy"),', "POST auth/approle/role/{}/tidy"),
        (f"{routes.AUTH_METHODS}/radius.rs", "Route::PASSWORD_LOGIN,", "POST auth/radius/login/{}"),
    ],
)
def test_a_route_without_a_generator_is_reported(tmp_path: Path, file: str, code: str, route: str) -> None:
    _copy_with_route(tmp_path, file, code)
    [problem] = routes.problems(tmp_path)
    assert problem.startswith(f"{route} has no generator")


@pytest.mark.parametrize(
    ("file", "code"),
    [
        (routes.TABLE, "row(Read, SCAN, O::Scan),"),
        (APPROLE, 'Route::secret_ids(verb, "tidy"),'),
        (APPROLE, "Route::secret_ids(Write, TIDY),"),
        (APPROLE, 'Route { pattern: "tidy", ..OTHER },'),
        (f"{routes.AUTH_METHODS}/approle/tidy.rs", 'Route::secret_ids(Write, "tidy"),'),
    ],
)
def test_a_route_in_another_form_is_reported(tmp_path: Path, file: str, code: str) -> None:
    _copy_with_route(tmp_path, file, code)
    assert len(routes.problems(tmp_path)) == 1


def test_a_sequence_depends_on_its_seed_and_survives_saving(tmp_path: Path) -> None:
    first, again, other = (list(generate(seed, World(), "")) for seed in (1, 1, 2))
    save(first, tmp_path / "steps")
    assert load(tmp_path / "steps") == again != other


def test_shrinking_keeps_only_the_steps_and_fields_that_matter() -> None:
    def fails(steps: list[Step]) -> bool:
        return any(step.number == 17 and step.field("ttl") for step in steps)

    steps = [Step("POST", "a", {"ttl": 1, "period": 2}, spelling="A", number=number) for number in range(50)]
    assert shrink(steps, fails) == [Step("POST", "a", {"ttl": 1}, number=17), Step("POST", "a", {}, number=49)]


def test_a_refusal_for_another_reason_is_another_difference() -> None:
    step = Step("POST", "transit/verify/key")
    exchanges = (Exchange(step, Response(200, {}), Response(400, {"errors": [error]})) for error in ("a", "a", "b"))
    first, same, other = (Difference(step, exchange, mismatches(exchange)).signature for exchange in exchanges)
    assert first == same != other


def _is_explained(case: Case) -> bool:
    return any(rule.applies(case) for rule in RULES)


def _unexplained(path: str, openbao: Response, vault: Response, body: Object | None = None) -> bool:
    exchange = Exchange(Step("POST", path, body), openbao, vault)
    cases = (Case(exchange, World(), name, *values) for name, values in mismatches(exchange).items())
    return any(not _is_explained(case) for case in cases)


@pytest.mark.parametrize("path", ["auth/token/create/ci", "auth/approle/login", "auth/token/renew"])
@pytest.mark.parametrize(
    "wider", [{"policies": ["a", "b"]}, {"lease_duration": 7200}, {"num_uses": 3}, {"orphan": True}]
)
def test_a_token_with_more_rights_is_a_difference(path: str, wider: Object) -> None:
    auth = {"policies": ["a"], "lease_duration": 3600, "num_uses": 2}
    assert _unexplained(path, Response(200, {"auth": auth}), Response(200, {"auth": auth | wider}))


@pytest.mark.parametrize("status", [400, 403, 500])
def test_accepting_a_refused_request_is_a_difference(status: int) -> None:
    for route in routes.generated():
        assert _unexplained(route.split()[1], Response(status, {}), Response(200, {})), route


@pytest.mark.parametrize("stale", [[], ["$wrapping:1"]])
def test_only_a_used_up_wrapping_token_may_be_missing_from_openbao(stale: list[str]) -> None:
    step = Step("POST", "auth/token/revoke-accessor", {"accessor": "$wrapping_accessor:1"})
    exchange = Exchange(step, Response(400, {"errors": ["token not found"]}), Response(204, {}))
    case = Case(exchange, World(stale=stale), "status", 400, 204)
    assert _is_explained(case) == bool(stale)


@pytest.mark.parametrize("valid", [False, True])
def test_a_malformed_signature_in_a_batch_must_not_be_valid(valid: bool) -> None:
    items = ({"valid": False, "error": "supplied signature is invalid"}, {"valid": valid})
    openbao, vault = (Response(200, {"data": {"batch_results": [item]}}) for item in items)
    assert _unexplained("transit/verify/key", openbao, vault) == valid


@pytest.mark.parametrize(
    ("key", "algorithm", "error", "is_deliberate"),
    [
        ("fixed-rsa", "sha2-224", "unsupported hash algorithm for RSA", True),
        ("fixed-rsa", "sha2-384", "unsupported hash algorithm for RSA", False),
        ("fixed-rsa", None, "unsupported hash algorithm for RSA", False),
        ("fixed-p256", "sha2-224", "unsupported hash algorithm for RSA", False),
        ("fixed-rsa", "sha2-224", "missing input", False),
    ],
)
def test_only_rsa_may_refuse_a_hash(key: str, algorithm: str | None, error: str, is_deliberate: bool) -> None:
    openbao, vault = Response(200, {"data": {"valid": False}}), Response(400, {"errors": [error]})
    assert _unexplained(f"transit/verify/{key}", openbao, vault, {"hash_algorithm": algorithm}) != is_deliberate


def test_a_refused_hash_hides_no_other_difference() -> None:
    path, body, error = "transit/verify/fixed-rsa", {"hash_algorithm": "sha2-224"}, "unsupported hash algorithm for RSA"
    for openbao, vault in ((403, 400), (200, 500)):
        assert _unexplained(path, Response(openbao, {}), Response(vault, {"errors": [error]}), body)
    items = ({"valid": False}, {"valid": True, "error": error})
    invalid, valid = (Response(200, {"data": {"batch_results": [item]}}) for item in items)
    assert _unexplained(path, invalid, valid, body)


@pytest.mark.parametrize(("error", "is_deliberate"), [("plaintext is not base64", True), ("", False)])
def test_only_a_malformed_request_may_create_no_key(error: str, is_deliberate: bool) -> None:
    world = World(last_step=Step("POST", "transit/encrypt/app"), last_error=error)
    exchange = Exchange(Step("GET", "transit/keys/app"), Response(200, {}), Response(404, {}))
    assert _is_explained(Case(exchange, world, "status", 200, 404)) == is_deliberate


@pytest.mark.parametrize(
    ("version", "limit", "data", "is_deliberate"),
    [(2, 0, {}, True), (1, 0, {}, False), (3, 0, {}, False), (2, 2, {}, False), (2, 0, {"metadata": {}}, False)],
)
def test_only_the_eleventh_version_may_be_kept(version: int, limit: int, data: Object, is_deliberate: bool) -> None:
    world, written = World(version_limits={"secret/config": limit}), Response(200, {"data": {"version": 12}})
    world.observe(Exchange(Step("POST", "secret/data/app"), written, written))
    step = Step("GET", "secret/data/app", query=f"version={version}")
    exchange = Exchange(step, Response(404, {"data": data}), Response(200, {}))
    assert _is_explained(Case(exchange, world, "status", 404, 200)) == is_deliberate


def test_version_zero_is_not_the_eleventh() -> None:
    world = World(version_limits={"secret/config": 2}, current_versions={"app": 10})
    exchange = Exchange(Step("GET", "secret/data/app", query="version=0"), Response(404, {}), Response(200, {}))
    assert not _is_explained(Case(exchange, world, "status", 404, 200))


@pytest.mark.parametrize("holder", ["ops", "dev"])
def test_a_moved_alias_must_not_take_the_name_of_another_group(holder: str) -> None:
    step = Step("POST", "identity/group-alias/id/1", {"name": "Job", "mount_accessor": "m", "canonical_id": "ops"})
    exchange = Exchange(step, Response(400, {"errors": ["group alias name is already in use"]}), Response(200, {}))
    case = Case(exchange, World(alias_groups={"m/job": holder}), "status", 400, 200)
    assert _is_explained(case) == (holder == "ops")


def test_a_deleted_users_token_is_probed_before_the_child_that_deleted_the_user() -> None:
    world, deleted = World(), Response(204, {})
    creations = (Step("POST", "auth/userpass/login/app"), Step("POST", "auth/token/create", caller="parent"))
    for step, token in zip(creations, ("parent", "child"), strict=True):
        issued = Response(200, {"auth": {"client_token": token, "num_uses": 8}})
        world.observe(Exchange(step, issued, issued))
    deletion = Exchange(Step("DELETE", "auth/userpass/users/app", caller="child"), deleted, deleted)
    lookups = [probe.field("token") for probe in probes(deletion, world) if probe.path == "auth/token/lookup"]
    assert lookups == ["parent", "child"]


@pytest.mark.parametrize(
    ("kind", "prefix", "is_deliberate"),
    [("batch", "auth/approle", True), ("service", "auth/approle", False), ("batch", "auth/jwt", False)],
)
def test_only_a_batch_token_may_outlast_its_prefix_on_openbao(kind: str, prefix: str, is_deliberate: bool) -> None:
    world = World(last_step=Step("POST", f"sys/leases/revoke-prefix/{prefix}"))
    auth = {"client_token": "a", "token_type": kind, "orphan": True, "metadata": {"role_name": "web"}}
    issued = Response(200, {"auth": auth})
    world.observe(Exchange(Step("POST", "auth/approle/login"), issued, issued))
    lookup = Exchange(Step("POST", "auth/token/lookup", {"token": "a"}), Response(200, {}), Response(403, {}))
    assert _is_explained(Case(lookup, world, "status", 200, 403)) == is_deliberate


@pytest.mark.parametrize("entityless", [{"a"}, set()])
def test_revoking_a_batch_token_may_succeed_only_if_its_entity_was_deleted(entityless: set[str]) -> None:
    refusal = Response(400, {"errors": ["batch tokens cannot be revoked"]})
    exchange = Exchange(Step("POST", "auth/token/revoke", {"token": "a"}), refusal, Response(204, {}))
    assert _is_explained(Case(exchange, World(entityless=entityless), "status", 400, 204)) == bool(entityless)


@pytest.mark.parametrize(("openbao", "is_deliberate"), [(10800, True), (3600, False)])
def test_a_role_may_only_shorten_a_batch_token(openbao: int, is_deliberate: bool) -> None:
    world = World(settings={"auth/token/roles/ci": {"token_period": 7200}})
    issued = Response(200, {"auth": {"token_type": "batch"}})
    exchange = Exchange(Step("POST", "auth/token/create/ci"), issued, issued)
    assert _is_explained(Case(exchange, world, "auth.lease_duration", openbao, 7200)) == is_deliberate


@pytest.mark.parametrize(
    ("path", "counts", "is_deliberate"),
    [("merge", (2, 1), True), ("merge", (1, None), False), ("batch-delete", (2, 1), False)],
)
def test_only_a_merge_may_duplicate_a_member(path: str, counts: tuple[int, int | None], is_deliberate: bool) -> None:
    world = World(last_step=Step("POST", f"identity/entity/{path}"))
    listing = Exchange(Step("LIST", "identity/group/id"), Response(200, {}), Response(200, {}))
    assert _is_explained(Case(listing, world, "data.key_info.a.num_member_entities", *counts)) == is_deliberate


@pytest.mark.parametrize(
    ("was_refused", "vault", "is_deliberate"), [(True, None, True), (True, "b", False), (False, None, False)]
)
def test_only_a_refused_write_may_change_an_alias_on_openbao_alone(
    was_refused: bool, vault: str | None, is_deliberate: bool
) -> None:
    write = Exchange(Step("POST", "identity/entity-alias"), Response(200, {}), Response(204, {}))
    assert _is_explained(Case(write, World(alias_write_refused=was_refused), "data.id", "a", vault)) == is_deliberate


def test_elapsed_time_is_no_difference() -> None:
    early, late = (Response(200, {"data": {"ttl": ttl}}) for ttl in (3600, 3000))
    assert not _unexplained("auth/token/lookup", early, late)


@pytest.mark.parametrize(("secs", "is_different"), [(2_764_799, False), (2_764_798, True), (2_764_801, True)])
def test_a_creation_ttl_may_be_only_one_second_short(secs: int, is_different: bool) -> None:
    openbao, vault = (Response(200, {"data": {"creation_ttl": value}}) for value in (secs, 2_764_800))
    assert _unexplained("auth/token/lookup", openbao, vault) == is_different


def test_every_rule_belongs_to_a_documented_difference() -> None:
    references = ("vault-api", "logins", "databases", "ssh", "transit", "aws", "leases")
    pages = ("guides/totp", *(f"reference/{name}" for name in references))
    document = "".join((Path(__file__).parents[2] / f"docs/{page}.md").read_text() for page in pages)
    assert [rule.name for rule in RULES if f"\n| {rule.entry} |" not in document] == []
