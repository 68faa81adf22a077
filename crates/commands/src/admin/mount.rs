//! `hyperion-vault mount`: the mounts of KV and other secrets engines.

use anyhow::{bail, ensure};
use clap::{Args, Subcommand, value_parser};
use hyperion_vault_admin::{Admin, MountSettings, MountType};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;

use super::{Confirmation, NOTHING_TO_CHANGE, administer, details, report_path, say, warn};
use crate::duration::parse_secs;
use crate::output::{self, Format, or_dash, table, whole_secs};
use crate::remote::Remote;

const KV: &str = "kv";
const PKI: &str = "pki";

/// Manage mounts: separate namespaces for secrets, and other secrets engines
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount create team/kv")]
pub struct MountArgs {
    #[command(subcommand)]
    command: MountCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum MountCommand {
    Create(CreateMount),
    List(ListMounts),
    Show(ShowMount),
    Edit(EditMount),
    Move(MoveMount),
    Disable(DisableMount),
    Restore(RestoreMount),
    Delete(DeleteMount),
}

/// Create a KV mount, or enable a secrets engine.
///
/// A role reaches an additional mount only through rules with a full path. Select it in other commands with --mount.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mount create team/kv --description 'Team A' --max-versions 20
  hyperion-vault mount create legacy --kv-version 1
  hyperion-vault mount create database --type database --default-ttl 1h")]
struct CreateMount {
    /// Mount path
    path: String,
    /// Type of secrets engine: kv, or one that `path-help` lists
    #[arg(long = "type", value_name = "TYPE", default_value = KV)]
    kind: String,
    /// KV version; version 1 keeps only the current value
    #[arg(long, value_name = "1|2", default_value_t = 2, value_parser = value_parser!(u8).range(1..=2))]
    kv_version: u8,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Settings {
    /// Description of the mount
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Number of versions that a secret keeps; 0 selects the default
    #[arg(long, value_name = "NUMBER")]
    max_versions: Option<u64>,
    /// Require writes to name the version that they replace
    #[arg(long, value_name = "BOOL")]
    cas_required: Option<bool>,
    /// Soft-delete each new version after this time, such as 30d; 0 keeps versions
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    delete_version_after: Option<u64>,
    /// Lifetime of a lease whose role sets none; 0 selects the default
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    default_ttl: Option<u64>,
    /// Limit on the lifetime of a lease, including renewals; 0 selects the default
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    max_ttl: Option<u64>,
}

/// List mounts.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mount list
  hyperion-vault mount list --disabled")]
struct ListMounts {
    /// List the disabled mounts that can still be restored
    #[arg(long)]
    disabled: bool,
    #[command(flatten)]
    format: Format,
}

/// Show a mount's settings.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount show team/kv")]
struct ShowMount {
    /// Mount path
    path: String,
    #[command(flatten)]
    format: Format,
}

/// Change a mount's settings or KV version.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mount edit team/kv --cas-required true
  hyperion-vault mount edit legacy --upgrade
  hyperion-vault mount edit secret --kv-version 1")]
struct EditMount {
    /// Mount path
    path: String,
    #[command(flatten)]
    settings: Settings,
    /// Upgrade to KV version 2. This changes the paths for clients and policies, and cannot be undone
    #[arg(long)]
    upgrade: bool,
    /// KV version for Vault clients and policies. Only the built-in mount can change to version 1
    #[arg(long, value_name = "1|2", conflicts_with = "upgrade", value_parser = value_parser!(u8).range(1..=2))]
    kv_version: Option<u8>,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

/// Move a mount and its secrets to another path.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount move team/kv teams/a --yes")]
struct MoveMount {
    /// Current path
    from: String,
    /// New path
    to: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Disable a mount recoverably.
///
/// Its secrets become unavailable. The server deletes them after VAULT_DELETED_KEEP_SECS, 30 days by default. The
/// command waits for the mount's leases to be revoked. If some are left, it fails and says how to finish.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount disable legacy --yes")]
struct DisableMount {
    /// Mount path
    path: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Restore a disabled mount with its secrets.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount restore legacy --to legacy-old")]
struct RestoreMount {
    /// Former path, or an ID from `mount list --disabled`
    mount: String,
    /// Restore at this path instead of the former one
    #[arg(long, value_name = "PATH")]
    to: Option<String>,
}

/// Permanently delete a disabled mount and its secrets.
///
/// Disable the mount first. An enabled mount is never deleted.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mount delete legacy --yes")]
struct DeleteMount {
    /// Former path, or an ID from `mount list --disabled`
    mount: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn run(args: &MountArgs) -> anyhow::Result<()> {
    administer(&args.remote, async |admin| match &args.command {
        MountCommand::Create(args) => {
            admin.create_mount(&args.path, args.mount_type()?, &args.settings.change()).await?;
            report_path(&args.format, "created mount", &args.path)
        }
        MountCommand::List(args) if args.disabled => list_disabled(admin, &args.format).await,
        MountCommand::List(args) => list(admin, &args.format).await,
        MountCommand::Show(args) => details::show(
            &args.format,
            &admin.mount(&args.path).await?,
            &["path", "type", "version", "description"],
        ),
        MountCommand::Edit(args) => edit(admin, args).await,
        MountCommand::Move(args) => relocate(admin, args).await,
        MountCommand::Disable(args) => disable(admin, args).await,
        MountCommand::Restore(args) => restore(admin, args).await,
        MountCommand::Delete(args) => delete(admin, args).await,
    })
}

impl CreateMount {
    fn mount_type(&self) -> anyhow::Result<MountType<'_>> {
        // Vault's other names for KV mounts would override --kv-version.
        ensure!(
            !matches!(self.kind.as_str(), "generic" | "kv-v1" | "kv-v2"),
            "use --type kv with --kv-version"
        );
        if self.kind == KV {
            return Ok(MountType::Kv { version: self.kv_version });
        }
        ensure!(self.kv_version == 2, "--kv-version applies only to --type kv");
        Ok(MountType::Engine(&self.kind))
    }
}

impl Settings {
    fn change(&self) -> MountSettings {
        MountSettings {
            description: self.description.clone(),
            max_versions: self.max_versions,
            cas_required: self.cas_required,
            delete_version_after_secs: self.delete_version_after,
            default_ttl_secs: self.default_ttl,
            max_ttl_secs: self.max_ttl,
        }
    }
}

async fn list(admin: &Admin, format: &Format) -> anyhow::Result<()> {
    output::print(format, &admin.mounts().await?, |mounts| {
        let rows = mounts.iter().map(|mount| {
            let description = Some(&mount.description).filter(|text| !text.is_empty());
            [mount.path.clone(), mount.kind.clone(), or_dash(mount.version), or_dash(description)]
        });
        table(["PATH", "TYPE", "KV VERSION", "DESCRIPTION"], rows)
    })
}

async fn list_disabled(admin: &Admin, format: &Format) -> anyhow::Result<()> {
    output::print(format, &admin.disabled_mounts().await?, |mounts| {
        let rows =
            mounts.iter().map(|mount| [mount.id.clone(), mount.path.clone(), whole_secs(&mount.purge_time)]);
        table(["ID", "PATH", "RESTORABLE UNTIL"], rows)
    })
}

async fn edit(admin: &Admin, args: &EditMount) -> anyhow::Result<()> {
    let path = &args.path;
    let settings = args.settings.change();
    let version = args.kv_version.or(args.upgrade.then_some(2));
    if version.is_none() && settings == MountSettings::default() {
        bail!(NOTHING_TO_CHANGE);
    }
    if let Some(version) = version.filter(|_| path.trim_matches('/') == BUILT_IN_MOUNT) {
        let route = if version == 1 { "secret/NAME" } else { "secret/data/NAME" };
        let warning = format!(
            "Vault clients, policies and rate limit quotas must then use {route}. Secrets keep their history."
        );
        args.confirmation.require(&warning, path)?;
    } else if version == Some(2) {
        let warning = format!(
            "The mount {path} will be upgraded to KV version 2, which cannot be undone. Clients and policies must \
             then use {path}/data/NAME."
        );
        args.confirmation.require(&warning, path)?;
    }
    admin.edit_mount(path, version, &settings).await?;
    report_path(&args.format, "updated mount", path)
}

async fn relocate(admin: &Admin, args: &MoveMount) -> anyhow::Result<()> {
    let MoveMount { from, to, confirmation } = args;
    let mount = admin.check_removable_mount(from).await?;
    warn_of_verifiers(from, mount.as_ref().map(|mount| mount.kind.as_str()));
    let warning =
        format!("The mount {from} will move to {to}. Clients and policies must then use the new path.");
    confirmation.require(&warning, from)?;
    admin.move_mount(from, to).await?;
    say(&format!("moved mount {from} to {to}; policies were not changed"))?;
    move_addresses(admin, from, to).await
}

/// Warns before a certificate authority leaves its path.
fn warn_of_verifiers(path: &str, kind: Option<&str>) {
    match kind {
        Some(PKI) => warn(&format!(
            "servers that check revocations at {path} will reject its certificates, and those of the CAs below it"
        )),
        Some("ssh") => warn(&format!(
            "servers that use {path} will get no more revocations or host certificates until you run `setup ssh` for them again"
        )),
        _ => {}
    }
}

/// The mount has already moved, so a failure is only a warning.
async fn move_addresses(admin: &Admin, from: &str, to: &str) -> anyhow::Result<()> {
    match admin.move_pki_addresses(from, to).await {
        Ok(true) => say(&format!("new certificates and ACME now use addresses below {to}"))?,
        Ok(false) => {}
        Err(error) => warn(&format!("correct the addresses in /{to}/config/cluster yourself: {error}")),
    }
    Ok(())
}

async fn disable(admin: &Admin, args: &DisableMount) -> anyhow::Result<()> {
    let path = &args.path;
    let mount = admin.check_removable_mount(path).await?;
    let kind = mount.as_ref().map(|mount| mount.kind.as_str());
    warn_of_verifiers(path, kind);
    let contents = match kind {
        Some(KV) => "Its secrets".to_owned(),
        kind => super::engines::contents(kind.unwrap_or_default()),
    };
    let warning = format!(
        "The mount {path} will be disabled. {contents} become unavailable, and are deleted unless you restore it in \
         time."
    );
    args.confirmation.require(&warning, path)?;
    admin.disable_mount(path).await?;
    say(&format!("disabled mount {path}; `mount list --disabled` shows how long it can be restored"))
}

async fn restore(admin: &Admin, args: &RestoreMount) -> anyhow::Result<()> {
    let mount = admin.disabled_mount(&args.mount).await?;
    admin.restore_mount(&mount, args.to.as_deref()).await?;
    let path = args.to.as_ref().or(Some(&mount.path).filter(|path| !path.is_empty()));
    say(&format!("restored mount {}", path.unwrap_or(&mount.id)))?;
    match &args.to {
        Some(to) if !mount.path.is_empty() => move_addresses(admin, &mount.path, to).await,
        _ => Ok(()),
    }
}

async fn delete(admin: &Admin, args: &DeleteMount) -> anyhow::Result<()> {
    let name = &args.mount;
    let found = admin.disabled_mount(&args.mount).await;
    let is_enabled = admin.has_mount(name).await;
    if found.as_ref().is_err_and(|error| error.is_not_found()) && is_enabled {
        bail!("the mount is enabled; disable it first with `mount disable`");
    }
    let mount = found?;
    if is_enabled {
        warn(&format!("the enabled mount at {name} is another one, and is not affected"));
    }
    let warning =
        format!("The disabled mount {name} and all its secrets or keys will be deleted permanently.");
    args.confirmation.require(&warning, name)?;
    admin.destroy_mount(&mount).await?;
    say(&format!("deleted disabled mount {name}"))
}
