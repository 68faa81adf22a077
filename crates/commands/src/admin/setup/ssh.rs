//! `hyperion-vault setup ssh`: creates a CA, a role and a policy, and prints the files for a server.

mod files;
mod trust;

use anyhow::bail;
use clap::Args;
use hyperion_vault_admin::SshSetup;
use hyperion_vault_outbound::is_loopback;
use serde_json::json;

use self::files::{LOGIN_PATH, Server, certificates_in};
use crate::admin::administer;
use crate::duration::parse_secs;
use crate::output::{self, Format, printable, report_error};
use crate::remote::{Remote, block_on};

/// Set up SSH certificates for `hyperion-vault ssh`, and print the configuration for servers
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault setup ssh --users deploy,ubuntu
  hyperion-vault setup ssh --role personal --names-from userpass
  hyperion-vault setup ssh --host web1.example.com")]
pub(super) struct SshSetupArgs {
    /// The accounts on the servers that the role opens
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', required_unless_present_any = ["names_from", "host"])]
    users: Vec<String>,
    /// Lets each person use the account that has their name at this auth method
    #[arg(long, value_name = "PATH")]
    names_from: Option<String>,
    /// Also gives the server with this DNS name a login, with which it renews its own host certificate
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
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
    let is_exposed = |address: &&String| {
        !address.starts_with("https://") && !address.parse().is_ok_and(|url| is_loopback(&url))
    };
    if args.vault_url.is_empty()
        && let Some(address) = remote.addresses().iter().find(is_exposed)
    {
        bail!(
            "nothing was changed, because servers would fetch their trusted keys from {address}, and without HTTPS \
             anyone on the way can replace them; pass the vault's https:// address as --vault-url, or this one if the \
             network itself is encrypted"
        );
    }
    let mount = args.mount.trim_matches('/');
    let names_from = args.names_from.as_deref();
    let setup =
        SshSetup { mount, role: &args.role, users: &args.users, names_from, max_ttl_secs: args.max_ttl };
    let has_people = !args.users.is_empty() || names_from.is_some();
    let remote = &remote.clone().pinning(None)?;
    let pin = remote.pin()?;
    let from_file = remote.ca_file().filter(|_| pin.is_none()).as_deref().map(certificates_in).transpose()?;
    let mut created = Vec::new();
    let host = administer(remote, async |admin| {
        if has_people {
            created = admin.set_up_ssh(&setup).await?;
        }
        match &args.host {
            Some(name) => Ok(Some(admin.set_up_ssh_host(mount, name, &mut created).await?)),
            None => Ok(None),
        }
    })?;
    let authorities = from_file.or_else(|| Some(pin?.certificate()?.pem().to_owned())).unwrap_or_default();
    let authorities = block_on(trust::for_servers(authorities, &remote.addresses()))?;
    let addresses = if args.vault_url.is_empty() { remote.addresses() } else { args.vault_url.clone() };
    let files =
        Server { addresses: &addresses, mount, authorities: &authorities, host: host.as_ref() }.files();
    let policy = has_people.then(|| setup.policy_name());
    if !args.format.json {
        created.iter().for_each(|item| report_error(&printable(&format!("created {item}"))));
        print_next_steps(policy.as_deref(), host.is_some());
    }
    output::print(&args.format, &json!({"created": created, "policy": policy, "files": files}), |_| {
        Vec::from_iter(files.iter().map(|file| format!("# {}\n{}", file.path, file.content))).join("\n")
    })
}

fn print_next_steps(policy: Option<&str>, has_host: bool) {
    if let Some(policy) = policy {
        report_error(&format!("give people the policy {policy}"));
    }
    if has_host {
        report_error(&format!("install these files on that server only, and {LOGIN_PATH} with mode 600"));
        report_error("run `sh /etc/ssh/vault-renew` for its first certificate");
    } else {
        report_error("install these files on each server");
    }
    report_error(
        "run `sh /etc/ssh/vault-sync` before you add vault.conf and reload sshd, or sshd refuses all keys",
    );
}
