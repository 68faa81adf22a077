//! Maps between node IDs and certificate DNS names.

use rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

/// `.internal` is reserved for private use and never resolves publicly (ICANN, 2024).
const NAME_SUFFIX: &str = ".hyperion-vault.internal";

const NAME_PREFIX: &str = "node-";

/// The DNS name that the certificate of node `node_id` carries, `node-<id>.hyperion-vault.internal`.
#[must_use]
pub fn node_name(node_id: u64) -> String {
    format!("{NAME_PREFIX}{node_id}{NAME_SUFFIX}")
}

/// Returns the node ID from a certificate chain that a handshake has verified. Returns `None` unless the leaf has
/// exactly one node name. Names in other domains are ignored.
#[must_use]
pub fn peer_node_id(certificates: &[CertificateDer<'_>]) -> Option<u64> {
    let certificate = EndEntityCert::try_from(certificates.first()?).ok()?;
    let mut names = certificate.valid_dns_names().filter(|name| is_in_node_domain(name));
    let name = names.next()?;
    // A certificate must not identify more than one node.
    if names.next().is_some() { None } else { node_id(name) }
}

#[expect(clippy::expect_used, reason = "node names are always valid DNS names")]
pub(super) fn server_name(node_id: u64) -> ServerName<'static> {
    ServerName::try_from(node_name(node_id)).expect("node names are valid DNS names")
}

/// Whether `name` is in the node domain. Includes wildcards and ignores case, because either could match a node.
fn is_in_node_domain(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.ends_with(NAME_SUFFIX)
}

/// The inverse of [`node_name`].
fn node_id(name: &str) -> Option<u64> {
    let id = name.strip_prefix(NAME_PREFIX)?.strip_suffix(NAME_SUFFIX)?.parse().ok()?;
    // Reject non-canonical forms such as `+3` and `03`.
    (node_name(id) == name).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_canonical_names() {
        for id in [0, 1, 42, u64::MAX] {
            assert_eq!(node_id(&node_name(id)), Some(id));
            assert_eq!(server_name(id).to_str(), node_name(id));
        }
        for name in [
            "node-.hyperion-vault.internal",
            "node-03.hyperion-vault.internal",
            "node-+3.hyperion-vault.internal",
            "node--3.hyperion-vault.internal",
            "NODE-3.hyperion-vault.internal",
            "node-3.hyperion-vault.internal.",
            "node-3.hyperion-vault.internal.example.com",
            "*.hyperion-vault.internal",
            "node-18446744073709551616.hyperion-vault.internal",
        ] {
            assert_eq!(node_id(name), None, "{name}");
        }
    }
}
