//! Registers the auth methods.

use std::sync::Arc;

use hyperion_vault_auth::Method;
use hyperion_vault_auth_methods::{
    AppRoleMethod, CertificateMethod, IdentityProvider, JwtMethod, KubernetesMethod, UserPassMethod,
};

use crate::adapters::identity_provider::HttpsIdentityProvider;

/// Returns the methods that can be enabled, in the order in which the web UI offers them.
#[must_use]
pub fn registered() -> Vec<Arc<dyn Method>> {
    let provider: Arc<dyn IdentityProvider> = Arc::new(HttpsIdentityProvider::default());
    vec![
        Arc::new(UserPassMethod::default()),
        Arc::new(JwtMethod::new(Arc::clone(&provider))),
        Arc::new(KubernetesMethod::new(provider)),
        Arc::new(AppRoleMethod),
        Arc::new(CertificateMethod),
    ]
}
