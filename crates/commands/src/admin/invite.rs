//! `hyperion-vault user invite`: prints a one-time link at which a new user sets up their login.

use clap::{ArgGroup, Args};
use hyperion_vault_admin::{Admin, Body, Resource};
use hyperion_vault_api::invitations::{InvitationRequest, IssuedInvitation};
use hyperion_vault_api::owners::ProjectInvitationRequest;
use hyperion_vault_core::server_ca::{CaFingerprint, invitation_notes};
use zeroize::Zeroizing;

use super::token_flags::NewGrants;
use crate::duration::parse_secs;
use crate::failure::with_upgrade_hint;
use crate::output::{Format, printable, report_error, secret_line};
use crate::project::{IN_PROJECT, Levels, Scope};

/// The longest lifetime of a share.
const LIFETIME_SECS_MAX: u64 = 7 * 86_400;

/// Invite a new user with a one-time link.
///
/// At the link, they choose a password and enroll a second factor. Only the link goes to standard output. Until they have
/// a password, inviting them again replaces the link, and `user delete` withdraws it. The first invitation sets up the
/// userpass auth method, and a group and an MFA enforcement named invited-users.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user invite ada --role shop-dev,shop-staging
  hyperion-vault user invite ada --in shop --write dev --read staging")]
#[command(group(
    ArgGroup::new("unconfined")
        .args(["role", "policy", "ttl", "max_ttl", "allow_ip", "mfa_method"])
        .multiple(true)
        .conflicts_with(IN_PROJECT)
))]
pub(super) struct InviteUser {
    /// Username
    name: String,
    #[command(flatten)]
    grants: NewGrants,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    levels: Levels,
    /// Lifetime of the link, up to 7d
    #[arg(long, value_name = "TIME", value_parser = parse_lifetime, default_value = "3d")]
    expires_in: u64,
    /// For the first invitation, the name or ID of the MFA method, if there are several
    #[arg(long, value_name = "NAME")]
    mfa_method: Option<String>,
    #[command(flatten)]
    format: Format,
}

fn parse_lifetime(text: &str) -> Result<u64, String> {
    let secs = parse_secs(text).map_err(|error| error.to_string())?;
    if (1..=LIFETIME_SECS_MAX).contains(&secs) { Ok(secs) } else { Err("must be from 1s to 7d".to_owned()) }
}

pub(super) async fn run(admin: &Admin, path: &str, args: &InviteUser) -> anyhow::Result<()> {
    let user = Resource::user(path, &args.name)?;
    let issued = match &args.scope.project {
        Some(project) => invite_to_project(admin, path, project, args).await?,
        None => invite(admin, path, args).await?,
    };
    super::user::report_user(path, &user);
    let address = admin.link_address().trim().trim_end_matches('/');
    // Browsers do not send the fragment, so the code reaches no access log.
    let link = Zeroizing::new([address, "/ui/invitation#", issued.code.expose()].concat());
    if args.format.json {
        let mut json = Body::default();
        json.add_text("name", user.name())?;
        json.add_text("link", &link)?;
        json.add_text("expires_at", &issued.expires_at)?;
        if let Some(ca) = &issued.ca_fingerprint {
            json.add_text("ca_fingerprint", ca)?;
        }
        return secret_line(&json.to_bytes());
    }
    report_error(&printable(&format!(
        "invited {user}; send them this link privately. It works once, until {}:",
        issued.expires_at
    )));
    secret_line(link.as_bytes())?;
    let ca = issued.ca_fingerprint.as_deref().map(str::parse::<CaFingerprint>).transpose()?;
    let notes = Vec::from_iter(invitation_notes(address, ca).iter().map(|note| printable(note)));
    report_error(&format!("send this with it:\n{}", notes.join("\n")));
    Ok(())
}

async fn invite_to_project(
    admin: &Admin,
    path: &str,
    project: &str,
    args: &InviteUser,
) -> anyhow::Result<IssuedInvitation> {
    let request = ProjectInvitationRequest {
        name: args.name.clone(),
        method: Some(path.to_owned()),
        access: args.levels.by_environment(&[])?,
        expires_in_secs: Some(args.expires_in),
    };
    admin.client().invite_to_project(project, &request).await.map_err(with_upgrade_hint)
}

async fn invite(admin: &Admin, path: &str, args: &InviteUser) -> anyhow::Result<IssuedInvitation> {
    args.levels.expect_none()?;
    let grants = args.grants.change();
    let request = InvitationRequest {
        name: args.name.clone(),
        method: Some(path.to_owned()),
        roles: grants.roles.add,
        policies: grants.policies.add,
        ttl_secs: grants.ttl_secs,
        max_ttl_secs: grants.max_ttl_secs,
        allowed_ips: grants.allowed_ips,
        expires_in_secs: Some(args.expires_in),
        mfa_method: args.mfa_method.clone(),
    };
    admin.client().invite(&request).await.map_err(with_upgrade_hint)
}
