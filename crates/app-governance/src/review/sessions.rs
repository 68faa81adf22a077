//! Adds the rights of existing service tokens to their holders. They can differ from those of the next login.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use hyperion_vault_app::access::identity::SsoUser;
use hyperion_vault_app::access::previews::PreviewRules;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::{Extent, scan_table};
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenGrant};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Bearer, ancestors, login_mount, login_sources_valid};

use super::AccessReview;
use super::directory::{Collector, ROWS_MAX, Scope};
use super::subject::{Rights, Subject, SubjectKind};

impl AccessReview {
    /// Returns the valid service token with the accessor `who` as a subject of its own.
    pub(super) fn session_subject(&self, who: &str) -> Result<Option<Subject>, AppError> {
        let Some(accessor) = Accessor::parse(who) else { return Ok(None) };
        let view = self.replica.view();
        let Some(token) = service_tokens::get(&*view, &accessor)? else { return Ok(None) };
        let grant = token.grant.clone();
        let Some((rights, _)) = self.collector(&view)?.valid_rights(token)? else { return Ok(None) };
        let previews = PreviewRules::of_token(&view, &self.grants, &grant)?;
        let rights = self.with_temporary(&view, Rights { previews, ..rights })?;
        Ok(Some(Subject::new(SubjectKind::ServiceToken, &accessor, rights)))
    }
}

impl Collector<'_> {
    /// Below [`Scope::Everything`], only the logins of a federation count.
    pub(super) fn add_sessions(&mut self, scope: Scope) -> Result<Extent, AppError> {
        let is_holder = |subject: &Subject| subject.method.is_some() || subject.kind == SubjectKind::Token;
        let holders = self.subjects.iter().enumerate().filter(|(_, subject)| is_holder(subject));
        let mut by_name: BTreeMap<_, _> =
            holders.map(|(at, subject)| ((subject.kind, subject.name.clone()), at)).collect();
        let view = self.view;
        let mut seen = HashSet::new();
        scan_table::<ServiceToken>(&**view).visit_up_to(ROWS_MAX, |token| {
            let grant = &token.grant;
            if scope < Scope::Everything && self.sso_user(grant).is_none() {
                return Ok(());
            }
            // Repeated logins of one client, or children of one token, have the same rights. Verifying each would be slow.
            let login = (
                grant.identity.clone(),
                grant.policies.clone(),
                grant.roles.clone(),
                grant.allowed_ips.clone(),
            );
            let parent = grant.parent.map(minicbor::to_vec).transpose().map_err(AppError::internal)?;
            let login = (grant.is_login || parent.is_some())
                .then(|| (login, grant.entity.map(|id| *id.as_bytes()), parent, grant.path.clone()));
            if login.as_ref().is_some_and(|login| seen.contains(login)) {
                return Ok(());
            }
            let Some((rights, origin)) = self.valid_rights(token)? else { return Ok(()) };
            seen.extend(login);
            let at = self.holder(&origin, &rights, &mut by_name);
            let Some(holder) = self.subjects.get_mut(at) else { return Ok(()) };
            // A directory can take away the rights of a person's next login, but not those of their tokens.
            let replaceable = usize::from(holder.kind == SubjectKind::Person && holder.has_reported_groups);
            if !holder.rights.iter().skip(replaceable).any(|known| known.is_equivalent(&rights)) {
                holder.rights.push(rights);
            }
            Ok(())
        })
    }

    /// Returns the rights of a token that would be accepted, and its oldest ancestor.
    fn valid_rights(&self, token: ServiceToken) -> Result<Option<(Rights, Bearer)>, AppError> {
        let grant = token.grant.clone();
        let Some(mut chain) = ancestors(&**self.view, grant.parent)? else { return Ok(None) };
        chain.insert(0, Bearer::Service(Box::new(token)));
        for bearer in &chain {
            if !bearer.is_live(self.now) || !self.review.grants.is_authentic_bearer(bearer)? {
                return Ok(None);
            }
        }
        let entity = grant.entity.map(|id| self.resolve(id)).transpose()?.flatten();
        if !login_sources_valid(&**self.view, chain.iter(), self.now)?
            || entity.is_some() != grant.entity.is_some()
        {
            return Ok(None);
        }
        let entity = entity
            .map(|entity| self.reader().for_token(Arc::unwrap_or_clone(entity), &grant).map(Arc::new))
            .transpose()?;
        let roles = grant.roles;
        let policies = grant.policies;
        let allowed_ips = grant.allowed_ips;
        let rights = Rights {
            roles,
            policies,
            entity,
            allowed_ips,
            session: Some(grant.accessor),
            ..Rights::default()
        };
        Ok(chain.pop().map(|origin| (rights, origin)))
    }

    fn sso_user(&self, grant: &TokenGrant) -> Option<SsoUser> {
        let mount = self.rights.mounts().get(&login_mount(grant)?)?;
        SsoUser::of_login(self.rights.declaration(mount), grant.identity.as_str()).filter(|_| grant.is_login)
    }

    /// Returns the position of the subject that a token descends from, adding one if there is none.
    fn holder(
        &mut self,
        origin: &Bearer,
        rights: &Rights,
        by_name: &mut BTreeMap<(SubjectKind, String), usize>,
    ) -> usize {
        if let Bearer::Service(token) = origin
            && let Some(user) = self.sso_user(&token.grant)
        {
            let person = Subject::of_sso_user(&user);
            return *by_name.entry((person.kind, person.name.clone())).or_insert_with(|| {
                self.subjects.push(person);
                self.subjects.len() - 1
            });
        }
        let (kind, name, method) = match origin {
            Bearer::Named(token) => (SubjectKind::Token, token.name.to_string(), None),
            Bearer::Service(token) if !token.grant.is_login => {
                (SubjectKind::ServiceToken, token.grant.accessor.to_string(), None)
            }
            Bearer::Service(token) => {
                let path = login_mount(&token.grant).unwrap_or_default();
                let name = token.grant.identity.to_string();
                let alias = rights.entity.as_ref().map(|resolved| (resolved.entity.id, path.clone()));
                // A token from before the upgrade to entities has only its name.
                let named = [SubjectKind::Person, SubjectKind::LoginRole]
                    .map(|kind| by_name.get(&(kind, name.clone())));
                if let Some(at) = alias.and_then(|alias| self.by_alias.get(&alias)).or(named[0]).or(named[1])
                {
                    return *at;
                }
                (
                    SubjectKind::Machine,
                    name,
                    self.rights.mounts().get(&path).map(|mount| (path, mount.method)),
                )
            }
        };
        *by_name.entry((kind, name.clone())).or_insert_with(|| {
            let id = rights.entity.as_ref().map(|resolved| resolved.entity.id);
            self.subjects.push(Subject { method, id, ..Subject::new(kind, &name, rights.clone()) });
            self.subjects.len() - 1
        })
    }
}
