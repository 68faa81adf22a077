//! The certificate list and the ACME screens of a PKI mount.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::engines::between;
use super::tab::Tab;
use crate::engines::{send, token_with};
use crate::vault::{ADMIN, Vault};

const PKI: &str = "/ui/engines/pki";
const LIST: &str = "/ui/engines/pki?show=certificates";

async fn start() -> Vault {
    let vault = Vault::start(&[]);
    send(&vault, ADMIN, "POST sys/mounts/pki", json!({"type": "pki"}), 204).await;
    let root = json!({"common_name": "<b>Root", "key_type": "ec", "ttl": "8760h"});
    send(&vault, ADMIN, "POST pki/root/generate/internal", root, 200).await;
    send(&vault, ADMIN, "POST pki/roles/web", json!({"allow_any_name": true, "key_type": "ec"}), 200).await;
    vault
}

/// Returns the numbers in the names `hostNN` on this page and the following ones.
async fn hosts(tab: &mut Tab, query: &str) -> Vec<u32> {
    let (mut next, mut numbers) = (Some(format!("{LIST}{query}")), Vec::new());
    while let Some(address) = next {
        let html = &tab.open(&address).await.html;
        numbers.extend(html.split(">host").skip(1).map(|rest| rest[..2].parse::<u32>().unwrap()));
        next = html
            .split('"')
            .find(|part| part.contains("after="))
            .map(|link| link.replace("&amp;", "&").replace("&#38;", "&"));
    }
    numbers
}

#[tokio::test]
async fn certificates_are_sorted_searched_and_revoked() {
    let (vault, mut page) = (start().await, String::new());
    for number in 0..55 {
        let body = json!({"common_name": format!("host{number:02}"), "ttl": format!("{}h", 100 - number)});
        let issued = send(&vault, ADMIN, "POST pki/issue/web", body, 200).await;
        page = format!("{LIST}&name={}", issued["data"]["serial_number"].as_str().unwrap());
    }
    let token = token_with(&vault, "auditor", &[("pki/certs/detailed", "list")]).await;
    let mut auditor = Tab::new(&vault, &token).await;
    assert_eq!(hosts(&mut auditor, "").await, Vec::from_iter((0..55).rev()));
    auditor.shows("Requested by").shows("bootstrap").shows("Root").lacks("<b>Root");
    assert_eq!(hosts(&mut auditor, "&order=name").await, Vec::from_iter(0..55));
    assert_eq!(hosts(&mut auditor, "&order=name&search=HOST5").await, [50, 51, 52, 53, 54]);
    auditor
        .shows(">valid<")
        .lacks(">revoked<")
        .open(&page)
        .await
        .shows("BEGIN CERTIFICATE")
        .lacks("do=revoke");
    auditor.api.expect(&format!("POST {page}&do=revoke revoke="), 403).await;

    let mut admin = Tab::admin(&vault).await;
    admin.open(&page).await.shows("do=revoke");
    admin.open(&format!("{page}&do=revoke")).await.press("revoke", &[]).await.shows("<dt>Revoked</dt>");
    auditor.open(&format!("{LIST}&search=host54")).await.shows(">revoked<");
    let token = token_with(&vault, "issuer", &[("pki/issue/web", "update")]).await;
    Tab::new(&vault, &token).await.open(LIST).await.shows("not allowed to list").lacks("host54");
}

#[tokio::test]
async fn acme_is_enabled_with_forms() {
    let vault = start().await;
    let mut admin = Tab::admin(&vault).await;
    admin.open(&format!("{PKI}?do=acme_config_write")).await;
    admin.press("save", &[("enabled", "true")]).await.expect(400, "config/cluster");
    send(&vault, ADMIN, "POST pki/config/cluster", json!({"path": "https://vault.test/v1/pki"}), 200).await;
    admin.press("save", &[]).await.shows("Every role now issues");
    admin.open(&format!("{PKI}?do=acme_eab_create")).await;
    admin.press("acme_eab_create", &[("role", "web")]).await.shows("Copy this now");
    admin.open(&format!("{PKI}?show=binding-keys")).await.shows("Created by");
    admin
        .open(&format!("{PKI}?show=acme-accounts"))
        .await
        .shows("There are no ACME accounts")
        .lacks("do=new");
}

#[tokio::test]
async fn new_mounts_lead_to_their_first_certificate() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for (kind, forms) in [("database", 1), ("ssh", 1), ("pki", 4)] {
        tab.open("/ui/kv-mount").await.press("save", &[("path", kind), ("type", kind)]).await;
        let links = setup_links(&tab);
        assert_eq!(links.len(), forms);
        for link in links.iter().rev() {
            tab.open(link).await;
        }
    }
    tab.press("root_generate", &[("common_name", "Root"), ("key_type", "ec")]).await;
    let root = download(&tab, "certificate.pem");
    let links = setup_links(tab.open(PKI).await);
    tab.open(&links[0]).await;
    tab.press("create", &[("name", "web"), ("allow_any_name", "true"), ("key_type", "ec")]).await;
    tab.lacks("Set up this mount").press("issue", &[("common_name", "shop.test")]).await;
    assert!(download(&tab, "private-key.pem").ends_with("PRIVATE KEY-----\n"));
    let served = vault.request(reqwest::Method::GET, "/v1/pki/ca/pem").send().await.unwrap();
    assert_eq!(root.trim(), served.text().await.unwrap().trim());
    assert_eq!(
        download(tab.open(&format!("{PKI}?show=issuers&name=default")).await, "certificate.pem"),
        root
    );
}

fn setup_links(tab: &Tab) -> Vec<String> {
    let steps = between(tab, "class=\"steps\"", "</ol>");
    steps.split('"').filter(|part| part.contains("do=")).map(|link| link.replace("&#38;", "&")).collect()
}

fn download(tab: &Tab, file: &str) -> String {
    let encoded = between(tab, &format!("\"{file}\" href=\"data:application/octet-stream;base64,"), "\"");
    String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap()
}
