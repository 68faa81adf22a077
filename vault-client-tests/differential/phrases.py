"""The words that public clients look for in errors and warnings. If the reference says one, the vault must too."""

from typing import Any

from .step import Exchange, Response

# Each phrase, and who looks for it.
ERRORS = {
    "permission denied": "Nomad, Terraform, Vault's agent",
    "invalid token": "Vault's agent and proxy",
    "token not found": "Nomad",
    "lease is not renewable": "Nomad",
    "lease not found": "Nomad, Vault Secrets Operator",
    "invalid lease": "Terraform",
    "invalid accessor": "Terraform",
    "failed to find accessor entry": "Terraform",
    "No secret engine mount at": "Terraform",
    "No auth engine at": "Terraform",
    "cannot fetch sysview for path": "Go programs that check for a mount",
    "path is already in use": "setup scripts",
    "check-and-set parameter did not match the current version": "GitLab, Spring Vault",
    "wrapping token is not valid or does not exist": "Spring Vault",
    "SecretID is already registered": "setup scripts",
    "use import-version": "programs that import Transit keys",
    "encryption key not found": "programs that use Transit",
    "error checking jwks URL": "Nomad",
    "error checking oidc discovery URL": "setup programs",
}
WARNINGS = {
    "Invalid path for a versioned K/V secrets engine": "Ansible, Spinnaker, Kubernetes operators",
    "TTL value is capped": "programs that renew their token",
}
# GitLab and the Vault Secrets Operator compare the whole message.
WHOLE_ERRORS = ("check-and-set parameter did not match the current version", "lease not found")


def found_in(response: Response) -> set[str]:
    """Returns the phrases that a client would recognize."""
    # Vault reports an unknown secret ID accessor in `data`.
    error = f"{response.error} {response.section('data').get('error', '')}"
    return {
        *(phrase for phrase in ERRORS if phrase in error),
        *(phrase for phrase in WARNINGS if response.warns(phrase)),
        *(f"only {phrase}" for phrase in WHOLE_ERRORS if response.body.get("errors") == [phrase]),
    }


def mismatches(exchange: Exchange) -> dict[str, tuple[Any, Any]]:
    missing = found_in(exchange.openbao) - found_in(exchange.vault)
    if "/verify/" in exchange.step.path:
        # The reference says this when it verifies an HMAC, but clients look for it when they decrypt.
        missing.discard("encryption key not found")
    if not exchange.step.field("increment"):
        # The reference also says this at a login, but clients look for it when they ask for more time.
        missing.discard("TTL value is capped")
    return {f"phrase {phrase!r}": ("present", "absent") for phrase in sorted(missing)}
