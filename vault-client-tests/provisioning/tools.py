"""Runs Ansible and Salt, and reports what each step did."""

import enum
import getpass
import json
import os
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import servers

HERE = Path(__file__).resolve().parent
PROGRAMS = HERE.parents[1] / "target/tools/provisioning/bin"


class Outcome(enum.IntEnum):
    UNCHANGED = 0
    CHANGED = 1
    FAILED = 2


@dataclass(frozen=True)
class Step:
    outcome: Outcome
    detail: str


@dataclass(frozen=True)
class Site:
    """What a tool configures. The playbook and the states refer to `variables`."""

    home: Path
    server: servers.Server
    variables: Mapping[str, str]


Run = dict[str, Step]
Tool = Callable[[Site], Run]


def ansible(site: Site) -> Run:
    variables = {**site.variables, "ansible_python_interpreter": str(PROGRAMS / "python")}
    (site.home / "variables.json").write_text(json.dumps(variables))
    settings = {
        "VAULT_ADDR": site.server.address,
        "VAULT_TOKEN": site.server.token,
        "ANSIBLE_STDOUT_CALLBACK": "ansible.posix.json",
        "ANSIBLE_PIPELINING": "true",
        "ANSIBLE_REMOTE_TMP": str(site.home / "tmp"),
    }
    report = _report(site, settings, "ansible-playbook", "--extra-vars=@variables.json", str(HERE / "ansible.yml"))
    results = {task["task"]["name"]: task["hosts"]["localhost"] for task in report["plays"][0]["tasks"]}
    return {
        name: _step(result.get("failed"), result.get("changed"), result.get("msg") or result.get("diff"))
        for name, result in results.items()
    }


def salt(site: Site) -> Run:
    minion = {
        "id": "minion",
        "user": getpass.getuser(),
        "root_dir": str(site.home),
        "file_client": "local",
        "file_roots": {"base": [str(HERE)]},
        "enable_fqdns_grains": False,
        "metadata_server_grains": False,
        "grains": {"site": site.variables},
        "vault": {"auth": {"method": "token", "token": site.server.token}, "server": {"url": site.server.address}},
    }
    (site.home / "minion").write_text(json.dumps(minion))
    results = _report(site, {}, "salt-call", f"--config-dir={site.home}", "--out=json", "state.apply", "salt")["local"]
    assert isinstance(results, dict), results
    return {
        key.split("_|-")[1]: _step(not result["result"], result["changes"], (result["comment"], result["changes"]))
        for key, result in results.items()
    }


def _step(failed: object, changed: object, detail: object) -> Step:
    if failed:
        return Step(Outcome.FAILED, str(detail))
    return Step(Outcome.CHANGED if changed else Outcome.UNCHANGED, str(detail))


def _report(site: Site, settings: Mapping[str, str], program: str, *arguments: str) -> dict[str, Any]:
    done = subprocess.run(
        [PROGRAMS / program, *arguments],
        env={"PATH": os.environ["PATH"], "HOME": str(site.home), "LC_ALL": "C.UTF-8", **settings},
        cwd=site.home,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=servers.LIFETIME_SECS,
        check=False,
    )
    assert done.stdout.startswith("{"), f"{program} exited with {done.returncode}:\n{done.stdout}\n{done.stderr}"
    return dict(json.loads(done.stdout))
