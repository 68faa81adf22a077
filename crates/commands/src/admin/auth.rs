//! `hyperion-vault auth`: auth methods and their configuration.

mod role;
mod secret_id;
mod transition;

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, AuthMethod, AuthTuning, auth_contents, auth_types};

use super::assignments::Assignments;
use super::{Confirmation, NOTHING_TO_CHANGE, administer, details, report_path, say};
use crate::duration::parse_secs;
use crate::output::{self, Format, or_dash, table};
use crate::remote::Remote;

/// Manage auth methods, their login roles and AppRole secret IDs
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth create approle")]
pub struct AuthArgs {
    #[command(subcommand)]
    command: AuthCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum AuthCommand {
    Create(CreateMethod),
    List(ListMethods),
    Show(ShowMethod),
    Edit(EditMethod),
    Move(MoveMethod),
    Disable(DisableMethod),
    Role(role::LoginRoleArgs),
    SecretId(secret_id::SecretIdArgs),
    Transition(transition::TransitionArgs),
}

/// Enable and configure an auth method.
///
/// The fields are those of auth/PATH/config. If they are rejected, the method is not created.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault auth create approle
  hyperion-vault auth create github --type jwt \\
    oidc_discovery_url=https://token.actions.githubusercontent.com
  hyperion-vault auth create oidc oidc_discovery_url=https://issuer.example \\
    oidc_client_id=vault oidc_client_secret=-")]
struct CreateMethod {
    /// Path of the auth method, without auth/
    path: String,
    /// Type of the auth method [default: the path]
    #[arg(long = "type", value_name = "TYPE", value_parser = auth_types())]
    kind: Option<String>,
    #[command(flatten)]
    config: Assignments,
    #[command(flatten)]
    tuning: Tuning,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Tuning {
    /// Description of the auth method
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Initial lifetime of a token whose login role sets none; 0 selects the server's default
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    ttl: Option<u64>,
    /// Maximum lifetime of any token from this method
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    max_ttl: Option<u64>,
}

/// List auth methods.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth list")]
struct ListMethods {
    #[command(flatten)]
    format: Format,
}

/// Show an auth method and its configuration.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth show github")]
struct ShowMethod {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    format: Format,
}

/// Change an auth method's settings or configuration.
///
/// Fields that you don't name are kept, and KEY= clears one. The server never returns oidc_client_secret or
/// token_reviewer_jwt, so a change to such a configuration must supply that value again.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault auth edit github default_role=shop --max-ttl 1h
  hyperion-vault auth edit oidc oidc_client_secret=@secret.txt")]
struct EditMethod {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    config: Assignments,
    #[command(flatten)]
    tuning: Tuning,
    #[command(flatten)]
    format: Format,
}

/// Move an auth method to another path, and revoke its tokens.
///
/// Its users, login roles, secret IDs, group memberships and second factors stay valid. Policies are not changed, and a
/// warning names those that are affected.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth move github ci/github --yes")]
struct MoveMethod {
    /// Current path, without auth/
    from: String,
    /// New path, without auth/
    to: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Permanently remove an auth method with its users or login roles, and revoke its tokens.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth disable github --yes")]
struct DisableMethod {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn run(args: &AuthArgs) -> anyhow::Result<()> {
    administer(&args.remote, async |admin| match &args.command {
        AuthCommand::Create(args) => create(admin, args).await,
        AuthCommand::List(args) => {
            output::print(&args.format, &admin.auth_methods().await?, |all| methods_table(all))
        }
        AuthCommand::Show(args) => {
            let method = admin.auth_method_details(&args.path).await?;
            details::show(&args.format, &method, &["path", "type", "description"])
        }
        AuthCommand::Edit(args) => edit(admin, args).await,
        AuthCommand::Move(args) => relocate(admin, args).await,
        AuthCommand::Disable(args) => disable(admin, args).await,
        AuthCommand::Role(args) => role::run(admin, args).await,
        AuthCommand::Transition(args) => transition::run(admin, args).await,
        AuthCommand::SecretId(args) => secret_id::run(admin, args).await,
    })
}

impl Tuning {
    fn change(&self) -> AuthTuning {
        AuthTuning {
            description: self.description.clone(),
            default_ttl_secs: self.ttl,
            max_ttl_secs: self.max_ttl,
        }
    }
}

async fn create(admin: &Admin, args: &CreateMethod) -> anyhow::Result<()> {
    let from_path = auth_types().into_iter().find(|kind| *kind == args.path.trim_matches('/'));
    let kind = args.kind.as_deref().or(from_path);
    let kind = kind.with_context(|| format!("pass --type with one of {}", auth_types().join(", ")))?;
    admin.create_auth_method(&args.path, kind, &args.tuning.change(), &args.config.settings()?).await?;
    report_path(&args.format, "created auth method", &args.path)
}

async fn edit(admin: &Admin, args: &EditMethod) -> anyhow::Result<()> {
    let tuning = args.tuning.change();
    let config = args.config.settings()?;
    if tuning.is_empty() && config.is_empty() {
        bail!(NOTHING_TO_CHANGE);
    }
    admin.edit_auth_method(&args.path, &tuning, config).await?;
    report_path(&args.format, "updated auth method", &args.path)
}

async fn relocate(admin: &Admin, args: &MoveMethod) -> anyhow::Result<()> {
    let MoveMethod { from, to, confirmation } = args;
    if admin.auth_type(from).await?.as_deref() == Some("token") {
        bail!("the token auth method cannot be moved");
    }
    let warning = format!(
        "Moving the auth method {from} to {to} revokes all tokens and web UI sessions that it issued, with their \
         leases. Clients and policies must then use the new path."
    );
    confirmation.require(&warning, from)?;
    admin.move_auth_method(from, to).await?;
    say(&format!("moved auth method {from} to {to}; policies were not changed"))
}

async fn disable(admin: &Admin, args: &DisableMethod) -> anyhow::Result<()> {
    let path = &args.path;
    let contents = match admin.auth_type(path).await?.as_deref() {
        Some("token") => bail!("the token auth method cannot be disabled"),
        Some(kind) => auth_contents(kind),
        None => "configuration, users, login roles and secret IDs",
    };
    let warning = format!(
        "Disabling the auth method {path} permanently deletes its {contents}, and revokes all tokens and web UI \
         sessions that it issued. Enabling it again does not restore them, or its users' group memberships."
    );
    args.confirmation.require(&warning, path)?;
    admin.disable_auth_method(path).await?;
    say(&format!("disabled auth method {path}"))
}

fn methods_table(methods: &[AuthMethod]) -> String {
    let rows = methods.iter().map(|method| {
        let description = Some(&method.description).filter(|text| !text.is_empty());
        [method.path.clone(), method.kind.clone(), or_dash(description)]
    });
    table(["PATH", "TYPE", "DESCRIPTION"], rows)
}
