//! Decides which names an inviter may use, and what the invited person gets.

use hyperion_vault_auth::TokenSettingsInput;
use hyperion_vault_core::access_event::AccessEvent;
use hyperion_vault_core::auth::{AuthMethod, AuthName, SettingKind, TokenSettings, User};
use hyperion_vault_core::identity::{Identity, IdentityKind};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::permissions::Assignee;
use hyperion_vault_core::policy::{Capability, ParameterRules, Requirement, canonical};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::state::table::{cluster_settings, policies, roles};
use hyperion_vault_core::time::Seconds;
use serde_json::{Value, json};

use super::{INVITED, Invitation, Plan};
use crate::access::identity::{IdentityReader, RightsReader, RoleChange};
use crate::access::ownership::confined_settings;
use crate::access::roles::policy_roles::may_name_roles;
use crate::error::AppError;
use crate::reused_names::{Attachment, attachments};

/// A project's share of the users of an auth method.
const PROJECT_INVITEES_MAX: usize = 200;

/// Whether the JSON body of a Vault API request satisfies a policy's parameter constraints.
pub type ParameterCheck = fn(&ParameterRules, &[u8]) -> bool;

/// A repeated invitation keeps the settings that it omits.
#[derive(Debug, Clone, Default)]
pub struct InviteeSettings {
    pub roles: Vec<String>,
    pub policies: Vec<String>,
    pub ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
    pub allowed_ips: Option<Vec<String>>,
    /// For the first invitation, the name or ID of the MFA method, if there are several.
    pub mfa_method: Option<String>,
}

pub enum Inviter {
    /// An admin, or someone whose policies allow each change.
    Operator(InviteeSettings),
    Owner {
        project: Project,
        roles: Vec<RoleName>,
        /// Announces the access. The invitation fills in its holder.
        event: Box<AccessEvent>,
    },
}

impl Inviter {
    pub(super) fn mfa_method(&self) -> Option<&str> {
        match self {
            Inviter::Operator(settings) => settings.mfa_method.as_deref(),
            Inviter::Owner { .. } => None,
        }
    }

    pub(super) fn name_taken(&self, name: &AuthName) -> AppError {
        AppError::Invalid(match self {
            Inviter::Operator(_) => format!(
                "user {name} already exists; choose another name, or use `user edit` or \
                 `user reset-password`. If the wrong person used the link, run `user offboard`, `mfa reset`, \
                 `user reset-password` and `user enable`"
            ),
            Inviter::Owner { .. } => {
                format!("the name {name} is or was in use; give that person access, or choose another name")
            }
        })
    }
}

impl InviteeSettings {
    fn input(&self) -> TokenSettingsInput {
        let named = |names: &[String]| (!names.is_empty()).then(|| names.to_vec());
        TokenSettingsInput {
            roles: named(&self.roles),
            policies: named(&self.policies),
            ttl: self.ttl,
            max_ttl: self.max_ttl,
            allowed_ips: self.allowed_ips.clone(),
            ..TokenSettingsInput::default()
        }
    }
}

impl Invitation<'_> {
    /// Checks that an operator could send `body` to `path` in the Vault API.
    pub(super) fn authorize(
        &self,
        inviter: &Inviter,
        path: &str,
        requirement: Requirement,
        body: &Value,
    ) -> Result<(), AppError> {
        if matches!(inviter, Inviter::Owner { .. }) {
            return Ok(());
        }
        let path = canonical(path);
        let accepts =
            |rules: &ParameterRules| (self.logins.parameter_check)(rules, body.to_string().as_bytes());
        let acl = self.caller.acl.clone().for_request(&path, accepts)?;
        Ok(requirement.check(&acl, &path)?)
    }

    pub(super) fn authorize_user(&self, inviter: &Inviter, old: Option<&User>) -> Result<(), AppError> {
        let Inviter::Operator(settings) = inviter else { return Ok(()) };
        let input = settings.input();
        let fields = [
            ("password", json!("invitation")),
            ("token_roles", json!(input.roles)),
            ("token_policies", json!(input.policies)),
            ("token_ttl", json!(input.ttl.map(Seconds::get))),
            ("token_max_ttl", json!(input.max_ttl.map(Seconds::get))),
            ("token_bound_cidrs", json!(input.allowed_ips)),
        ];
        let body = Value::from_iter(fields.into_iter().filter(|(_, value)| !value.is_null()));
        let needed = if old.is_some() { Capability::Update } else { Capability::Create };
        self.authorize(inviter, &self.user_path(), Requirement::Only(needed), &body)
    }

    /// Returns the settings of the user's tokens. An owner's roles go to the entity.
    pub(super) fn grant(
        &self,
        reader: IdentityReader<'_>,
        inviter: &Inviter,
        plan: &mut Plan,
    ) -> Result<TokenSettings, AppError> {
        let name = &self.ticket.name;
        let (project, roles) = match inviter {
            Inviter::Operator(settings) => {
                self.check_for_operator(inviter, plan)?;
                // An owner's invitation lacks the default policy, which an operator's must have.
                let kept = plan.pending.as_ref().filter(|user| user.token.project.is_none());
                let old = kept.map(|user| &user.token);
                let written = settings.input().apply(old.cloned().unwrap_or_default().into_written())?;
                let may_name_roles = may_name_roles(self.caller, &canonical(&self.user_path()));
                let token = reader.roles().with_policy_roles(old, written, |_| may_name_roles)?;
                let notices = self.notices(reader, &token, plan)?;
                plan.notices.extend(notices);
                return Ok(token);
            }
            Inviter::Owner { project, roles, .. } => (project, roles),
        };
        let token = confined_settings(reader.view, reader.grants, project, &mut plan.commands)?;
        let own = Vec::from_iter(project.roles().cloned());
        // Whoever replaces a link can use it, so the person must have nothing from anyone else.
        let is_free = match &plan.pending {
            Some(user) => user.token == token && self.has_only(reader, &plan.entity.new, &own, plan)?,
            None => !is_known(reader, name)?,
        };
        if !is_free {
            return Err(inviter.name_taken(name));
        }
        let invited = self.logins.settings.filter_map(&self.ticket.mount, SettingKind::User, |row| {
            row.setting.token_settings()?.project.filter(|id| *id == project.id && row.name != *name)
        })?;
        if invited.len() >= PROJECT_INVITEES_MAX {
            return Err(AppError::Conflict(format!(
                "a project can invite at most {PROJECT_INVITEES_MAX} users; ask an admin to invite this one"
            )));
        }
        if !self.has_only(reader, &plan.group.new, &[], plan)? {
            return Err(AppError::Conflict(format!(
                "the group {INVITED} has rights or settings of its own, which the person would get; ask an admin to \
                 invite them"
            )));
        }
        RoleChange { given: roles.clone(), taken: own, lost: Vec::new() }.apply(&mut plan.entity.new)?;
        plan.notices
            .extend(plan.pending.as_ref().map(|_| format!("replaced the earlier invitation of {name}")));
        Ok(token)
    }

    pub(super) fn check_for_operator(&self, inviter: &Inviter, plan: &Plan) -> Result<(), AppError> {
        let name = &self.ticket.name;
        let entity = &plan.entity.new;
        let update = Requirement::Only(Capability::Update);
        let members = json!({"member_entity_ids": [entity.id.to_string()]});
        self.authorize(inviter, &format!("identity/group/name/{INVITED}"), update, &members)?;
        if let (None, Some(alias)) = (&plan.entity.old, entity.aliases.first()) {
            let body = json!({"name": name.as_str(), "mount_accessor": alias.mount_accessor.as_str()});
            return self.authorize(inviter, "identity/entity-alias", update, &body);
        }
        if entity.is_disabled {
            return Err(AppError::Invalid(format!("user {name} is disabled; run `user enable` first")));
        }
        Ok(())
    }

    /// Whether a record has no more than these roles and what a withdrawn invitation leaves behind.
    fn has_only(
        &self,
        reader: IdentityReader<'_>,
        identity: &Identity,
        roles: &[RoleName],
        plan: &Plan,
    ) -> Result<bool, AppError> {
        let now = self.logins.replica.now(reader.view)?;
        let projects = reader.grants.projects(&self.logins.replica.view())?;
        Ok(attachments(reader.rows, identity, &projects, now)?.iter().all(|attachment| match attachment {
            Attachment::Group(group) => group.id == plan.group.new.id,
            Attachment::Role(role) => roles.contains(role),
            Attachment::Ownership(_)
            | Attachment::Policy(_)
            | Attachment::Credential(_)
            | Attachment::LinkedLogin
            | Attachment::Metadata
            | Attachment::SecondFactor
            | Attachment::Disabled => false,
        }))
    }

    fn notices(
        &self,
        reader: IdentityReader<'_>,
        token: &TokenSettings,
        plan: &Plan,
    ) -> Result<Vec<String>, AppError> {
        let mut notices = Vec::new();
        for name in &token.roles {
            if roles::get(reader.rows, name)?.is_none() {
                notices.push(format!("the role {name} does not exist"));
            }
        }
        let can_read = |path: &str| self.caller.acl.permits(path, Capability::Read);
        for name in token.policies.iter().filter(|name| !name.is_built_in()) {
            if can_read(&format!("sys/policies/acl/{name}")) && policies::get(reader.rows, name)?.is_none() {
                notices.push(format!("the policy {name} does not exist"));
            }
        }
        if plan.pending.is_some() {
            let replaced = format!("replaced the earlier invitation of user {}", self.ticket.name);
            notices.push(match can_read(&self.user_path()) {
                true => format!("{replaced}, who has {}", describe_rights(reader, token, &plan.entity.new)?),
                false => replaced,
            });
        }
        Ok(notices)
    }
}

/// Whether anyone has the name, at any auth method. An admin could give a namesake the rights meant for that person.
fn is_known(reader: IdentityReader<'_>, name: &AuthName) -> Result<bool, AppError> {
    let rights = RightsReader::new(reader)?;
    // The alias of an AppRole is a credential.
    for (path, mount) in rights.mounts().iter().filter(|(_, mount)| mount.method != AuthMethod::AppRole) {
        let alias = UniqueKey::AliasName { mount_accessor: &mount.api_accessor(), name: name.as_str() };
        if reader.find(IdentityKind::Entity, alias)?.is_some()
            || cluster_settings::get(reader.rows, path, SettingKind::User, name)?.is_some()
            || cluster_settings::get(reader.rows, path, SettingKind::UserMapping, name)?.is_some()
        {
            return Ok(true);
        }
    }
    Ok(reader.find(IdentityKind::Entity, UniqueKey::Name(name.as_str()))?.is_some())
}

fn describe_rights(
    reader: IdentityReader<'_>,
    token: &TokenSettings,
    entity: &Identity,
) -> Result<String, AppError> {
    let mut groups = Vec::new();
    for id in &entity.groups {
        groups.extend(reader.get(IdentityKind::Group, *id)?.map(|group| group.identity.name.to_string()));
    }
    let roles = Vec::from_iter(token.roles.iter().chain(entity.roles()).map(ToString::to_string));
    let policies =
        Vec::from_iter(token.policies.iter().chain(entity.policies.iter()).map(ToString::to_string));
    let lists = [("roles", roles), ("policies", policies), ("groups", groups)];
    let filled = lists.iter().filter(|(_, names)| !names.is_empty());
    Ok(Vec::from_iter(filled.map(|(kind, names)| format!("{kind}: {}", names.join(", ")))).join("; "))
}
