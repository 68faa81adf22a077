//! Checks that the root can sign a new intermediate, and that the roles could issue with it.

use hyperion_vault_core::time::Timestamp;
use serde_json::Value;

use super::plan::{DEFAULT, Issuer, Replacement, ReplacementPlan, Successor};
use super::profile::inspect;
use crate::error::{invalid, unless_denied};
use crate::listing::text;
use crate::{Admin, Fields, Result};

const NEW_ROOT: &str = "replace the root first, as docs/guides/replace-a-ca.md describes";
const END_RULE: &str = "leaf_not_after_behavior";
/// How far the vault's clock may be ahead of this machine's.
const SKEW_SECS_MAX: u64 = 300;

/// Returns the seconds until the parent expires. Fails if it cannot sign.
pub(super) fn remaining_secs(parent: &Issuer, now: Timestamp) -> Result<u64> {
    let now = now.as_unix_ms() / 1_000;
    let dates = inspect(&parent.certificate, |own| [own.validity().not_before, own.validity().not_after])?;
    let [start, end] = dates.map(|date| date.timestamp().max(0).unsigned_abs());
    let may_issue = text(&parent.settings, "usage").contains("issuing-certificates");
    let defects = [
        (parent.revoked, "is revoked"),
        (end <= now, "has expired"),
        (start > now + SKEW_SECS_MAX, "is not valid yet"),
        (parent.key_id.is_empty() || !may_issue, "cannot issue certificates"),
    ];
    match defects.into_iter().find(|(applies, _)| *applies) {
        Some((_, defect)) => {
            Err(invalid(format!("{} {defect}, so nothing was changed; {NEW_ROOT}", parent.common_name)))
        }
        None => Ok(end - now),
    }
}

impl Admin {
    /// Fails if a role could not issue with the successor. A revocation is too urgent for that, and only gets a warning.
    pub(super) async fn check_lifetime(
        &self,
        request: &Replacement<'_>,
        plan: &ReplacementPlan,
        successor: &Successor,
    ) -> Result<()> {
        let remaining = remaining_secs(&successor.parent, request.now)?;
        let stopped = self.roles_outlasting(plan, successor.ttl_secs.min(remaining)).await?;
        if stopped.is_empty() {
            if successor.ends_with_parent && successor.parent.not_after == plan.old.not_after {
                self.warn(&format!(
                    "the new intermediate expires when the old one does; to gain time, {NEW_ROOT}"
                ));
            }
            return Ok(());
        }
        let problem =
            format!("certificates of the role {} would outlast the new intermediate", stopped.join(", "));
        let remedy = if successor.ends_with_parent { NEW_ROOT } else { "pass a longer --ttl" };
        if !request.revokes {
            return Err(invalid(format!(
                "{problem}, so nothing was changed; lower the role's ttl, or {remedy}"
            )));
        }
        self.warn(&format!("{problem}, so they will be refused; lower the role's ttl, or {remedy}"));
        Ok(())
    }

    /// Returns the successor's roles that it would refuse a certificate of their default lifetime.
    async fn roles_outlasting(&self, plan: &ReplacementPlan, lifetime_secs: u64) -> Result<Vec<String>> {
        let mut names = Vec::new();
        if matches!(text(&plan.old.settings, END_RULE), "truncate" | "permit") {
            return Ok(names);
        }
        let mount = &plan.mount;
        let tuning = unless_denied(self.get::<Fields>(&format!("sys/mounts/{mount}/tune")).await)?;
        let tuning = tuning.flatten().unwrap_or_default();
        for (name, role) in self.pki_roles(mount).await? {
            let moves =
                plan.roles.contains(&name) || (plan.moves_default && text(&role, "issuer_ref") == DEFAULT);
            if moves && default_ttl_secs(&role, &tuning).is_some_and(|ttl| ttl >= lifetime_secs) {
                names.push(name);
            }
        }
        Ok(names)
    }
}

/// Returns `None` if the role has a fixed end, or depends on a mount setting that the token may not read.
fn default_ttl_secs(role: &Fields, tuning: &Fields) -> Option<u64> {
    let secs =
        |fields: &Fields, name: &str| fields.get(name).and_then(Value::as_u64).filter(|secs| *secs > 0);
    let ttl = secs(role, "ttl").or(secs(tuning, "default_lease_ttl"))?;
    let max_ttl = secs(role, "max_ttl").or(secs(tuning, "max_lease_ttl")).unwrap_or(ttl);
    text(role, "not_after").is_empty().then_some(ttl.min(max_ttl))
}
