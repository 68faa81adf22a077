"""Both vaults, the load balancer with the old host name, and the operator's two shells. Ports stand in for names."""

import base64
import contextlib
import datetime
import os
import re
import secrets
import signal
import subprocess
import time
from pathlib import Path

import pki
import servers
from programs.installed import PREFIX, RUN_SECS_MAX, free_port

HAPROXY = """
defaults
  mode http
  timeout connect 30s
  timeout client 30s
  timeout server 30s
backend old_vault
  server old {old} ssl ca-file pki/ca.pem
backend new_vault
  server new {new} ssl ca-file pki/ca.pem
frontend old_name
  bind {front} ssl crt front.pem
"""


class Site:
    def __init__(self, stack: contextlib.ExitStack, home: Path, program: Path) -> None:
        self.stack = stack
        self.home = home
        self.program = program
        self.pki = pki.make(home / "pki")
        source = stack.enter_context(servers.openbao(home, self.pki, program=PREFIX / "bin/vault"))
        self.old = source.tls_address
        self.new = f"https://127.0.0.1:{free_port()}"
        self.front = f"https://127.0.0.1:{free_port()}"
        self.old_shell = f"export VAULT_ADDR={self.old} VAULT_TOKEN={source.token}"
        self.new_shell = f"export VAULT_ADDR={self.new}"
        self.variables: dict[str, str] = {}
        (home / "bin").mkdir()
        (home / "bin/hyperion-vault").symlink_to(program)
        (home / "front.pem").write_text(self.pki.text("server") + self.pki.key("server").read_text())
        self._write_routes("default_backend old_vault\n")
        command = ["/usr/sbin/haproxy", "-W", "-C", str(home), "-f", "haproxy.cfg", "-p", "haproxy.pid"]
        self._start("haproxy", command, {}, "Loading success")

    def start_new_vault(self, printed: dict[str, str]) -> None:
        settings = {
            "AWS_EC2_METADATA_DISABLED": "true",
            "VAULT_KMS_MODE": "local",
            "VAULT_LOCAL_MASTER_KEY": base64.b64encode(secrets.token_bytes(32)).decode(),
            "VAULT_ALLOWED_IPS": "127.0.0.1",
            "VAULT_API_LISTEN": self.new.removeprefix("https://"),
            "VAULT_TLS_CERT": str(self.pki.certificate("server")),
            "VAULT_TLS_KEY": str(self.pki.key("server")),
            "VAULT_SHUTDOWN_DELAY_SECS": "0",
            "VAULT_LOG_FORMAT": "json",
        }
        files = {name: str(self.home / value) for name, value in printed.items() if name.endswith("_FILE")}
        self._start("new", [str(self.program), "server"], settings | printed | files, '"serving"')

    def route(self, rules: str) -> None:
        """Reloads the load balancer, and waits until the old rules serve no request."""
        self._write_routes(rules)
        os.kill(int((self.home / "haproxy.pid").read_text()), signal.SIGUSR2)
        deadline = time.monotonic() + servers.START_WITHIN_SECS
        while "Former worker" not in (log := (self.home / "haproxy/server.log").read_text()):
            assert time.monotonic() < deadline, log
            time.sleep(0.05)

    def run(self, block: str) -> str:
        """Runs printed commands in the shell that the guide names, with this site's addresses."""
        is_for_source = re.search(r"(^|\s)vault ", block)
        return self.shell(self.old_shell if is_for_source else self.new_shell, block)

    def shell(self, exports: str, commands: str) -> str:
        print(f"$ {commands.strip()}")
        authority = self.pki.certificate("ca")
        script = (
            f"{exports}\n{commands}".replace("https://old-vault.example:8200", f"{self.old} --from-ca-file {authority}")
            .replace("https://new-vault.example:8200", self.new)
            .replace("hvt_…", "$(cat admin-token)")
            .replace("YYYY-MM-DD", str(datetime.date.today() + datetime.timedelta(days=7)))
        )
        environment = {
            "PATH": f"{self.home / 'bin'}:{PREFIX / 'bin'}:{os.defpath}",
            "HOME": str(self.home),
            "VAULT_CACERT": str(authority),
            "AWS_EC2_METADATA_DISABLED": "true",
            "CHECKPOINT_DISABLE": "1",
            "TF_CLI_ARGS": "-no-color",
            **{f"TF_VAR_{name}": value for name, value in self.variables.items()},
        }
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", script],
            env=environment,
            cwd=self.home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=RUN_SECS_MAX,
            check=False,
        )
        assert done.returncode == 0, f"exit code {done.returncode}:\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def _write_routes(self, rules: str) -> None:
        text = HAPROXY.format(old=self.old, new=self.new, front=self.front).replace("https://", "")
        (self.home / "haproxy.cfg").write_text(text + rules)

    def _start(self, name: str, command: list[str], settings: dict[str, str], ready: str) -> None:
        process = servers.running(command, settings, self.home / name, lambda log: name if ready in log else None)
        self.stack.enter_context(process)
