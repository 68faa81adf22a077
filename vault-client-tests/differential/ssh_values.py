"""The symbols for the keys and certificates in the responses of the SSH engine."""

import re
import subprocess
from collections.abc import Iterator
from datetime import datetime

from .step import Object, Step


def find(step: Step, data: Object) -> Iterator[tuple[str, str]]:
    if "signed_key" in data:
        yield data["signed_key"], f"$certificate:{step.number}:{_describe(data['signed_key'])}"
        yield from ((data[name], f"${name}:{step.number}") for name in ("serial_number", "private_key") if name in data)
    elif step.method == "POST" and "public_key" in data and not step.path.startswith("ssh/issuer/"):
        # HashiCorp Vault has no issuers.
        if "issuer_id" in data:
            yield data["issuer_id"], f"$issuer:{step.number}"
        yield data["public_key"], f"$ca:{step.number}:{data['public_key'].split()[0]}"


def _describe(certificate: str) -> str:
    """Returns all but the keys and the serial number, with the validity as its length."""
    command = ["env", "TZ=UTC", "ssh-keygen", "-L", "-f", "-"]
    text = subprocess.run(command, input=certificate, capture_output=True, text=True, check=True).stdout
    start, end = map(datetime.fromisoformat, re.findall(r"Valid: from (\S+) to (\S+)", text)[0])
    return " ".join([*re.sub(r"SHA256:\S+|(Serial|Valid): .*", "", text).split(), str(end - start)])
