//! `hyperion-vault setup ssh`: creates a CA, a role and a policy, and prints the files for a server.

use clap::Args;
use hyperion_vault_admin::SshSetup;
use serde_json::json;

use crate::admin::administer;
use crate::duration::parse_secs;
use crate::output::{self, Format, printable, report_error};
use crate::remote::Remote;

const SSHD_CONFIG: &str = "TrustedUserCAKeys /etc/ssh/vault-trusted_keys\nRevokedKeys /etc/ssh/vault-krl\n";
const CRONTAB: &str = "* * * * * root sh /etc/ssh/vault-sync\n";
/// sshd refuses every key if its revocation list is damaged, so only a complete download replaces a file.
const SYNC: &str = r#"set -eu
cd "$(dirname "$0")"
for file in krl trusted_keys; do
  for url in URLS; do
    status=$(curl -sS --max-time 8 -w '%{http_code}' -o "vault-$file.new" "$url/$file") || continue
    [ "$status" = 200 ] || continue
    [ "$file" != krl ] || [ "$(head -c 6 vault-krl.new)" = SSHKRL ] || continue
    mv "vault-$file.new" "vault-$file"
    continue 2
  done
  echo "failed to fetch $file from the vault" >&2
  exit 1
done
"#;

/// Set up SSH certificates for `hyperion-vault ssh`, and print the configuration for servers
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault setup ssh --users deploy,ubuntu
  hyperion-vault setup ssh --role personal --names-from userpass")]
pub(super) struct SshSetupArgs {
    /// The accounts on the servers that the role opens
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', required_unless_present = "names_from")]
    users: Vec<String>,
    /// Lets each person use the account that has their name at this auth method
    #[arg(long, value_name = "PATH")]
    names_from: Option<String>,
    /// The name of the role
    #[arg(long, value_name = "NAME", default_value = "default")]
    role: String,
    /// The mount, which is created if it is missing
    #[arg(long, value_name = "PATH", default_value = "ssh")]
    mount: String,
    /// The longest lifetime of a certificate
    #[arg(long, value_name = "DURATION", value_parser = parse_secs, default_value = "1h")]
    max_ttl: u64,
    /// The addresses at which servers reach the vault [default: those that this command uses]
    #[arg(long, value_name = "URL,...", value_delimiter = ',')]
    vault_url: Vec<String>,
    #[command(flatten)]
    format: Format,
}

pub(super) fn run(args: &SshSetupArgs, remote: &Remote) -> anyhow::Result<()> {
    let (mount, names_from) = (args.mount.trim_matches('/'), args.names_from.as_deref());
    let setup =
        SshSetup { mount, role: &args.role, users: &args.users, names_from, max_ttl_secs: args.max_ttl };
    let created = administer(remote, async |admin| Ok(admin.set_up_ssh(&setup).await?))?;
    let addresses = if args.vault_url.is_empty() { remote.addresses() } else { args.vault_url.clone() };
    let urls = addresses
        .iter()
        .map(|address| format!("'{}/v1/{mount}'", address.trim_end_matches('/').replace('\'', "%27")));
    let sync = SYNC.replace("URLS", &Vec::from_iter(urls).join(" "));
    let files = [
        ("/etc/ssh/vault-sync", sync.as_str()),
        ("/etc/cron.d/vault-ssh", CRONTAB),
        ("/etc/ssh/sshd_config.d/vault.conf", SSHD_CONFIG),
    ];
    if addresses.iter().any(|address| !address.starts_with("https://")) {
        report_error(
            "warning: without HTTPS, anyone between a server and the vault can replace the trusted keys",
        );
    }
    let policy = setup.policy_name();
    if !args.format.json {
        created.iter().for_each(|item| report_error(&printable(&format!("created {item}"))));
        report_error(&format!("give people the policy {policy}, and install these files on each server"));
        report_error(
            "run `sh /etc/ssh/vault-sync` before you add the last file and reload sshd, or sshd refuses all keys",
        );
    }
    let listed = files.map(|(path, content)| json!({"path": path, "content": content}));
    output::print(&args.format, &json!({"created": created, "policy": policy, "files": listed}), |_| {
        files.map(|(path, content)| format!("# {path}\n{content}")).join("\n")
    })
}
