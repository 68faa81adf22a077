"""Uses what a tool has configured. The playbook and the states describe the same setup."""

import subprocess

import hvac
from cryptography import x509
from cryptography.x509.verification import PolicyBuilder, Store

from differential import postgres

from .tools import Site


def check(site: Site) -> None:
    admin = hvac.Client(site.server.address, site.server.token)
    role_id = admin.auth.approle.read_role_id("app")["data"]["role_id"]
    secret_id = admin.auth.approle.generate_secret_id("app")["data"]["secret_id"]
    application = hvac.Client(site.server.address, "")
    application.auth.approle.login(role_id, secret_id)
    person = hvac.Client(site.server.address, "")
    person.auth.ldap.login("ada", "password-of-ada")
    for client in (application, person):
        secret = client.read("apps/data/web")["data"]
        assert (secret["data"], secret["metadata"]["version"]) == ({"password": "first-value"}, 1), secret
        assert client.read("legacy/web")["data"] == {"password": "second-value"}
        assert client.sys.get_capabilities(["apps/data/other"])["data"]["capabilities"] == ["deny"]
    for path in ("database/creds/app", "database/static-creds/report"):
        _check_account(site, application.read(path)["data"])
    _check_ca(admin, application)


def _check_account(site: Site, account: dict[str, str]) -> None:
    url = f"postgresql://{account['username']}@{site.variables['database_address']}"
    command = [str(postgres.BINARIES / "psql"), "--no-psqlrc", "-At", "--command=SELECT current_user", url]
    user = subprocess.check_output(command, env={"PGPASSWORD": account["password"]}, text=True)
    assert user.strip() == account["username"], user


def _check_ca(admin: hvac.Client, application: hvac.Client) -> None:
    for mount in ("root-ca", "pki"):
        assert len(admin.list(f"{mount}/keys")["data"]["keys"]) == 1, f"the CA at {mount} was created twice"
    issued = application.secrets.pki.generate_certificate("web", "app.example.com")["data"]
    texts = (admin.secrets.pki.read_ca_certificate("root-ca"), issued["issuing_ca"], issued["certificate"])
    root, intermediate, leaf = (x509.load_pem_x509_certificate(text.encode()) for text in texts)
    verifier = PolicyBuilder().store(Store([root])).build_server_verifier(x509.DNSName("app.example.com"))
    assert verifier.verify(leaf, [intermediate]) == [leaf, intermediate, root]
