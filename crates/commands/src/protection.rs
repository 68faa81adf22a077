//! Shows how a planned change affects the clients that read without a token.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::protection::{PlannedPolicy, ProtectionRequest};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::policy::Policy;

use crate::output::{printable, report_error};

/// Call this before a policy is written, or deleted if there is no `text`.
pub(crate) async fn warn_of_policy(client: &Client, name: &str, text: Option<&str>) {
    // The write itself reports an invalid policy.
    if text.is_some_and(|text| Policy::parse(text).is_err()) {
        return;
    }
    let policy = Some(PlannedPolicy { name: name.to_owned(), text: text.map(str::to_owned) });
    warn(client, &ProtectionRequest { policy, ..ProtectionRequest::default() }).await;
}

/// `pairs` has the sources and their destinations.
pub(crate) async fn warn_of_relocation(client: &Client, pairs: &[(String, String)], is_move: bool) {
    let full = |name: &String| {
        if FullPath::is_full(name) { name.clone() } else { FullPath::of(client.mount(), name).to_string() }
    };
    let pairs = pairs.iter().map(|(from, to)| (full(from), full(to))).collect();
    let (copy, moved) = if is_move { (None, Some(pairs)) } else { (Some(pairs), None) };
    warn(client, &ProtectionRequest { policy: None, copy, moved }).await;
}

async fn warn(client: &Client, request: &ProtectionRequest) {
    let warnings = match client.plan_protection(request).await {
        Ok(plan) => plan.warnings,
        // Only those who may review access learn who reads, and Vault and OpenBao lack the route.
        Err(error) if matches!(error.status(), Some(401..=405)) => Vec::new(),
        Err(error) => vec![format!("the effect on reads without a token is unknown: {error}")],
    };
    warnings.iter().for_each(|warning| report_error(&printable(&format!("warning: {warning}"))));
}
