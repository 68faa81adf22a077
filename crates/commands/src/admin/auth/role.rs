//! `auth role`: login roles, which decide who can log in and which token they get.

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, Resource};

use crate::admin::assignments::Assignments;
use crate::admin::details::{self, grants_table};
use crate::admin::token_flags::{GrantEdits, NewGrants};
use crate::admin::{Confirmation, NOTHING_TO_CHANGE, report};
use crate::output::{self, Format};

/// Manage login roles, which decide who can log in and which token they get
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth role create approle shop --policy shop secret_id_ttl=10m")]
pub(super) struct LoginRoleArgs {
    #[command(subcommand)]
    command: LoginRoleCommand,
}

#[derive(Subcommand)]
enum LoginRoleCommand {
    Create(CreateLoginRole),
    List(ListLoginRoles),
    Show(ShowLoginRole),
    Edit(EditLoginRole),
    Delete(DeleteLoginRole),
}

#[derive(Args)]
struct LoginRole {
    /// Path of the auth method
    path: String,
    /// Name of the login role
    name: String,
}

/// Create a login role.
///
/// The fields restrict who can log in, and depend on the type of the auth method.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault auth role create approle shop --role shop secret_id_ttl=10m secret_id_num_uses=1
  hyperion-vault auth role create github shop --policy shop --ttl 15m user_claim=sub \\
    bound_audiences=https://vault.example \\
    bound_claims.repository=org/shop bound_claims.ref=refs/heads/main
  hyperion-vault auth role create kubernetes shop --policy shop audience=vault \\
    bound_service_account_names=shop bound_service_account_namespaces=prod
  hyperion-vault auth role create aws shop --policy shop \\
    bound_iam_principal_arn=arn:aws:iam::123456789012:role/shop
  hyperion-vault auth role create cert shop --policy shop certificate=@ca.pem \\
    'allowed_dns_sans=*.shop.example'")]
struct CreateLoginRole {
    #[command(flatten)]
    login_role: LoginRole,
    #[command(flatten)]
    fields: Assignments,
    #[command(flatten)]
    grants: NewGrants,
    #[command(flatten)]
    format: Format,
}

/// List the login roles of an auth method.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth role list github")]
struct ListLoginRoles {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    format: Format,
}

/// Show a login role.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth role show github shop")]
struct ShowLoginRole {
    #[command(flatten)]
    login_role: LoginRole,
    #[command(flatten)]
    format: Format,
}

/// Change a login role.
///
/// Fields that you don't name are kept. KEY.NAME=VALUE changes one key of an object such as bound_claims, and
/// KEY.NAME:=null removes it. The role's tokens lose a removed policy or role at once, and clients get an
/// added one at their next login.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth role edit github shop bound_claims.ref=refs/heads/release")]
struct EditLoginRole {
    #[command(flatten)]
    login_role: LoginRole,
    #[command(flatten)]
    fields: Assignments,
    #[command(flatten)]
    grants: GrantEdits,
    #[command(flatten)]
    format: Format,
}

/// Delete a login role and revoke its tokens.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth role delete github shop --yes")]
struct DeleteLoginRole {
    #[command(flatten)]
    login_role: LoginRole,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl LoginRole {
    async fn locate(&self, admin: &Admin) -> anyhow::Result<Resource> {
        Ok(admin.login_role(&self.path, &self.name).await?)
    }
}

pub(super) async fn run(admin: &Admin, args: &LoginRoleArgs) -> anyhow::Result<()> {
    match &args.command {
        LoginRoleCommand::Create(args) => {
            let role = args.login_role.locate(admin).await?;
            admin.create(&role, &args.grants.change(), args.fields.settings()?).await?;
            report(&args.format, "created", &role)
        }
        LoginRoleCommand::List(args) => {
            output::print(&args.format, &admin.login_roles(&args.path).await?, |all| grants_table(all))
        }
        LoginRoleCommand::Show(args) => {
            let role = admin.record(&args.login_role.locate(admin).await?).await?;
            details::show(&args.format, &role, &["name", "token_policies", "token_roles"])
        }
        LoginRoleCommand::Edit(args) => edit(admin, args).await,
        LoginRoleCommand::Delete(args) => {
            let consequence = "Its tokens, and any secret IDs, will be revoked.";
            args.confirmation.remove(admin, &args.login_role.locate(admin).await?, consequence).await
        }
    }
}

async fn edit(admin: &Admin, args: &EditLoginRole) -> anyhow::Result<()> {
    let change = args.grants.change();
    let fields = args.fields.settings()?;
    if change.is_empty() && fields.is_empty() {
        bail!(NOTHING_TO_CHANGE);
    }
    let role = args.login_role.locate(admin).await?;
    admin.edit(&role, &change, fields).await?;
    report(&args.format, "updated", &role)
}
