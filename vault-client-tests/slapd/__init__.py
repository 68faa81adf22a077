"""Runs OpenLDAP with the users and groups of entries.ldif."""

import contextlib
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import servers
from pki import Pki
from programs.installed import free_port

HERE = Path(__file__).resolve().parent
PROGRAM = "/usr/sbin/slapd"
# The configuration of an LDAP auth method, without `url`.
CONFIG = {
    "binddn": "cn=vault,dc=example,dc=org",
    "bindpass": "service-password",
    "userdn": "ou=people,dc=example,dc=org",
    "userattr": "uid",
    "groupdn": "ou=groups,dc=example,dc=org",
}


@contextlib.contextmanager
def running(scratch: Path, pki: Pki) -> Iterator[str]:
    """Yields the server's URL, which also accepts StartTLS."""
    home, url = scratch / "slapd", f"ldap://127.0.0.1:{free_port()}"
    home.mkdir()
    shutil.copy(pki.certificate("server"), home / "server.pem")
    shutil.copy(pki.key("server"), home / "server.key")
    settings = ["-f", str(HERE / "slapd.conf")]
    subprocess.run([PROGRAM, "-T", "add", *settings, "-l", str(HERE / "entries.ldif")], cwd=home, check=True)
    command = [PROGRAM, *settings, "-d", "none", "-h", url]
    with servers.running(command, {}, home, lambda log: url if "slapd starting" in log else None):
        yield url
