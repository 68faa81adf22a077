//! The name by which others reach this one node. Monitoring uses it, so the node's certificate should have it.
//!
//! With a private CA, the server adds it by itself.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use hyperion_vault_server::config::certificate_name;
use hyperion_vault_server::config::settings_table::{ACME_DIRECTORY, NODE_ID, PEERS, TLS_CERT, TLS_NAMES};
use hyperion_vault_server::preflight;

use super::args::Tls;
use super::draft::Draft;
use super::layout::Layout;
use super::{acme, change, https, private_ca};

/// The DNS name in this node's address, unless that is the vault's name.
fn of(draft: &Draft) -> Option<String> {
    let id = draft.get(NODE_ID.name).unwrap_or("1");
    let mut peers = draft.get(PEERS.name)?.split(',').filter_map(|peer| peer.trim().split_once('='));
    let name = certificate_name(&peers.find(|(other, _)| *other == id)?.1.parse().ok()?)?;
    (name.parse::<IpAddr>().is_err() && draft.list(TLS_NAMES.name).first() != Some(&name)).then_some(name)
}

/// Adds it to the names that ACME certifies, if it leads where the vault's name does. One name that the service cannot
/// validate would fail the whole order.
pub(super) async fn order(draft: &mut Draft) {
    let Some((own, directory)) = of(draft).zip(draft.get(ACME_DIRECTORY.name)) else { return };
    let mut names = draft.list(TLS_NAMES.name);
    if names.contains(&own) || !acme::can_order(&own, directory) {
        return;
    }
    if can_validate(directory, &addresses(&own).await, &addresses(&draft.name).await) {
        draft.notes.push(format!(
            "The certificate also gets this node's own name, so the service must reach port 80 of {own} too. To leave \
             that name out, add --set {}={}.",
            TLS_NAMES.name,
            names.join(",")
        ));
        names.push(own);
        draft.set_list(TLS_NAMES.name, names);
    }
}

async fn addresses(name: &str) -> BTreeSet<IpAddr> {
    let found = hyperion_vault_dns::resolve_current(name, 0).await.unwrap_or_default();
    found.iter().map(|address| address.ip()).collect()
}

fn can_validate(directory: &str, own: &BTreeSet<IpAddr>, shared: &BTreeSet<IpAddr>) -> bool {
    own.is_subset(shared) && own.iter().any(|address| acme::addresses::can_reach(directory, *address))
}

/// Returns `VAULT_TLS_NAMES` without it, if it is there.
pub(super) fn other_names(draft: &Draft) -> Option<String> {
    let mut names = draft.list(TLS_NAMES.name);
    let own = of(draft).filter(|own| names.contains(own))?;
    names.retain(|name| *name != own);
    Some(names.join(","))
}

/// A name that was added for ACME must not prevent the return to the private CA.
pub(super) fn drop_if_out_of_scope(layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let Some((own, others)) = of(draft).zip(other_names(draft)) else { return Ok(()) };
    if private_ca::existing(layout, draft)?.is_some_and(|ca| !ca.covers(&own)) {
        draft.set(TLS_NAMES.name, others);
    }
    Ok(())
}

/// Says how to get it into a certificate that lacks it. `is_new` is whether a new vault is being set up.
pub(super) fn warning(layout: &Layout, draft: &Draft, is_new: bool) -> Option<String> {
    let own = of(draft)?;
    let command = change::command(layout);
    let remedy = match https::source(draft)? {
        Tls::PrivateCa if private_ca::existing(layout, draft).ok()??.covers(&own) => return None,
        Tls::PrivateCa if is_new => format!("Add --ca-scope {own}"),
        Tls::PrivateCa => format!(
            "It is outside the CA's scope. Replace the CA with `{}` (see docs/operations/private-ca.md)",
            command.literal("--new-ca").option("--ca-scope", &own)
        ),
        Tls::Acme if draft.list(TLS_NAMES.name).contains(&own) => return None,
        Tls::Acme => {
            let names = format!("{}={},{own}", TLS_NAMES.name, draft.list(TLS_NAMES.name).join(","));
            format!("Once the ACME service can reach its port 80, run `{}`", command.option("--set", names))
        }
        Tls::Own => {
            let chain = draft.read(layout, Path::new(draft.get(TLS_CERT.name)?)).ok()?;
            (!preflight::has_name(&chain, &own)).then(|| "Get a certificate with both names".to_owned())?
        }
    };
    Some(format!(
        "the certificate lacks this node's own name {own}, by which Prometheus would scrape it. {remedy}, or give \
         Prometheus the vault's name as `server_name`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(host: &str) -> Draft {
        let mut draft = Draft { name: "vault.example".to_owned(), ..Draft::default() };
        draft.set(PEERS.name, format!("2=other.example:8300, 1={host}:8300"));
        draft
    }

    #[test]
    fn a_name_outside_the_scope_of_the_ca_gets_advice() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::find(Some(directory.path())).unwrap();
        let warning_for = |host, is_new| {
            let mut draft = node(host);
            private_ca::draft(&[], &layout, &mut draft).unwrap();
            warning(&layout, &draft, is_new)
        };
        for host in ["vault.example", "node1.vault.example", "10.0.0.1", "localhost"] {
            assert_eq!(warning_for(host, true), None, "{host}");
        }
        assert!(warning_for("Node1.example", true).unwrap().contains("Add --ca-scope node1.example"));
        assert!(warning_for("node1.example", false).unwrap().contains("--new-ca --ca-scope node1.example"));
    }

    /// Regression test: after a move to ACME, `--tls private-ca` was refused with the advice to replace the CA.
    #[test]
    fn a_name_outside_the_scope_does_not_prevent_a_return_to_the_ca() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::find(Some(directory.path())).unwrap();
        for (host, expected) in [("node1.example", 1), ("node1.vault.example", 2)] {
            let mut draft = node(host);
            private_ca::draft(&[], &layout, &mut draft).unwrap();
            draft.set(TLS_NAMES.name, format!("vault.example,{host}"));
            drop_if_out_of_scope(&layout, &mut draft).unwrap();
            private_ca::draft(&[], &layout, &mut draft).unwrap();
            assert_eq!(draft.list(TLS_NAMES.name), ["vault.example", host][..expected]);
        }
    }

    #[test]
    fn acme_gets_advice_until_it_has_the_name_and_a_kit_omits_it() {
        let layout = Layout::system();
        let mut draft = node("node1.example");
        draft.set(ACME_DIRECTORY.name, "https://ca.test/directory");
        draft.set(TLS_NAMES.name, "vault.example");
        let names = "vault.example,node1.example";
        assert!(warning(&layout, &draft, false).unwrap().contains(&format!("VAULT_TLS_NAMES={names}")));
        assert_eq!(other_names(&draft), None);
        draft.set(TLS_NAMES.name, names);
        assert_eq!(warning(&layout, &draft, false), None);
        assert_eq!(other_names(&draft).as_deref(), Some("vault.example"));
        draft.set(TLS_NAMES.name, "node1.example");
        assert_eq!(other_names(&draft), None);
    }

    /// The system resolves these short forms of an address like DNS names, but without a name server.
    #[tokio::test]
    async fn the_own_name_is_ordered_once_and_after_the_vaults() {
        for (host, expected) in [("127.1", "localhost,127.1"), ("127.2", "localhost")] {
            let mut draft = Draft { name: "localhost".to_owned(), ..node(host) };
            draft.set(TLS_NAMES.name, "localhost");
            order(&mut draft).await;
            assert_eq!(draft.get(TLS_NAMES.name), Some("localhost"), "without ACME");
            draft.set(ACME_DIRECTORY.name, "https://ca.test/directory");
            for _ in 0..2 {
                order(&mut draft).await;
                assert_eq!(draft.get(TLS_NAMES.name), Some(expected));
            }
        }
    }

    #[test]
    fn only_a_name_that_leads_where_the_vaults_does_is_ordered() {
        let lets_encrypt = "https://acme-v02.api.letsencrypt.org/directory";
        let set = |text: &str| text.split_whitespace().map(|address| address.parse().unwrap()).collect();
        for (directory, own, shared, expected) in [
            (lets_encrypt, "192.0.2.1", "192.0.2.1 192.0.2.2", true),
            (lets_encrypt, "192.0.2.1", "192.0.2.2", false),
            (lets_encrypt, "", "192.0.2.1", false),
            (lets_encrypt, "10.0.0.1", "10.0.0.1", false),
            ("https://ca.test/directory", "10.0.0.1", "10.0.0.1", true),
        ] {
            assert_eq!(can_validate(directory, &set(own), &set(shared)), expected, "{own} and {shared}");
        }
    }
}
