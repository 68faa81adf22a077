//! Revokes the credentials that a rewind would revive or prolong.

use super::Rewind;
use crate::auth::AppRoleSecretId;
use crate::engine_row::{EngineRow, LEASE_TABLE};
use crate::name::TokenName;
use crate::service_token::ServiceToken;
use crate::state::command::{RevokeToken, remove_secret_id, service_token_end};
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::deadlines::{self, Deadline, ExpiringItem};
use crate::state::table::engine_due::DueRow;
use crate::state::table::one_time::{self, OneTimeResponse};
use crate::state::table::{Tag, edit_each_record, engine_rows, engine_state, tokens};
use crate::state::{RowsMut, StateFault};
use crate::token::Token;

impl Rewind {
    pub(super) fn end_named_tokens(self, rows: &mut dyn RowsMut) -> Result<Vec<TokenName>, StateFault> {
        let mut ended = Vec::new();
        edit_each_record(rows, Tag::Tokens, |rows, token: Token| {
            let moved = Token {
                created_at: token.created_at.min(self.to),
                last_used_at: token.last_used_at.min(Some(self.to)),
                revoked_at: token.revoked_at.min(Some(self.to)),
                ..token.clone()
            };
            if moved != token {
                tokens::put(rows, &moved)?;
            }
            if token.revoked_at.is_none() && self.ends(token.created_at, token.expires_at) {
                RevokeToken { name: token.name.clone() }.apply(self.to, rows)?;
                ended.push(token.name);
            }
            Ok(())
        })?;
        Ok(ended)
    }

    pub(super) fn end_service_tokens(self, rows: &mut dyn RowsMut) -> Result<u64, StateFault> {
        let mut count = 0;
        edit_each_record(rows, Tag::ServiceTokens, |rows, token: ServiceToken| {
            let grant = &token.grant;
            // A login from the future would outlast the replacement of its role.
            let is_future_login = grant.is_login && grant.created_at > self.to;
            if is_future_login || self.ends(token.renewed_at.unwrap_or(grant.created_at), grant.expires_at) {
                service_token_end::end(&token, self.to, rows)?;
                count += 1;
            }
            Ok(())
        })?;
        Ok(count)
    }

    pub(super) fn end_secret_ids(self, rows: &mut dyn RowsMut) -> Result<u64, StateFault> {
        let mut count = 0;
        edit_each_record(rows, Tag::SecretIds, |rows, id: AppRoleSecretId| {
            if self.ends(id.grant.created_at, id.grant.expires_at) {
                remove_secret_id::end(&id, self.to, rows)?;
                count += 1;
            }
            Ok(())
        })?;
        Ok(count)
    }

    pub(super) fn end_one_time_values(self, rows: &mut dyn RowsMut) -> Result<u64, StateFault> {
        // Backups have none, and both slots share the table.
        if self.is_of_backup {
            return Ok(0);
        }
        let mut count = 0;
        edit_each_record(rows, Tag::OneTimeAnswers, |rows, value: OneTimeResponse| {
            if self.ends(value.created_at, Some(value.expires_at)) {
                one_time::remove(rows, &value)?;
                count += 1;
            }
            Ok(())
        })?;
        Ok(count)
    }

    /// Keeps due leases due, and releases those that were written after `checked_revision`.
    pub(super) fn release_leases(
        self,
        checked_revision: u64,
        rows: &mut dyn RowsMut,
    ) -> Result<u64, StateFault> {
        let mut count = 0;
        edit_each_record(rows, Tag::EngineDue, |rows, due: DueRow| {
            if due.table == LEASE_TABLE
                && due.at > self.to
                && let Some(lease) = engine_rows::get(rows, &due.mount, LEASE_TABLE, &due.key)?
                && (due.at <= self.from || lease.revision > checked_revision)
            {
                // The new revision stops a renewal in progress, which would clear the release.
                let revision = engine_state::next_revision(rows)?;
                engine_rows::put(rows, &EngineRow { revision, released_at: Some(self.to), ..lease })?;
                count += 1;
            }
            Ok(())
        })?;
        Ok(count)
    }

    /// Keeps the dependents of ended tokens and deleted roles due for removal.
    pub(super) fn move_removals(self, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
        edit_each_record(rows, Tag::Deadlines, |rows, deadline: Deadline| {
            let is_expiry =
                matches!(deadline.item, ExpiringItem::ServiceToken(_) | ExpiringItem::SecretId(..));
            if is_expiry || deadline.at <= self.to || deadline.at > self.from {
                return Ok(());
            }
            deadlines::remove(rows, &deadline)?;
            deadlines::put(rows, &Deadline { at: self.to, ..deadline })
        })
    }

    /// A login is valid only if its role is older, and a role from the future would admit every earlier login.
    pub(super) fn move_login_sources(self, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
        edit_each_record(rows, Tag::ClusterSettings, |rows, setting: StoredSetting| {
            if setting.created_at.max(setting.updated_at) <= self.to {
                return Ok(());
            }
            let created_at = setting.created_at.min(self.to);
            cluster_settings::put(rows, &StoredSetting { created_at, updated_at: self.to, ..setting })
        })
    }
}
