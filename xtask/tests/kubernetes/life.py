"""Takes the chart and the manifest through their life: `cargo xtask soak kubernetes`. Start it with run.sh.

The API server, scheduler, controllers, kube-proxy, Helm and the vault are real. kubelet.py stands in for the rest.
"""

import json
import os
import re
import sys
import time
from pathlib import Path

from .container import create_network
from .control_plane import ControlPlane, create_certificate, refusal, run, wait_until
from .kubelet import Kubelet
from .release import HOST, KUBECTL, NAME, OBJECTS, Release

ROOT = Path(__file__).resolve().parents[3]
CHART = "deploy/helm/hyperion-vault"
DATA_CLAIMS = f"app.kubernetes.io/instance={NAME}"
BALANCER = "198.51.100.1"
OUTSIDER = "203.0.113.2"
# Sends a read as a load balancer would for a client. Debian 12's curl cannot name another client.
THROUGH_PROXY = r"""
import socket, ssl, sys
balancer, host, client = sys.argv[1:]
plain = socket.create_connection((balancer, 8200), 30)
plain.sendall(f"PROXY TCP4 {client} {balancer} 40000 8200\r\n".encode())
tls = ssl.create_default_context(cafile="tls.crt").wrap_socket(plain, server_hostname=host)
tls.sendall(f"GET /v1/secrets/absent HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {input()}\r\n\r\n".encode())
print(tls.recv(100).decode())
"""


def from_manual(text: str) -> str:
    """Returns the first block of commands that contains `text`."""
    blocks = re.findall(r"```text\n(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.DOTALL)
    return str(next(block for block in blocks if text in block)).strip()


def create_secrets() -> None:
    """Runs the commands of the manual, in a namespace that enforces the strictest Pod Security Standard."""
    create_certificate(Path("tls"), f"DNS:{HOST}")
    commands = from_manual("create secret").replace("--from-file=", "--from-file=master.key --from-file=", 1)
    run("sh -ec", f"openssl rand -base64 32 > master.key\n{commands}")
    run(f"kubectl label namespace {NAME} pod-security.kubernetes.io/enforce=restricted")
    # Its service links collide with a setting.
    run(f"{KUBECTL} create service clusterip vault-api --tcp=8200")


def manifest_needs_three_machines(release: Release) -> None:
    manifest = (ROOT / "deploy/kubernetes/hyperion-vault.yaml").read_text()
    for aws, local in (
        ("VAULT_KMS_MODE, value: aws", "VAULT_KMS_MODE, value: local"),
        ("VAULT_KMS_KEY_ID, value: alias/hyperion-vault", "VAULT_LOCAL_MASTER_KEY_FILE, value: /secrets/master.key"),
    ):
        assert aws in manifest
        manifest = manifest.replace(aws, local)
    run("kubectl apply -f -", stdin=manifest)
    release.wait_for_a_pod_without_a_machine()
    release.api.add_machine("spare")
    release.wait_for_rollout()
    release.wait_for_service()
    release.write()
    release.expect_all_writes()
    run("kubectl delete -f -", stdin=manifest)
    release.delete_volumes()
    run("kubectl delete node spare")


def chart_needs_three_machines(release: Release) -> None:
    assert "WARNING" not in release.install({"kubernetesAuth": True})
    release.wait_for_a_pod_without_a_machine()
    assert not any(pod["spec"]["enableServiceLinks"] for pod in release.pods())
    run(f"kubectl auth can-i create tokenreviews --as system:serviceaccount:{NAME}:{NAME}")
    release.uninstall()


def trial_shares_machines_and_probes_follow_the_settings(release: Release) -> None:
    settings = {"VAULT_TLS_CERT": None, "VAULT_TLS_KEY": None, "VAULT_API_PORT": 8443}
    notes = release.install({"separateMachines": False, "tlsSecretName": "absent", "settings": settings})
    assert "may share a machine" in notes
    release.wait_for_rollout()
    assert run(f"curl -sSf --retry 10 --retry-all-errors http://{HOST}:8200/servingz") == "serving"
    release.uninstall()


def released_chart_is_upgraded_with_its_values(release: Release) -> None:
    service = {"type": "NodePort", "externalTrafficPolicy": "Cluster", "drainSeconds": 0}
    release.install({"separateMachines": False, "service": service}, Path(CHART))
    release.wait_for_rollout()
    release.wait_for_service()
    with release.without_downtime():
        proxy = {"HTTPS_PROXY": "http://127.0.0.1:3128", "no_proxy": ".svc"}
        defaults = {"separateMachines": "auto", "service": {"externalTrafficPolicy": ""}}
        notes = release.upgrade({"settings": proxy, "podLabels": {"team": "platform"}, **defaults})
        release.wait_for_rollout()
    assert "may share a machine" in notes
    assert "service.externalTrafficPolicy=Local" in notes
    assert "no backups" in notes
    assert "no recovery key" in notes
    for pod in release.pods():
        assert pod["metadata"]["labels"]["team"] == "platform"
        assert {"name": "HTTPS_PROXY", "value": proxy["HTTPS_PROXY"]} in pod["spec"]["containers"][0]["env"]


def create_claim(release: Release, name: str, mode: str) -> None:
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
    release.api.call("POST", f"{OBJECTS}/persistentvolumeclaims", {"metadata": {"name": name}, "spec": spec})


def backups() -> set[Path]:
    return set(Path().glob(f"volume-*/{NAME}-*-scheduled-*.jsonl"))


def backups_are_added(release: Release) -> None:
    create_claim(release, "unshared", "ReadWriteOnce")
    assert "must be ReadWriteMany" in refusal(lambda: release.upgrade({"backup": {"claimName": "unshared"}}))
    create_claim(release, "vault-backups", "ReadWriteMany")
    release.shell(from_manual("age-keygen -o"))
    with release.without_downtime():
        notes = release.shell(from_manual("--reuse-values"))
        release.wait_for_rollout()
    assert "no backups" not in notes
    assert "no recovery key" not in notes
    wait_until("a backup is taken", lambda: bool(backups()))
    wait_until("the key covers all", lambda: bool(re.search("recovery +complete", release.cli("kms status"))))
    assert "decrypted without the KMS" in release.shell(from_manual("backup verify"))
    assert "AGE-SECRET-KEY" not in run(f"helm -n {NAME} get all {NAME}")


def nodes_move_to_separate_machines(release: Release) -> None:
    release.api.add_machine("machine-3")
    with release.without_downtime():
        assert "WARNING" not in release.upgrade({"separateMachines": True, "service": {"type": "ClusterIP"}})
        release.wait_for_rollout()
    assert len(set(release.machines())) == 3


def claim_sizes(release: Release) -> list[str]:
    claims = release.api.items(f"{OBJECTS}/persistentvolumeclaims?labelSelector={DATA_CLAIMS}")
    return [claim["spec"]["resources"]["requests"]["storage"] for claim in claims]


def grow_volumes(notes: str) -> None:
    run("sh -ec", next(line for line in notes.splitlines() if "patch pvc" in line))


def volumes_grow(release: Release) -> None:
    pods = [pod["metadata"]["uid"] for pod in release.pods()]
    grow_volumes(release.upgrade({"storage": {"size": "20Gi"}}))
    assert claim_sizes(release) == ["20Gi"] * 3
    run(f"helm -n {NAME} rollback {NAME}")
    assert "WARNING" not in release.upgrade({"storage": {"size": "20Gi"}})
    assert "cannot move a volume" in refusal(lambda: release.upgrade({"storage": {"className": "other"}}))
    release.wait_for_rollout()
    assert [pod["metadata"]["uid"] for pod in release.pods()] == pods


def drain_takes_one_node_at_a_time(release: Release) -> None:
    with release.without_downtime():
        run("kubectl drain machine-2")
        release.wait_for_a_pod_without_a_machine()
        assert "disruption budget" in refusal(lambda: run("kubectl drain machine-3 --timeout=3s"))
        run("kubectl uncordon machine-2 machine-3")
        release.wait_for_rollout()


def status_for_outsider(release: Release, *options: str) -> str:
    """Reads with a valid token, so that only the allowlist can refuse. 404 means that it did not."""
    curl = f"ip netns exec outside curl -s -m 5 -o /dev/null -w %{{http_code}} --cacert tls.crt --resolve {HOST}:8200:"
    request = ("-H", "@-", f"https://{HOST}:8200/v1/secrets/absent")
    return run(f"{curl}{BALANCER}", *options, *request, stdin=f"Authorization: Bearer {release.token}")


def load_balancer_preserves_addresses(release: Release) -> None:
    run("ip netns add outside")
    run("ip link add outside up type veth peer name eth0 netns outside")
    run("ip address add 203.0.113.1/24 dev outside")
    steps = f"link set eth0 up\naddress add {OUTSIDER}/24 dev eth0\nroute add default via 203.0.113.1\n"
    run("ip -n outside -batch -", stdin=steps)

    def expect_status(status: str) -> None:
        retries = ("--retry", "10", "--retry-all-errors")
        wait_until(f"an outsider gets {status}", lambda: status_for_outsider(release, *retries) == status)

    release.upgrade({"service": {"type": "LoadBalancer"}})
    ingress = {"loadBalancer": {"ingress": [{"ip": BALANCER}]}}
    release.api.call("PATCH", f"{OBJECTS}/services/{NAME}/status", {"status": ingress})
    expect_status("403")
    # Kubernetes' default shows that the test can see the difference.
    assert "WARNING" in release.upgrade({"service": {"externalTrafficPolicy": "Cluster"}})
    expect_status("404")
    with release.without_downtime():
        service = {"externalTrafficPolicy": "", "proxyProtocolFrom": [OUTSIDER], "drainSeconds": 3}
        release.upgrade({"service": service})
        release.wait_for_rollout()
    for client, status in (("10.1.2.3", "404"), ("192.0.2.7", "403")):
        answer = run(
            "ip netns exec outside",
            *(sys.executable, "-c", THROUGH_PROXY, BALANCER, HOST, client),
            stdin=release.token,
        )
        assert answer.startswith(f"HTTP/1.1 {status}"), answer
    release.upgrade({"service": {"type": "ClusterIP", "drainSeconds": 0}})
    release.wait_for_rollout()


def scales_to_five(release: Release) -> None:
    for machine in ("machine-4", "machine-5"):
        release.api.add_machine(machine)
    with release.without_downtime():
        notes = release.upgrade({"replicas": 5})
        wait_until("five pods run", lambda: sum("podIP" in pod["status"] for pod in release.pods()) == 5)
        for node in (4, 5):
            address = f"{NAME}-{node}.{NAME}-nodes.{NAME}.svc"
            run(f"curl -sSk --retry 30 --retry-delay 1 --retry-all-errors https://{address}:8200/healthz")
            release.cli(f"cluster add {node} {address}:8300")
            release.cli(f"cluster promote {node}")
        release.wait_for_rollout()
    grow_volumes(notes)
    assert claim_sizes(release) == ["20Gi"] * 5
    assert len(set(release.machines())) == 5


def scales_back_to_three(release: Release) -> None:
    assert "node 4 is still a member" in refusal(lambda: release.upgrade({"replicas": 3}))
    for node in (5, 4):
        release.cli(f"cluster remove {node} --yes")
        release.wait_for_ready_pods(node - 1)
    release.upgrade({"replicas": 3})
    wait_until("the removed pods are gone", lambda: len(release.pods()) == 3)
    with release.without_downtime():
        release.wait_for_rollout()
    run(f"{KUBECTL} delete pvc data-{NAME}-4 data-{NAME}-5")


def claim_template_is_replaced_without_a_restart(release: Release) -> None:
    pods = [pod["metadata"]["uid"] for pod in release.pods()]
    run(f"{KUBECTL} delete statefulset {NAME} --cascade=orphan")
    assert "WARNING" not in release.upgrade({})
    release.wait_for_rollout()
    assert "20Gi" in run(f"{KUBECTL} get statefulset {NAME} -o jsonpath={{.spec.volumeClaimTemplates}}")
    assert [pod["metadata"]["uid"] for pod in release.pods()] == pods


def reinstall_without_data(release: Release) -> None:
    values = json.loads(run(f"helm -n {NAME} get values {NAME} --output json"))
    run(f"helm -n {NAME} uninstall {NAME}")
    wait_until("the pods are gone", lambda: not release.pods())
    run(f"{KUBECTL} delete pvc --selector {DATA_CLAIMS}")
    release.install(values)
    release.wait_for_rollout()
    release.wait_for_service()


def lost_claims_are_restored(release: Release) -> None:
    earlier = backups()
    release.upgrade({"settings": {"VAULT_BACKUP_INTERVAL_SECS": 60}})
    release.wait_for_rollout()
    wait_until("a backup has the last write", lambda: bool(backups() - earlier))
    Path("vault.jsonl").write_bytes(max(backups()).read_bytes())
    reinstall_without_data(release)
    release.shell(from_manual("--scheduled latest") + " --yes")
    release.expect_all_writes()


def lost_master_key_is_replaced(release: Release) -> None:
    run("sh -ec", "umask 077; openssl rand -base64 32 > new.key")
    release.api.call("PATCH", f"{OBJECTS}/secrets/{NAME}", {"stringData": {"master.key": Path("new.key").read_text()}})
    reinstall_without_data(release)
    settings = "export VAULT_KMS_MODE=local VAULT_LOCAL_MASTER_KEY_FILE=new.key"
    release.shell(f"{settings}\n{from_manual('backup recover')} --yes")
    release.expect_all_writes()


def data_survives_a_reinstallation(release: Release) -> None:
    run(f"helm -n {NAME} uninstall {NAME}")
    wait_until("the pods are gone", lambda: not release.pods())
    release.install({"storage": {"size": "20Gi"}})
    release.wait_for_rollout()
    release.wait_for_service()
    release.expect_all_writes()


# Each step continues from the previous one. The cluster starts with two machines.
STEPS = (
    manifest_needs_three_machines,
    chart_needs_three_machines,
    trial_shares_machines_and_probes_follow_the_settings,
    released_chart_is_upgraded_with_its_values,
    backups_are_added,
    nodes_move_to_separate_machines,
    volumes_grow,
    drain_takes_one_node_at_a_time,
    load_balancer_preserves_addresses,
    scales_to_five,
    scales_back_to_three,
    claim_template_is_replaced_without_a_restart,
    lost_claims_are_restored,
    lost_master_key_is_replaced,
    data_survives_a_reinstallation,
)


def main(home: str, binary: Path, released_commit: str) -> None:
    run("git archive --output", f"{home}/released.tar", released_commit, CHART)
    # No kubeconfig, proxy or vault address of the user may apply.
    path = os.environ["PATH"]
    os.environ.clear()
    os.environ.update(HOME=home, PATH=path)
    os.chdir(home)
    run("tar --extract --no-same-owner --file released.tar")
    create_network()
    api = ControlPlane()
    api.add_machine("machine-2")
    Kubelet(api, binary)
    create_secrets()
    release = Release(api, ROOT / CHART, binary)
    for step in STEPS:
        start = time.monotonic()
        try:
            step(release)
        except BaseException:
            print(run(f"{KUBECTL} get pods,pvc -o wide"))
            raise
        print(f"passed: {step.__name__} ({time.monotonic() - start:.0f} s)")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve(), sys.argv[3])
