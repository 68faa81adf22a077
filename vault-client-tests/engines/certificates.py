"""A PKI mount for tests, verification with OpenSSL, and the check that both agents share."""

import contextlib
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from caller import Caller

Until = Callable[[Callable[[], bool]], None]

ROLE = {"allowed_domains": "example.test", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"}
AGENT = """
vault { address = "ADDRESS" }
auto_auth {
  method "token_file" { config = { token_file_path = "token" } }
}
template {
  destination = "bundle.pem"
  contents = <<END
{{ with pkiCert "MOUNT/issue/web" "common_name=app.example.test" "ttl=8s" }}{{ .Cert }}{{ .CA }}{{ .Key }}{{ end }}
END
}
"""


@contextlib.contextmanager
def authority(root: Caller, mount: str) -> Iterator[str]:
    """Mounts an engine with a root and the role `web`, and yields the root's certificate."""
    root.post(f"sys/mounts/{mount}", {"type": "pki"}).expect_nothing()
    settings = {"common_name": "Test Root", "key_type": "ec", "ttl": "240h"}
    certificate = root.post(f"{mount}/root/generate/internal", settings).data()["certificate"]
    root.post(f"{mount}/roles/web", ROLE).expect_done()
    yield certificate
    root.delete(f"sys/mounts/{mount}").expect_nothing()


@contextlib.contextmanager
def started(home: Path, program: Path, *arguments: str) -> Iterator[Path]:
    """Runs a server and yields its log file, which a failed test shows."""
    log = home / f"{program.name}.log"
    with log.open("wb") as file:
        process = subprocess.Popen([program, *arguments], env={"HOME": str(home)}, cwd=home, stdout=file, stderr=file)
    try:
        yield log
    finally:
        process.kill()
        process.wait()
        print(log.read_text())


def verify(home: Path, trusted: str, chain: str, crl: str = "") -> str:
    """Returns `OK`, or why OpenSSL rejects the first certificate of `chain` for a TLS server."""
    (home / "trusted.pem").write_text(f"{trusted}\n{crl}\n")
    (home / "chain.pem").write_text(chain)
    command = ["openssl", "verify", "-purpose", "sslserver", "-trusted", "trusted.pem", "-untrusted", "chain.pem"]
    command += ["-crl_check", "-CRLfile", "trusted.pem"] if crl else []
    done = subprocess.run([*command, "chain.pem"], cwd=home, capture_output=True, text=True, check=False)
    return "OK" if done.returncode == 0 else done.stdout + done.stderr


def dns_names(chain: str) -> set[str]:
    extensions = x509.load_pem_x509_certificate(chain.encode()).extensions
    return set(extensions.get_extension_for_class(x509.SubjectAlternativeName).value.get_values_for_type(x509.DNSName))


def check_agent(program: Path, home: Path, root: Caller, granted: Callable[..., Caller], until: Until) -> None:
    """The agent writes a certificate with its key and renews both, with a token that can only issue."""
    mount, bundle = f"agent-{program.name}", home / "bundle.pem"
    with authority(root, mount) as trusted:
        # The agent derives the time of renewal from the whole validity, which starts in the past.
        root.post(f"{mount}/roles/web", {**ROLE, "not_before_duration": "1s"}).expect_done()
        (home / "token").write_text(granted(f'path "{mount}/issue/web" {{ capabilities = ["update"] }}').token or "")
        (home / "agent.hcl").write_text(AGENT.replace("ADDRESS", root.address).replace("MOUNT", mount))
        seen: list[bytes] = []
        with started(home, program, "agent", "-config=agent.hcl"):
            for _ in range(2):
                until(lambda: bundle.exists() and bundle.read_bytes() not in seen)
                seen.append(pem := bundle.read_bytes())
                assert verify(home, trusted, pem.decode()) == "OK"
                key = serialization.load_pem_private_key(pem, None)
                assert key.public_key() == x509.load_pem_x509_certificate(pem).public_key()
        assert len({x509.load_pem_x509_certificate(pem).serial_number for pem in seen}) == len(seen)
