//! Creates [invitations](hyperion_vault_auth::invitation).

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::history::ShareAnswer;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_auth::invitation::Ticket;
use hyperion_vault_core::shell::ShellCommand;
use serde_json::Value;

use crate::error::invalid;
use crate::listing::{strings, text};
use crate::mfa::{ENFORCEMENTS, METHODS};
use crate::revision::Revision;
use crate::{
    Admin, AdminError, AuthMethod, Body, Fields, GroupChange, Person, Resource, Result, TokenChange,
};

/// The name of the group of all invited users, and of the enforcement that requires their second factor.
const INVITED: &str = "invited-users";

pub struct NewInvitation<'a> {
    /// The path of the auth method.
    pub method: &'a str,
    pub user: &'a Resource,
    pub grants: &'a TokenChange,
    /// Random text with at least 128 bits of entropy.
    pub secret: &'a SecretText,
    pub lifetime_secs: u64,
    pub mfa_method: Option<&'a str>,
}

impl Admin {
    /// Creates a user without a password, or replaces the invitation of one. The link comes last, so a failure leaves
    /// nobody who can log in, and the call can be repeated.
    pub async fn invite(&self, new: &NewInvitation<'_>) -> Result<ShareAnswer> {
        let user = new.user;
        let method = self.auth_method(new.method).await?;
        if !method.has_users() {
            return Err(invalid(format!(
                "{} has the type {}; only userpass users can be invited",
                method.path, method.kind
            )));
        }
        let revision = self.check_invitee(&method, user).await?;
        let ticket = SecretText::new(Ticket::text(&method.path, user.name(), new.secret.expose()));
        let mut body = Body::default().with_secret("password", ticket.expose());
        body.merge(new.grants.body(&Fields::new(), user)?)?;
        self.put_if(&user.path(), &revision, &body).await?;
        if !is_set(&self.fields(user).await?, "invited") {
            let error = invalid("this server does not support invitations; upgrade it, or use `user create`");
            return Err(self.roll_back(&user.to_string(), &user.path(), error).await);
        }
        self.warn_of_missing_policies(&new.grants.policies).await;
        let shared = self.share_ticket(new, &ticket).await;
        shared.inspect_err(|_| {
            self.warn(&format!("{user} has no link and cannot log in; invite them again, or delete them"))
        })
    }

    /// Whether a user has yet to choose a password, or `None` if there is no such user.
    pub async fn is_invited(&self, user: &Resource) -> Result<Option<bool>> {
        match self.get::<Fields>(&user.path()).await {
            Err(AdminError::NoAuthMethod { .. }) => Ok(None),
            found => Ok(found?.map(|fields| is_set(&fields, "invited"))),
        }
    }

    /// Removes a user's password and then their second factors, so that they can be invited again. `secret` is random
    /// text that nobody keeps.
    pub async fn reset_login(&self, method: &str, name: &str, secret: &str) -> Result<()> {
        let user = Resource::user(method, name)?;
        self.set_password(&user, &SecretText::new(Ticket::text(method, user.name(), secret))).await?;
        match self.reset_factors(&Person::at(method, user.name())).await {
            Err(AdminError::NotFound { .. }) => Ok(()),
            result => result,
        }
    }

    /// Returns the address for a link: that of the node that answered last.
    #[must_use]
    pub fn link_address(&self) -> &str {
        self.client.last_address()
    }

    /// Lists the roles, policies and groups that whoever accepts a user's invitation gets.
    pub async fn invitee_rights(&self, method: &str, user: &Resource) -> Result<String> {
        let fields = self.fields(user).await?;
        let identity = self.user_identity(method, user.name()).await?.unwrap_or_default();
        let lists = [
            ("roles", [strings(&fields, "token_roles"), identity.entity_roles].concat()),
            ("policies", [strings(&fields, "token_policies"), identity.entity_policies].concat()),
            ("groups", identity.groups),
        ];
        let filled = lists.iter().filter(|(_, names)| !names.is_empty());
        Ok(Vec::from_iter(filled.map(|(kind, names)| format!("{kind}: {}", names.join(", ")))).join("; "))
    }

    /// Refuses a name that belongs to somebody. Returns the revision that the write of the user must expect.
    async fn check_invitee(&self, method: &AuthMethod, user: &Resource) -> Result<Revision> {
        let revision = self.revision(&user.path()).await?;
        let existing = self.get::<Fields>(&user.path()).await?;
        if existing.as_ref().is_some_and(|fields| !is_set(fields, "invited")) {
            return Err(invalid(format!(
                "{user} already exists and has a password; choose another name, or use `user edit` or `user reset-password`. \
                 If the wrong person used the link, run `user offboard`, `mfa reset`, `user reset-password` and `user enable`"
            )));
        }
        let entity = self.entity_of(method, user.name()).await?.unwrap_or_default();
        if existing.is_none() && !self.is_blank(&entity).await? {
            let command =
                ShellCommand::new("delete").arg(format_args!("identity/entity/id/{}", text(&entity, "id")));
            return Err(invalid(format!(
                "{user} would inherit the rights, logins or second factor of an earlier person; choose another \
                 name, or remove that person with `{command}`. If they were disabled, then free the name with \
                 `user enable`"
            )));
        }
        if is_set(&entity, "disabled") {
            return Err(invalid(format!("{user} is disabled; run `user enable` first")));
        }
        Ok(if existing.is_some() { revision } else { Revision::absent() })
    }

    /// Whether an entity has no more than a withdrawn invitation leaves behind.
    async fn is_blank(&self, entity: &Fields) -> Result<bool> {
        let count = |key: &str| match entity.get(key) {
            Some(Value::Array(items)) => items.len(),
            Some(Value::Object(fields)) => fields.len(),
            _ => 0,
        };
        let groups = self.group_names(strings(entity, "direct_group_ids")).await?;
        Ok(["policies", "roles", "metadata", "mfa_factors"].into_iter().all(|key| count(key) == 0)
            && count("aliases") <= 1
            && !is_set(entity, "disabled")
            && groups.iter().all(|name| name == INVITED))
    }

    async fn share_ticket(&self, new: &NewInvitation<'_>, ticket: &SecretText) -> Result<ShareAnswer> {
        let group = Resource::group(INVITED)?;
        let change = GroupChange {
            member_method: Some(new.method.to_owned()),
            add_members: vec![new.user.name().to_owned()],
            ..GroupChange::default()
        };
        match self.create_group(&group, &change).await {
            Err(AdminError::Exists { .. }) => drop(self.edit_group(&group, &change).await?),
            result => drop(result?),
        }
        match self.require_mfa(INVITED, (&[], &[INVITED.to_owned()]), new.mfa_method).await {
            Err(AdminError::Exists { .. }) => {}
            result => result?,
        }
        self.check_enforcement(&group).await?;
        let shared = self.client.share(ticket, Some(new.lifetime_secs)).await;
        shared.map_err(|error| AdminError::Request {
            verb: PathVerb::Write,
            path: "shares".to_owned(),
            error,
        })
    }

    /// The enforcement may have been changed, or its group deleted, since the first invitation.
    async fn check_enforcement(&self, group: &Resource) -> Result<()> {
        let rule: Fields = self.get(&format!("{ENFORCEMENTS}/{INVITED}")).await?.unwrap_or_default();
        let fields = self.fields(group).await?;
        if !strings(&rule, "identity_group_ids").iter().any(|id| id == text(&fields, "id")) {
            let command = ShellCommand::new("delete").arg(format_args!("{ENFORCEMENTS}/{INVITED}"));
            return Err(invalid(format!(
                "the MFA enforcement {INVITED} does not cover the {group}; delete it with `{command}`, and the \
                 next invitation creates it again. Users who were invited earlier need no second factor until you \
                 add them to the group with `group edit`"
            )));
        }
        for id in strings(&rule, "mfa_method_ids") {
            let method: Fields = self.get(&format!("{METHODS}/{id}")).await?.unwrap_or_default();
            if is_set(&method, "enable_self_enrollment") {
                return Ok(());
            }
        }
        self.warn("the MFA method has self-enrollment turned off, so they cannot sign in until you run `mfa enroll`");
        Ok(())
    }
}

fn is_set(fields: &Fields, key: &str) -> bool {
    fields.get(key) == Some(&Value::Bool(true))
}
