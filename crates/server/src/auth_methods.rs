//! Registers the auth methods.

use std::sync::Arc;

use hyperion_vault_auth::Method;
use hyperion_vault_auth_methods::ldap::LdapMethod;
use hyperion_vault_auth_methods::{
    AppRoleMethod, AwsMethod, CertificateMethod, IdentityProvider, JwtMethod, KubernetesMethod,
    UserPassMethod,
};

use crate::adapters::aws::HttpsAwsApi;
use crate::adapters::identity_provider::HttpsIdentityProvider;
use crate::adapters::ldap::LdapDirectory;

/// Returns the methods that can be enabled, in the order in which the web UI offers them.
#[must_use]
pub fn registered() -> Vec<Arc<dyn Method>> {
    let provider: Arc<dyn IdentityProvider> = Arc::new(HttpsIdentityProvider::default());
    vec![
        Arc::new(UserPassMethod::default()),
        Arc::new(LdapMethod::new(Arc::new(LdapDirectory::default()))),
        Arc::new(JwtMethod::new(Arc::clone(&provider))),
        Arc::new(KubernetesMethod::new(provider)),
        Arc::new(AwsMethod::new(Arc::new(HttpsAwsApi::default()))),
        Arc::new(AppRoleMethod),
        Arc::new(CertificateMethod),
    ]
}
