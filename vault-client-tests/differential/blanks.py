"""Writes `null`, an empty value and nothing to every declared field, and compares what becomes of its former value."""

import itertools
import re
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .blank_cases import CASES, MOUNT, UNDECLARED, Case, Requests
from .blank_samples import Sample, sample_of
from .client import Client
from .deliberate_blanks import Outcome, Trial, is_explained
from .step import Object, Response, Step
from .sweep import NOT_IN_OPENBAO, Clients, SetupError

# The kind of each field, by operation.
Declarations = Mapping[str, Mapping[str, str]]
# By field and form.
Outcomes = dict[tuple[str, str], Outcome]

EMPTY: Object = {"list": [], "json": {}, "boolean": False, "number": 0, "duration": 0}
# The names under which a read shows fields.
SHOWN_AS = {
    "bound_cidr_list": "secret_id_bound_cidrs",
    "method_name": "name",
    "root_rotation_statements": "root_credentials_rotate_statements",
    "token_policies": "policies",
}


def uncovered(declared: Declarations) -> list[str]:
    return [
        *(f"{name} has no case in blank_cases.py" for name in sorted(declared.keys() - CASES.keys())),
        *(f"{name} is not declared" for name in sorted(CASES.keys() - declared.keys() - UNDECLARED.keys())),
    ]


def compare(pair: Clients, reference: str, declared: Declarations, values: Object) -> tuple[int, list[Trial]]:
    """Returns the number of trials, and those that no rule explains. OpenBao is the reference for all that it has."""
    theirs, ours = (_Server(client, values) for client in pair)
    trials = []
    with ThreadPoolExecutor(1) as pool:
        for operation, fields in declared.items():
            case = CASES[operation]
            if (case.mount in NOT_IN_OPENBAO) == (reference == "openbao"):
                continue
            pending = pool.submit(theirs.run, operation, {} if case.is_extension else fields)
            actual = ours.run(operation, fields)
            expected = pending.result()
            for (name, form), outcome in actual.items():
                omitted = actual[name, "nothing"]
                trials.append(Trial(operation, name, fields[name], form, expected.get((name, form)), outcome, omitted))
    return len(trials), [trial for trial in trials if not is_explained(trial)]


class _Server:
    """In paths and bodies, `@NAME` is a field of an earlier response or one of `values`, and `@new` an unused name."""

    def __init__(self, client: Client, values: Object) -> None:
        self._client = client
        self._values = dict(values)
        self._names = (f"name{number}" for number in itertools.count())

    def run(self, operation: str, fields: Mapping[str, str]) -> Outcomes:
        case = CASES[operation]
        outcomes: Outcomes = {}
        # The server may have closed an idle connection.
        self._client.close()
        for name, kind in fields.items():
            if not outcomes or case.fills_mount or (case.read and "@new" not in case.path):
                self._mount(case)
            if not outcomes and case.succeeds:
                self._prepare(case, case.each)
                _require(operation, self._call(case, case.method, case.path, case.body))
            if case.read and (sample := sample_of(operation, name, kind)):
                outcomes.update(self._overwrite(case, name, kind, sample))
                continue
            for form, body in _forms(case.body, name, kind):
                self._prepare(case, case.each)
                response = self._call(case, case.method, case.path, body)
                outcomes[name, form] = Outcome("accepted" if response.ok else "refused", response)
        return outcomes

    def _overwrite(self, case: Case, name: str, kind: str, sample: Sample) -> Outcomes:
        outcomes: Outcomes = {}
        self._prepare(case, case.each)
        full = case.body | sample.beside | {name: sample.value}
        before = after = None
        for form, body in _forms(full, name, kind):
            if after is None or after != before:
                written = self._call(case, case.method, case.path, full)
                before = self._read(case, name) if written.ok else None
            if before is None:
                outcomes[name, form] = Outcome("unset", written)
                continue
            response = self._call(case, case.method, case.path, body)
            after = self._read(case, name)
            effect = "kept" if after == before else "cleared" if after is None else "reset"
            outcomes[name, form] = Outcome("refused" if effect == "kept" and not response.ok else effect, response)
        return outcomes

    def _read(self, case: Case, name: str) -> Any:
        """Returns `None` for an empty value."""
        data = self._call(case, "GET", case.read, None).raw.get("data") or {}
        data |= data.get("connection_details", {})
        value = next((data[key] for key in (f"token_{name}", name, SHOWN_AS.get(name)) if key in data), None)
        return None if not value or value in ("0", "0s", [""]) else value

    def _mount(self, case: Case) -> None:
        if case.mount:
            path = f"sys/auth/{MOUNT}" if case.mount.startswith("auth/") else f"sys/mounts/{MOUNT}"
            for step in (Step("DELETE", path), Step("POST", path, {"type": case.mount.removeprefix("auth/")})):
                _require(path, self._client.call(step))
        self._prepare(case, case.setup)

    def _prepare(self, case: Case, requests: Requests) -> None:
        self._values["new"] = next(self._names)
        for path, body in requests.items():
            response = self._call(case, "GET" if body is None else "POST", path, body)
            _require(path, response)
            self._values |= response.raw.get("data") or {}

    def _call(self, case: Case, method: str, path: str, body: Object | None) -> Response:
        try:
            return self._client.call(Step(method, self._fill(case.full_path(path)), self._fill(body)))
        except ConnectionError as error:
            # OpenBao drops the connection for some nulls. From the vault, this status fails the test.
            self._client.close()
            return Response(500, {"errors": [str(error)]})

    def _fill(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self._fill(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self._fill(item) for item in value]
        return re.sub(r"\B@(\w+)", lambda name: self._values[name[1]], value) if isinstance(value, str) else value


def _forms(body: Object, name: str, kind: str) -> Iterator[tuple[str, Object]]:
    yield "nothing", {key: value for key, value in body.items() if key != name}
    yield "null", body | {name: None}
    yield "empty", body | {name: EMPTY.get(kind, "")}


def _require(request: str, response: Response) -> None:
    if not response.ok:
        raise SetupError(f"{request} returned {response.status}: {response.error}")
