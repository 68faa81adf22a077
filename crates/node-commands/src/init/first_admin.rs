//! Invites the first admin, and tells them how to sign in.

use anyhow::ensure;
use hyperion_vault_admin::{Admin, Resource, USERPASS};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::invitations::{InvitationRequest, IssuedInvitation};
use hyperion_vault_commands::output::whole_secs;
use hyperion_vault_core::server_ca::{browser_note, login_command};
use zeroize::Zeroizing;

use super::args::Tls;
use super::draft::Draft;
use super::layout::Layout;
use super::{https, master_key, private_ca};

/// Replaces an earlier link, unless the user has a password.
pub(super) async fn invite(client: &Client, layout: &Layout, name: &str) -> anyhow::Result<IssuedInvitation> {
    ensure!(
        admin(client).is_invited(&Resource::user(USERPASS, name)?).await? != Some(false),
        "{name} already has a password. If it or the second factor is lost, replace both with `{}`",
        layout.command().literal("--new-link --reset-login").option("--admin", name)
    );
    let request = InvitationRequest {
        name: name.to_owned(),
        roles: vec!["admin".to_owned()],
        ..InvitationRequest::default()
    };
    Ok(client.invite(&request).await?)
}

pub(super) async fn withdraw(client: &Client, name: &str) -> anyhow::Result<()> {
    let user = Resource::user(USERPASS, name)?;
    if admin(client).is_invited(&user).await? == Some(true) {
        admin(client).remove(&user).await?;
    }
    Ok(())
}

pub(super) async fn reset_login(client: &Client, name: &str) -> anyhow::Result<()> {
    Ok(admin(client).reset_login(USERPASS, name, &master_key::generate()).await?)
}

fn admin(client: &Client) -> Admin {
    Admin::new(client.clone(), |_| {})
}

pub(super) fn instructions(
    layout: &Layout,
    draft: &Draft,
    invitation: Option<&IssuedInvitation>,
) -> anyhow::Result<Zeroizing<String>> {
    let address = draft.address();
    let fingerprint =
        private_ca::fingerprint(layout, draft)?.filter(|_| https::source(draft) == Some(Tls::PrivateCa));
    let login = format!("To log in from your own computer:\n  {}", login_command(&address, fingerprint));
    let Some(IssuedInvitation { name, code, expires_at, .. }) = invitation else {
        return Ok(Zeroizing::new(login));
    };
    let start = format!(
        "At this link, {name} chooses a password and a second factor. It works once, until {}:\n  {address}/ui/invitation#",
        whole_secs(expires_at)
    );
    let note = fingerprint.map(|fingerprint| browser_note(&address, fingerprint) + "\n").unwrap_or_default();
    Ok(Zeroizing::new([start.as_str(), code.expose(), "\n", &note, "\n", &login].concat()))
}
