//! Registers the auth methods.

use std::sync::Arc;

use hyperion_vault_auth::Method;
use hyperion_vault_auth_methods::ldap::LdapMethod;
use hyperion_vault_auth_methods::{
    AppRoleMethod, AwsMethod, CertificateMethod, JwtMethod, KubernetesMethod, UserPassMethod,
};
use prometheus_client::metrics::counter::Counter;

use crate::adapters::aws::HttpsAwsApi;
use crate::adapters::identity_provider::HttpsIdentityProvider;
use crate::adapters::ldap::LdapDirectory;

/// Returns the methods that can be enabled, in the order in which the web UI offers them.
#[must_use]
pub fn registered() -> Vec<Arc<dyn Method>> {
    counting_refusals(|_| Counter::default(), false)
}

/// Like [`registered`]. `refusals` returns the counter for a service's refusals of the vault's own credential.
pub(crate) fn counting_refusals(
    refusals: impl Fn(&'static str) -> Counter,
    uses_s3: bool,
) -> Vec<Arc<dyn Method>> {
    vec![
        Arc::new(UserPassMethod::default()),
        Arc::new(LdapMethod::new(Arc::new(LdapDirectory::new(refusals("ldap"))))),
        Arc::new(JwtMethod::new(Arc::new(HttpsIdentityProvider::new(refusals("oidc"))))),
        Arc::new(KubernetesMethod::new(Arc::new(HttpsIdentityProvider::new(refusals("kubernetes"))))),
        Arc::new(AwsMethod::new(Arc::new(HttpsAwsApi::new(refusals("aws"), uses_s3)))),
        Arc::new(AppRoleMethod),
        Arc::new(CertificateMethod),
    ]
}
