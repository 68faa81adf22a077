//! Carries out the replacement of an intermediate CA. Issuing works between any two steps, and each can be repeated.

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;

use super::plan::{Issuer, ReplacementPlan, Successor, UNFINISHED};
use crate::error::{invalid, not_found};
use crate::listing::{strings, text};
use crate::{Admin, Body, Fields, Result};

impl Admin {
    /// Returns the new intermediate, if the plan has one. After a failure, a new plan continues the work.
    pub async fn replace_intermediate(&self, plan: &ReplacementPlan) -> Result<Option<Issuer>> {
        let mut new = None;
        if let Some(successor) = &plan.successor {
            let issuer = match &successor.existing_issuer {
                Some(issuer) => issuer.clone(),
                None => self.create_successor(plan, successor).await?,
            };
            self.switch_to(plan, &issuer, &successor.settings).await?;
            new = Some(issuer);
        }
        self.revoke_replaced(plan).await?;
        Ok(new)
    }

    async fn create_successor(&self, plan: &ReplacementPlan, successor: &Successor) -> Result<Issuer> {
        let ReplacementPlan { mount, root_mount, old, .. } = plan;
        let subject = || Body::default().with("common_name", successor.common_name.as_str());
        let (source, key) = if let Some(id) = &successor.existing_key {
            ("existing", subject().with("key_ref", id.as_str()))
        } else {
            // Names are unique, so only one of two simultaneous runs creates a key.
            let named = subject().with("key_name", format!("{UNFINISHED}{}", old.key_id));
            ("internal", named.with("key_type", successor.key_type).with("key_bits", successor.key_bits))
        };
        let request = self.post_fields(&format!("{mount}/intermediate/generate/{source}"), &key).await?;
        let terms = subject()
            .with("csr", text(&request, "csr"))
            .with("issuer_ref", successor.parent.issuer_id.as_str())
            .with("ttl", successor.ttl_secs)
            .with_defaults(&successor.terms);
        let imported = self.sign_and_import(root_mount, mount, &terms).await?;
        // The chain starts with the intermediate.
        let id = strings(&imported, "imported_issuers").into_iter().next();
        self.issuer(mount, &id.ok_or_else(|| not_found("the new issuer"))?).await
    }

    async fn switch_to(&self, plan: &ReplacementPlan, new: &Issuer, settings: &Fields) -> Result<()> {
        let mount = &plan.mount;
        let id = new.issuer_id.as_str();
        self.put(&format!("{mount}/issuer/{id}"), &Body::default().with_defaults(settings)).await?;
        for role in &plan.roles {
            let path = format!("{mount}/roles/{role}");
            // A write resets the fields that it omits.
            if let Some(fields) = self.get(&path).await? {
                self.put(&path, &Body::default().with("issuer_ref", id).with_defaults(&fields)).await?;
            }
        }
        if plan.moves_default {
            self.put(&format!("{mount}/config/issuers"), &Body::default().with("default", id)).await?;
        }
        self.put(&format!("{mount}/key/{}", new.key_id), &Body::default().with("key_name", "")).await
    }

    async fn revoke_replaced(&self, plan: &ReplacementPlan) -> Result<()> {
        let ReplacementPlan { mount, root_mount, .. } = plan;
        let at_root = format!("{root_mount}/revoke");
        for serial in &plan.revoked_serials {
            self.put(&at_root, &Body::default().with("serial_number", serial.as_str())).await?;
        }
        let mut foreign = Vec::new();
        for Issuer { issuer_id, certificate, .. } in &plan.revoked_issuers {
            // This only warns that the parent must revoke the issuer too.
            let path = format!("{mount}/issuer/{issuer_id}/revoke");
            self.send_quietly(PathVerb::Write, &path, &[], Some(&Body::default())).await?;
            match self.put(&at_root, &Body::default().with("certificate", certificate.as_str())).await {
                Err(error) if error.has_code(ErrorCode::ForeignCertificate) => {
                    foreign.push(issuer_id.as_str())
                }
                result => result?,
            }
        }
        if foreign.is_empty() {
            return Ok(());
        }
        Err(invalid(format!(
            "clients still accept issuer {}, because {root_mount} did not sign it; revoke it at its own parent, which is \
             the only step left",
            foreign.join(", ")
        )))
    }
}
