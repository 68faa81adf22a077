//! The files that `setup ssh` prints for a server. Its scripts need only `sh` and `curl`.

use std::path::Path;

use hyperion_vault_admin::SshHost;
use serde::Serialize;
use serde_json::json;

use crate::input::read_pem;
use crate::remote::PEM_BYTES_MAX;

pub(super) const LOGIN_PATH: &str = "/etc/ssh/vault-login.json";

const SSHD_CONFIG: &str = "TrustedUserCAKeys /etc/ssh/vault-trusted_keys\nRevokedKeys /etc/ssh/vault-krl\n";
const HOST_SSHD_CONFIG: &str = "HostCertificate /etc/ssh/ssh_host_ed25519_key-cert.pub\n";
const CRONTAB: &str = "* * * * * root sh /etc/ssh/vault-sync\n";
const HOST_CRONTAB: &str =
    "@daily root sh /etc/ssh/vault-renew\n@reboot root sleep 60 && sh /etc/ssh/vault-renew\n";

const PRELUDE: &str = r#"set -eu
ca=${VAULT_CACERT:+$(realpath "$VAULT_CACERT")}
cd "$(dirname "$0")"
[ -n "$ca" ] || [ ! -e vault-ca.pem ] || ca=vault-ca.pem
request() { curl -sS --max-time 8 ${ca:+--cacert "$ca"} "$@"; }
"#;
/// sshd refuses every key if its revocation list is damaged, so only a complete download replaces a file.
const SYNC: &str = r#"for file in krl trusted_keys; do
  for url in @URLS@; do
    status=$(request -w '%{http_code}' -o "vault-$file.new" "$url/$file") || continue
    [ "$status" = 200 ] || continue
    [ "$file" != krl ] || [ "$(head -c 6 vault-krl.new)" = SSHKRL ] || continue
    mv "vault-$file.new" "vault-$file"
    continue 2
  done
  echo "failed to fetch $file from the vault" >&2
  exit 1
done
"#;
/// The token reaches `curl` through a pipe, because other users can read its arguments.
const RENEW: &str = r#"field() { printf '%s\n' "$answer" | sed -n 's/.*"'"$1"'":"\([^"\]*\).*/\1/p'; }
is_valid_now() {
  dates=$(printf '%s\n' "$details" | sed -n 's/^ *Valid: from //p' | tr -cd '0-9 ')
  now=$(date -u +%Y%m%d%H%M%S)
  [ "${dates%% *}" -le "$now" ] && [ "$now" -lt "${dates##* }" ]
}
key=ssh_host_ed25519_key
public=$(cut -d ' ' -f 1,2 $key.pub)
body='{"cert_type":"host","valid_principals":"@HOST@","public_key":"'$public'"}'
for url in @URLS@; do
  answer=$(request -d @vault-login.json "$url"@LOGIN@) || continue
  token=$(field client_token)
  [ -n "$token" ] || continue
  answer=$(printf 'header = "X-Vault-Token: %s"\n' "$token" | request -K - -d "$body" "$url"@SIGN@) || continue
  field signed_key > vault-cert.new
  details=$(TZ=UTC0 ssh-keygen -L -f vault-cert.new 2> /dev/null) || continue
  if ! is_valid_now; then
    echo "the certificate from $url is not valid now: check the clocks of this host and the vault" >&2
    continue
  fi
  mv vault-cert.new $key-cert.pub
  [ ! -s /run/sshd.pid ] || kill -HUP "$(cat /run/sshd.pid)"
  exit 0
done
echo "failed to renew the host certificate: $(printf '%s\n' "$answer" | grep '"errors"')" >&2
exit 1
"#;

#[derive(Serialize)]
pub(super) struct File {
    pub(super) path: &'static str,
    pub(super) content: String,
}

pub(super) struct Server<'a> {
    pub(super) addresses: &'a [String],
    pub(super) mount: &'a str,
    /// The CAs of the vault's own certificate, or empty for the system's.
    pub(super) authorities: &'a str,
    pub(super) host: Option<&'a SshHost>,
}

impl Server<'_> {
    pub(super) fn files(&self) -> Vec<File> {
        let file = |path, parts: &[&str]| File { path, content: parts.concat() };
        let for_host = |text| if self.host.is_some() { text } else { "" };
        let sync = SYNC.replace("@URLS@", &self.urls(&format!("/v1/{}", self.mount)));
        let mut files = vec![
            file("/etc/ssh/vault-sync", &[PRELUDE, &sync]),
            file("/etc/cron.d/vault-ssh", &[CRONTAB, for_host(HOST_CRONTAB)]),
            file("/etc/ssh/sshd_config.d/vault.conf", &[SSHD_CONFIG, for_host(HOST_SSHD_CONFIG)]),
        ];
        if !self.authorities.is_empty() {
            files.push(file("/etc/ssh/vault-ca.pem", &[self.authorities]));
        }
        if let Some(host) = self.host {
            let renew = RENEW
                .replace("@HOST@", &host.name)
                .replace("@LOGIN@", &quoted(&host.login_path))
                .replace("@SIGN@", &quoted(&host.sign_path))
                .replace("@URLS@", &self.urls("/v1/"));
            let login = json!({"role_id": host.name, "secret_id": host.secret_id.expose()});
            files.push(file("/etc/ssh/vault-renew", &[PRELUDE, &renew]));
            files.push(file(LOGIN_PATH, &[&login.to_string(), "\n"]));
        }
        files
    }

    fn urls(&self, path: &str) -> String {
        let url = |address: &String| quoted(&format!("{}{path}", address.trim_end_matches('/')));
        Vec::from_iter(self.addresses.iter().map(url)).join(" ")
    }
}

/// Makes a part of a URL one word for the shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "%27"))
}

/// Returns only the certificates of a PEM file, which may also hold a private key.
pub(super) fn certificates_in(path: &Path) -> anyhow::Result<String> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let pem = read_pem(path, PEM_BYTES_MAX)?;
    let text = String::from_utf8_lossy(&pem);
    let bodies = text.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    Ok(bodies.flat_map(|(body, _)| [BEGIN, body, END, "\n"]).collect())
}
