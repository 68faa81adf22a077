//! ACL policies.

use hyperion_vault_core::token::TokenFingerprint;

use hyperion_vault_core::permissions::ROLE_PREFIX;

use crate::listing::text;
use crate::resource::Kind;
use crate::{Admin, AdminError, Body, ListChange, Resource, Result};

const FOLDER: &str = "sys/policies/acl";
/// Makes the server repeat the check atomically.
const EXPECTED: &str = "expected_sha256";

impl Resource {
    pub fn policy(name: &str) -> Result<Resource> {
        Resource::new(Kind::Policy, FOLDER.to_owned(), name)
    }
}

impl Admin {
    pub async fn policy_names(&self) -> Result<Vec<String>> {
        Ok(self.list(FOLDER, &[]).await?.keys)
    }

    pub async fn policy_text(&self, policy: &Resource) -> Result<String> {
        Ok(text(&self.fields(policy).await?, "policy").to_owned())
    }

    pub async fn create_policy(&self, policy: &Resource, text: &str) -> Result<()> {
        self.expect_absent(policy).await?;
        self.put(&policy.path(), &Body::default().with("policy", text).with(EXPECTED, "")).await
    }

    /// Replaces an existing policy. Fails with [`AdminError::Changed`] if its text is no longer `expected`.
    pub async fn replace_policy(&self, policy: &Resource, text: &str, expected: Option<&str>) -> Result<()> {
        match expected {
            None => self.expect_present(policy).await?,
            Some(expected) if self.policy_text(policy).await? == expected => {}
            Some(_) => return Err(AdminError::Changed { item: policy.to_string() }),
        }
        let hash = expected.map(|text| hex::encode(TokenFingerprint::of(text.as_bytes()).as_bytes()));
        self.put(&policy.path(), &Body::default().with("policy", text).with_optional(EXPECTED, hash)).await
    }

    /// The server accepts any policy name. Errors are ignored, because the change has already been made.
    pub(crate) async fn warn_of_missing_policies(&self, change: &ListChange) {
        let change = change.lowercase();
        let assigned = change.set.iter().flatten().chain(&change.add);
        // The server checks the names that may stand for roles.
        let assigned = assigned.filter(|name| !name.starts_with(ROLE_PREFIX));
        for policy in assigned.filter_map(|name| Resource::policy(name).ok()) {
            if let Err(missing @ AdminError::NotFound { .. }) = self.fields(&policy).await {
                self.warn(&missing.to_string());
            }
        }
    }
}
