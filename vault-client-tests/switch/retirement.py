"""Moves every mount of the new vault and destroys everything. No leased credential may work afterwards."""

import json
import re
import shutil
import ssl
import subprocess
from pathlib import Path

from caller import Caller, token_of
from differential.postgres import BINARIES, Postgres
from fake_aws import Moto
from switch import certificates
from switch.site import Site

Credential = dict[str, str]

# The two mounts that cannot move.
BUILT_IN = {"secret/", "auth/token/"}
READS = ("legacy/shop", "transit/keys/orders", "totp/keys/shop", "ssh/config/ca", "pki/cert/ca", "pki-root/cert/ca")
NO_DELETIONS = {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "iam:Delete*", "Resource": "*"}]}


class Retirement:
    def __init__(self, site: Site, database: Postgres, moto: Moto) -> None:
        self.site = site
        self.database = database
        self.moto = moto
        self.tls = ssl.create_default_context(cafile=site.pki.certificate("ca"))
        self.admin = Caller(site.new, (site.home / "admin-token").read_text().strip(), tls=self.tls)
        self.own_key = moto.engine_config("engine", "iam:ListUsers")
        self.accounts: list[Credential] = []
        self.keys: list[Credential] = []
        self.certificates: list[str] = []

    def run(self) -> None:
        self._extend()
        self._move_away_and_back()
        self._move_with_terraform()
        assert all(map(self._aws_accepts, self.keys))
        assert self._certificate_states() == {"good"}
        self._destroy_while_aws_refuses()
        self.site.run("terraform destroy -auto-approve")
        self._check_nothing_works()

    def _extend(self) -> None:
        shutil.copy(Path(__file__).with_name("retirement.tf"), self.site.home)
        self.site.variables |= {"aws": json.dumps(self.own_key), "allows_deletion": "true"}
        self.site.run("terraform apply -auto-approve")
        # Terraform does not manage this root, so the restored mount can show what it revoked.
        root = self.admin.post("workers/root/generate/internal", {"common_name": "Workers", "key_type": "ec"}).data()
        (self.site.home / "workers.pem").write_text(root["certificate"])
        routes = {"issuing_certificates": "ca", "crl_distribution_points": "crl", "ocsp_servers": "ocsp"}
        urls = {name: f"{self.site.new}/v1/workers/{route}" for name, route in routes.items()}
        self.admin.post("workers/config/urls", urls).expect_done()
        self._take_leases("")

    def _move_away_and_back(self) -> None:
        before = {path: self.admin.get(path).data() for path in READS}
        moves = {
            path: path.replace("auth/", "auth/moved-") if path.startswith("auth/") else f"moved-{path}"
            for path in sorted(self._mounts() - BUILT_IN)
        }
        for old, new in moves.items():
            self._move(old, new)
        assert self._mounts() == BUILT_IN | set(moves.values())
        assert {path: self.admin.get(f"moved-{path}").data() for path in READS} == before
        self._log_in("moved-{}")
        self._take_leases("moved-")
        for old, new in moves.items():
            self._move(new, old)
        self.site.run("terraform plan -detailed-exitcode")

    def _move_with_terraform(self) -> None:
        self.site.variables |= {"suffix": "-2"}
        self.site.run("terraform apply -auto-approve; terraform plan -detailed-exitcode")
        self.keys.append(self.admin.get("aws-2/creds/user").data())
        self.accounts += [caller.get("reports/creds/reader").data() for caller in self._log_in("{}-2")]
        assert all(map(self._database_accepts, self.accounts))

    def _destroy_while_aws_refuses(self) -> None:
        """The first run also stops at a connection with leases. The second reads a mount that is disabled by then."""
        policy = {"UserName": "engine", "PolicyName": "outage"}
        self.moto.call("iam:PutUserPolicy", **policy, PolicyDocument=json.dumps(NO_DELETIONS))
        outputs = [" ".join(self.site.run("! terraform destroy -auto-approve 2>&1").split()) for _ in range(2)]
        for output in outputs:
            assert f"{len(self.keys)} leases are not revoked yet" in output, output
            assert "aws_key: Destroying" not in output, output
        self.moto.call("iam:DeleteUserPolicy", **policy)
        assert 'connection "jobs": it has leases' in outputs[0], outputs[0]
        for command in re.findall("`(hyperion-vault lease .*?)`", outputs[0]):
            self.site.run(f"{command} --yes")

    def _check_nothing_works(self) -> None:
        assert not any(map(self._aws_accepts, [self.own_key, *self.keys]))
        assert not any(map(self._database_accepts, self.accounts))
        assert self._mounts() == {"auth/token/"}
        assert self.admin.get("sys/leases/status").data()["lease_count"] == 0
        self.site.run("hyperion-vault mount restore workers")
        assert self._certificate_states() == {"revoked"}
        print(f"ended {len(self.accounts)} accounts, {len(self.keys)} keys and {len(self.certificates)} certificates")

    def _mounts(self) -> set[str]:
        return {*self.admin.get("sys/mounts").data(), *(f"auth/{path}" for path in self.admin.get("sys/auth").data())}

    def _move(self, old: str, new: str) -> None:
        self.admin.post("sys/remount", {"from": old, "to": new}).expect_status(200)

    def _log_in(self, path: str) -> list[Caller]:
        logins = {
            f"{path.format('approle')}/login": json.loads(self.site.run("terraform output -json approle")),
            f"{path.format('userpass')}/login/ada": {"password": self.site.variables["password"]},
        }
        anyone = self.admin.with_token(None)
        return [anyone.with_token(token_of(anyone.post(f"auth/{route}", body))) for route, body in logins.items()]

    def _take_leases(self, prefix: str) -> None:
        for _ in range(3):
            self.keys.append(self.admin.get(f"{prefix}aws/creds/user").data())
            self.accounts.append(self.admin.get(f"{prefix}database/creds/job").data())
            self.accounts.append(self.admin.get(f"{prefix}reports/creds/reader").data())
        issued = self.admin.post(f"{prefix}workers/issue/worker", {"common_name": "worker.example.test"})
        self.certificates.append(issued.data()["certificate"])

    def _certificate_states(self) -> set[str]:
        return {certificates.verify(each, self.site.home / "workers.pem", self.tls) for each in self.certificates}

    def _aws_accepts(self, key: Credential) -> bool:
        signature = ["--aws-sigv4", "aws:amz:us-east-1:iam", "-u", f"{key['access_key']}:{key['secret_key']}"]
        command = ["curl", "-sS", "--noproxy", "*", *signature, "-d", "Action=ListUsers", f"{self.moto.address}/"]
        answer = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        assert "ListUsersResult" in answer or "InvalidClientTokenId" in answer, answer
        return "ListUsersResult" in answer

    def _database_accepts(self, account: Credential) -> bool:
        command = [str(BINARIES / "psql"), "-Xwc", "SELECT 1", f"host=127.0.0.1 port={self.database.port}"]
        settings = {"PGUSER": account["username"], "PGPASSWORD": account["password"], "PGDATABASE": "postgres"}
        done = subprocess.run(command, env=settings, capture_output=True, text=True, check=False)
        assert done.returncode == 0 or "authentication failed" in done.stderr, done.stderr
        return done.returncode == 0
