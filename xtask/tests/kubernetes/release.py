"""The installed chart, and clients of the vault that it runs."""

import contextlib
import json
import os
import re
import secrets
import shlex
import ssl
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from .control_plane import ControlPlane, Json, run, wait_until

NAME = "hyperion-vault"
HOST = f"{NAME}.{NAME}.svc"
OBJECTS = f"api/v1/namespaces/{NAME}"
KUBECTL = f"kubectl -n {NAME}"
# The test has no KMS.
LOCAL_KEY = {"VAULT_KMS_MODE": "local", "VAULT_KMS_KEY_ID": None, "VAULT_LOCAL_MASTER_KEY_FILE": "/secrets/master.key"}


def condition(pod: Json, kind: str) -> Json:
    return next((one for one in pod["status"].get("conditions", []) if one["type"] == kind), {})


class Release:
    def __init__(self, api: ControlPlane, chart: Path, binary: Path) -> None:
        self.api = api
        self._chart = chart
        self._binary = binary
        self.token = Path("bootstrap.token").read_text().strip()
        self._tls = ssl.create_default_context(cafile="tls.crt")
        self._written: list[str] = []

    def install(self, values: Json, chart: Path | None = None) -> str:
        """Returns Helm's output, which ends with the chart's notes."""
        values = values | {"settings": LOCAL_KEY | values.get("settings", {})}
        return run(f"helm -n {NAME} install --values - {NAME}", str(chart or self._chart), stdin=json.dumps(values))

    def upgrade(self, values: Json) -> str:
        command = f"helm -n {NAME} upgrade --reuse-values --values - {NAME}"
        return run(command, str(self._chart), stdin=json.dumps(values))

    def uninstall(self) -> None:
        run(f"helm -n {NAME} uninstall {NAME}")
        self.delete_volumes()

    def delete_volumes(self) -> None:
        wait_until("the pods are gone", lambda: not self.pods())
        run(f"{KUBECTL} delete pvc --all")
        self._written.clear()

    def pods(self) -> list[Json]:
        return self.api.items(f"{OBJECTS}/pods")

    def machines(self) -> list[str]:
        return [pod["spec"]["nodeName"] for pod in self.pods() if "nodeName" in pod["spec"]]

    def wait_for_ready_pods(self, count: int) -> None:
        def ready_count() -> int:
            return sum(condition(pod, "Ready").get("status") == "True" for pod in self.pods())

        wait_until(f"{count} pods are ready", lambda: ready_count() == count)

    def wait_for_rollout(self) -> None:
        def is_complete() -> bool:
            nodes = self.api.call("GET", f"apis/apps/v1/namespaces/{NAME}/statefulsets/{NAME}")
            status = nodes["status"]
            counts = {status.get(count) for count in ("replicas", "updatedReplicas", "availableReplicas")}
            is_observed = status.get("observedGeneration") == nodes["metadata"]["generation"]
            return is_observed and counts == {nodes["spec"]["replicas"]}

        wait_until("every pod is current and ready", is_complete)

    def wait_for_a_pod_without_a_machine(self) -> None:
        def is_refused() -> bool:
            return any("anti-affinity" in condition(pod, "PodScheduled").get("message", "") for pod in self.pods())

        wait_until("the scheduler refuses a pod", lambda: is_refused() and len(self.machines()) == 2)
        assert len(set(self.machines())) == 2

    def _environment(self) -> dict[str, str]:
        return os.environ | {"VAULT_ADDR": f"https://{HOST}:8200", "VAULT_CACERT": "tls.crt", "VAULT_TOKEN": self.token}

    def cli(self, arguments: str) -> str:
        return run(str(self._binary), *arguments.split(), env=self._environment())

    def shell(self, commands: str) -> str:
        """Runs commands of the manual with this chart and binary."""
        commands = re.sub(rf"{NAME}-[0-9.]+tgz", shlex.quote(str(self._chart)), commands)
        commands = re.sub(rf"(?m)^{NAME}(?= )", shlex.quote(str(self._binary)), commands)
        return run("sh -ec", commands, env=self._environment())

    def _request(self, path: str, body: Json | None = None) -> Json:
        """Goes through the Service. Unlike the CLI, it does not retry."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        sent = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"https://{HOST}:8200/v1/{path}", sent, headers)
        with urllib.request.urlopen(request, context=self._tls, timeout=30) as response:
            return dict(json.load(response))

    def wait_for_service(self) -> None:
        def answers() -> bool:
            with contextlib.suppress(OSError):
                return bool(self._request("sys/health"))
            return False

        wait_until("the Service answers", answers)

    def write(self) -> None:
        name = secrets.token_hex(8)
        self._request("secrets", {"name": name, "kind": "manual", "value": name})
        self._written.append(name)

    def expect_all_writes(self) -> None:
        assert self._written
        for name in self._written:
            assert self._request(f"secrets/{name}?consistency=linearizable")["value"] == name

    @contextlib.contextmanager
    def without_downtime(self) -> Iterator[None]:
        """Writes twice a second, and fails if any write does."""
        done = threading.Event()
        failures: list[OSError] = []

        def keep_writing() -> None:
            while not done.wait(0.5):
                try:
                    self.write()
                except OSError as error:
                    failures.append(error)

        writer = threading.Thread(target=keep_writing, daemon=True)
        writer.start()
        yield
        done.set()
        writer.join()
        assert not failures, failures
