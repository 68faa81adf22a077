//! `hyperion-vault user`: people who log in with a username and password.

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, Record, Relinked, Resource, USERPASS, UserIdentity};
use hyperion_vault_api::people::LinkRequest;
use serde::Serialize;

use super::access::remaining_access::{EndRemaining, Loss, Lost};
use super::details::{self, grants_table};
use super::invite::{self, InviteUser};
use super::password::PasswordSource;
use super::person::{self, AdminCredentials, PersonCommand};
use super::token_flags::{GrantEdits, NewGrants};
use super::{Confirmation, NOTHING_TO_CHANGE, administer, report, report_person, say, warn};
use crate::failure::{lacks_route, with_hint, with_upgrade_hint};
use crate::http_status::{DENIED, NOT_FOUND};
use crate::output::{self, Format, printable, report_error};
use crate::remote::Remote;

const LDAP: &str = "ldap";

/// Manage users who log in with a password, and disable or offboard anyone
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user create ada --policy shop --generate")]
pub struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
    /// Path of the auth method [default: userpass]
    #[arg(long, global = true)]
    path: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum UserCommand {
    Invite(InviteUser),
    Create(CreateUser),
    List(ListUsers),
    Show(ShowUser),
    Edit(EditUser),
    ResetPassword(ResetPassword),
    Delete(DeleteUser),
    Link(Link),
    Relink(Relink),
    #[command(flatten)]
    Person(PersonCommand),
}

/// Create a user.
///
/// The password comes from a prompt, a pipe or a file, or is generated. If the vault has no userpass auth method, one
/// is enabled.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user create ada --policy shop --generate
  hyperion-vault user create grace --role admin --password-file password.txt")]
struct CreateUser {
    /// Username
    name: String,
    #[command(flatten)]
    grants: NewGrants,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    format: Format,
}

/// List users with their own policies and roles.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user list")]
struct ListUsers {
    #[command(flatten)]
    format: Format,
}

/// Show a user's settings and groups.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user show ada")]
struct ShowUser {
    /// Username
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Change a user's policies, roles or token limits.
///
/// Removed roles, policies and addresses, and added `deny` rules, apply at once to the user's logins and their child tokens.
/// Other additions and a limit on uses apply from the next login, and new lifetimes from the next renewal. Named and orphan
/// tokens that the user has created keep their rights.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user edit ada --add-policy billing --remove-role shop")]
struct EditUser {
    /// Username
    name: String,
    #[command(flatten)]
    grants: GrantEdits,
    #[command(flatten)]
    ending: EndRemaining,
    #[command(flatten)]
    format: Format,
}

/// Set a new password for a user.
///
/// The user's logins end, with their child tokens, web UI sessions, leases and unopened shares.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user reset-password ada --generate")]
struct ResetPassword {
    /// Username
    name: String,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    format: Format,
}

/// Delete a user, and end the user's logins with their child tokens, leases and unopened shares.
///
/// The named tokens, orphan tokens and secret IDs that the user made belong to the vault, and go on working. If one of those is an
/// admin's, the command changes nothing until you keep or revoke it. Only an admin's token can check that.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user delete ada --yes")]
struct DeleteUser {
    /// Username
    name: String,
    #[command(flatten)]
    credentials: AdminCredentials,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Link two accounts of one person.
///
/// They then share their groups, roles, policies and second factors, and are disabled and offboarded together. Check first
/// that the same person controls both. A group that a provider reports for one account counts for the other for 7 days after
/// the provider last confirmed it. An LDAP directory is asked at every login and renewal.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user link ldap/ada oidc/ada@example.com
  hyperion-vault user link ldap/ada userpass/ada --different")]
struct Link {
    /// The account whose entity remains, as in `access people`
    name: String,
    /// The other account
    other: String,
    /// Record that they are different people, so that offboarding one no longer names the other
    #[arg(long)]
    different: bool,
}

/// Tie people to the LDAP or single sign-on accounts that have their names now.
///
/// People are known by the permanent ID of their account. Use this after rebuilding a directory, changing the issuer, or
/// creating an account again for the same person. They keep their entity, groups, second factors and user mapping.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user relink --all --path ldap
  hyperion-vault user relink ada --path ldap --username ada.king")]
struct Relink {
    /// The person's name, as in `access people`
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// The name of their current account, if it differs
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Everyone who has no ID yet, or one from an earlier directory
    #[arg(long, conflicts_with_all = ["name", "username"])]
    all: bool,
}

pub(super) fn run(args: &UserArgs) -> anyhow::Result<()> {
    let path = args.path.as_deref().unwrap_or(USERPASS);
    administer(&args.remote, async |admin| match &args.command {
        UserCommand::Invite(command) => invite::run(admin, path, command).await,
        UserCommand::Create(args) => create(admin, path, args).await,
        UserCommand::List(args) => {
            output::print(&args.format, &admin.users(path).await?, |all| grants_table(all))
        }
        UserCommand::Show(args) => show(admin, path, args).await,
        UserCommand::Edit(args) => edit(admin, path, args).await,
        UserCommand::ResetPassword(args) => reset_password(admin, path, args).await,
        UserCommand::Person(command) => person::run(admin.client(), args.path.as_deref(), command).await,
        UserCommand::Delete(args) => delete(admin, path, args).await,
        UserCommand::Link(command) => link(admin, args.path.as_deref(), command).await,
        UserCommand::Relink(command) => relink(admin, args.path.as_deref(), command).await,
    })
}

async fn link(admin: &Admin, path: Option<&str>, args: &Link) -> anyhow::Result<()> {
    let request = LinkRequest {
        name: path.map_or_else(|| args.name.clone(), |path| format!("{path}/{}", args.name)),
        other: args.other.clone(),
        different: args.different,
    };
    admin.client().clone().on_person(report_person).link_people(&request).await.map_err(with_hint)?;
    let result = if args.different { "different people" } else { "one person" };
    say(&format!("{} and {} are {result}", request.name, request.other))
}

async fn relink(admin: &Admin, path: Option<&str>, args: &Relink) -> anyhow::Result<()> {
    let Some(name) = args.name.as_deref().filter(|_| !args.all) else {
        return relink_all(admin, path.unwrap_or(LDAP)).await;
    };
    // A username has no slash.
    let (path, name) = name.rsplit_once('/').map_or((path, name), |(path, name)| (Some(path), name));
    let person = admin.find_person(path, LDAP, name).await?;
    admin.relink(&person, args.username.as_deref()).await?;
    say(&format!("relinked {}", person.full_name))
}

async fn relink_all(admin: &Admin, path: &str) -> anyhow::Result<()> {
    let Relinked { changed, replaced, missing, total } = admin.relink_stale(path).await?;
    for (names, cause) in [
        (replaced, "another account has their name; if it is theirs, run `user relink NAME`"),
        (
            missing,
            "the directory has no such user; if they were renamed, run `user relink NAME --username NEW`",
        ),
    ] {
        if !names.is_empty() {
            warn(&format!("skipped {}: {cause}", names.join(", ")));
        }
    }
    let names = if changed.is_empty() { String::new() } else { format!(": {}", changed.join(", ")) };
    say(&format!("relinked {} of {total} people{names}", changed.len()))
}

async fn create(admin: &Admin, path: &str, args: &CreateUser) -> anyhow::Result<()> {
    let user = Resource::user(path, &args.name)?;
    let needs_method = admin.check_new_user(&user).await?;
    let password = args.password.read()?;
    if needs_method {
        admin.enable_userpass(path).await?;
        report_error(&printable(&format!("enabled the userpass auth method at {path}")));
    }
    admin.create_user(&user, &password, &args.grants.change()).await?;
    report_user(path, &user);
    args.password.report(&args.format, "created", &user, &password)
}

async fn show(admin: &Admin, path: &str, args: &ShowUser) -> anyhow::Result<()> {
    #[derive(Serialize)]
    struct User {
        #[serde(flatten)]
        record: Record,
        #[serde(flatten)]
        identity: Option<UserIdentity>,
    }
    let record = admin.record(&Resource::user(path, &args.name)?).await?;
    let identity = admin.user_identity(path, &args.name).await?;
    if identity.is_none() {
        warn("groups are not shown; the token needs read on sys/auth and update on identity/lookup/entity");
    }
    details::show(
        &args.format,
        &User { record, identity },
        &["name", "token_policies", "token_roles", "groups"],
    )
}

async fn edit(admin: &Admin, path: &str, args: &EditUser) -> anyhow::Result<()> {
    let user = Resource::user(path, &args.name)?;
    let change = args.grants.change();
    if change.is_empty() {
        bail!(NOTHING_TO_CHANGE);
    }
    let replaces_list = change.roles.set.is_some() || change.policies.set.is_some();
    // A token may be allowed to write a user without reading it.
    let before = if replaces_list { admin.record(&user).await.ok() } else { None };
    admin.edit_user(&user, &change).await?;
    report_user(path, &user);
    report(&args.format, "updated", &user)?;
    let held = |key| before.as_ref().and_then(|record| record.strings(key)).unwrap_or_default();
    let lost =
        Lost::by_edit((&change.roles, held("token_roles")), (&change.policies, held("token_policies")));
    let loss = Loss { is_group: false, name: format!("{path}/{}", user.name()), lost };
    args.ending.follow_up(admin.client(), &loss).await
}

async fn reset_password(admin: &Admin, path: &str, args: &ResetPassword) -> anyhow::Result<()> {
    let user = Resource::user(path, &args.name)?;
    admin.reject_missing(&user).await?;
    let password = args.password.read()?;
    admin.set_password(&user, &password).await?;
    report_user(path, &user);
    args.password.report(&args.format, "reset the password of", &user, &password)
}

async fn delete(admin: &Admin, path: &str, args: &DeleteUser) -> anyhow::Result<()> {
    let user = Resource::user(path, &args.name)?;
    admin.reject_missing(&user).await?;
    let warning = format!(
        "The {user} will be deleted. The user's logins and web UI sessions will be revoked. To list the secrets that they \
         know, use `user offboard` first."
    );
    args.confirmation.require(&warning, user.name())?;
    let request = args.credentials.request(format!("{}/{}", path.trim_matches('/'), user.name()));
    match admin.client().prepare_deletion(&request).await {
        Ok(()) => {}
        // A help desk may delete users, but cannot see credentials. The previous release lacks the route.
        Err(error)
            if !args.credentials.is_given()
                && (lacks_route(&error) || matches!(error.status(), Some(DENIED | NOT_FOUND))) => {}
        Err(error) => return Err(with_upgrade_hint(error)),
    }
    admin.remove(&user).await?;
    say(&format!("deleted {user}"))?;
    report_user(path, &user);
    Ok(())
}

pub(super) fn report_user(path: &str, user: &Resource) {
    report_person(&format!("{}/{}", path.trim_matches('/'), user.name()));
}
