//! Signed requests, accounts and their external binding.

use hyperion_vault_engine::{EngineError, Header, Status, Verb};
use serde_json::{Value, json};

use super::client::Client;
use super::site::{HOST, Site};

#[tokio::test]
async fn a_request_needs_its_own_url_key_and_unused_nonce() {
    let site = Site::start(json!({})).await;
    let (client, other) = (Client::registered(&site).await, Client::registered(&site).await);
    let url = client.account.clone().unwrap();
    let send =
        async |header: &Value| site.post(client.address, &url, &client.sign(header, &Value::Null)).await;
    for (field, value, outcome) in [
        ("url", json!(other.account), "unauthorized"),
        ("url", json!(url.replace("vault.test", "other.test")), "unauthorized"),
        ("kid", json!(other.account), "malformed"),
        ("kid", json!(url.repeat(20)), "accountDoesNotExist"),
        ("jwk", client.jwk(), "malformed"),
        ("alg", json!("none"), "badSignatureAlgorithm"),
        ("alg", json!("HS256"), "badSignatureAlgorithm"),
        ("alg", json!("ES256"), "badPublicKey"),
        ("nonce", json!("B".repeat(64)), "badNonce"),
        ("nonce", Value::Null, "badNonce"),
        ("padding", json!("x".repeat(70_000)), "malformed"),
    ] {
        let mut header = client.header(&url).await;
        header[field] = value;
        assert_eq!(send(&header).await.outcome(), outcome, "{field}");
    }
    let (used, old) = (client.header(&url).await, client.header(&url).await);
    assert_eq!([send(&used).await.outcome(), send(&used).await.outcome()], ["valid", "badNonce"]);
    site.wait_days(1).await;
    assert_eq!(send(&old).await.outcome(), "badNonce");
    assert_eq!(other.post(&url, Value::Null).await.outcome(), "unauthorized");
}

#[tokio::test]
async fn a_key_has_one_account_which_an_admin_or_the_client_can_end() {
    let site = Site::start(json!({})).await;
    let mut client = Client::new(&site);
    assert_eq!(client.register(json!({"onlyReturnExisting": true})).await.outcome(), "accountDoesNotExist");
    assert_eq!(
        client.register(json!({"contact": vec!["mailto:a@example.test"; 9]})).await.outcome(),
        "invalidContact"
    );
    for status in [Status::Created, Status::Ok] {
        assert_eq!(client.register(json!({})).await.response.status, status);
    }
    let url = client.account.clone().unwrap();
    let managed = format!("acme/mgmt/account/keyid/{}", url.rsplit('/').next().unwrap());
    client.post(&url, json!({"contact": ["mailto:a@example.test"]})).await;
    assert_eq!(site.read(&managed).await.text("/contacts/0"), "mailto:a@example.test");
    for (status, outcome) in [("revoked", "unauthorized"), ("valid", "pending")] {
        site.write(&managed, json!({"status": status})).await;
        assert_eq!(client.order(&[HOST]).await.outcome(), outcome);
    }
    assert_eq!(client.post(&url, json!({"status": "deactivated"})).await.outcome(), "deactivated");
    assert_eq!(client.order(&[HOST]).await.outcome(), "unauthorized");
    assert_eq!(client.register(json!({})).await.outcome(), "unauthorized");
}

#[tokio::test]
async fn a_replaced_key_stays_useless_after_a_restore() {
    let site = Site::start(json!({})).await;
    let (mut old, taken, mut new) =
        (Client::registered(&site).await, Client::registered(&site).await, Client::new(&site));
    let (backup, url) = (site.host.backup(), old.url("key-change"));
    for (next, account, status) in
        [(&taken, &old, Status::Conflict), (&new, &taken, Status::Invalid), (&new, &old, Status::Ok)]
    {
        let change = json!({"account": account.account, "oldKey": old.jwk()});
        let inner = next.sign(&json!({"alg": "EdDSA", "url": url, "jwk": next.jwk()}), &change);
        assert_eq!(old.post(&url, inner).await.response.status, status);
    }
    site.host.restore(&site.engine(), &backup).await.unwrap();
    new.register(json!({"onlyReturnExisting": true})).await;
    assert_eq!(new.account, old.account);
    assert_eq!(old.order(&[HOST]).await.outcome(), "malformed");
    assert_eq!(old.register(json!({"onlyReturnExisting": true})).await.outcome(), "accountDoesNotExist");
}

#[tokio::test]
async fn a_binding_key_admits_one_account_to_one_directory() {
    let site = Site::start(json!({})).await;
    let (unbound, mut client, mut second) =
        (Client::registered(&site).await, Client::new(&site), Client::new(&site));
    for (policy, outcome) in
        [("new-account-required", "pending"), ("always-required", "externalAccountRequired")]
    {
        site.write("config/acme", json!({"eab_policy": policy})).await;
        assert_eq!(unbound.order(&[HOST]).await.outcome(), outcome);
        assert_eq!(client.register(json!({})).await.outcome(), "externalAccountRequired");
    }
    let (key, deleted) =
        (site.write("acme/new-eab", json!({})).await, site.write("acme/new-eab", json!({})).await);
    let mut foreign = site.write("roles/other/acme/new-eab", json!({})).await;
    let (backup, unused) = (site.host.backup(), foreign.text("/id"));
    assert_eq!(client.register(client.binding(&foreign)).await.outcome(), "unauthorized");
    foreign.json["id"] = key.json["id"].clone();
    for (payload, outcome) in [
        (client.binding(&foreign), "unauthorized"),
        (second.binding(&key), "unauthorized"),
        (client.binding(&key), "valid"),
    ] {
        assert_eq!(client.register(payload).await.outcome(), outcome);
    }
    site.call(Verb::Delete, &format!("eab/{}", deleted.text("/id")), Value::Null).await.unwrap();
    site.host.restore(&site.engine(), &backup).await.unwrap();
    for spent in [&key, &deleted] {
        assert_eq!(second.register(second.binding(spent)).await.outcome(), "unauthorized");
    }
    assert_eq!(site.call(Verb::List, "eab", Value::Null).await.unwrap().json["keys"], json!([unused]));
    assert_eq!(client.order(&[HOST]).await.outcome(), "pending");
    client.directory = "roles/other/acme";
    client.account = client.account.take().map(|url| url.replace("/acme/", "/roles/other/acme/"));
    assert_eq!(client.order(&[HOST]).await.outcome(), "accountDoesNotExist");
}

#[tokio::test]
async fn every_directory_needs_an_allowed_role() {
    let site = Site::start(json!({"allowed_roles": "web", "default_directory_policy": "forbid"})).await;
    for (prefix, outcome) in [("", "unauthorized"), ("roles/other/", "unauthorized"), ("roles/web/", "ok")] {
        assert_eq!(site.read(&format!("{prefix}acme/directory")).await.outcome(), outcome);
    }
    for (field, value, cause) in [
        ("default_directory_policy", "sign-verbatim", "through a role"),
        ("default_directory_policy", "role:other", "allowed_roles"),
        ("dns_resolver", "dns.test", "dns_resolver"),
        ("challenge_excluded_ip_ranges", "10/8", "ranges"),
        ("http_challenge_port", "65536", "too large"),
    ] {
        let error = site.call(Verb::Write, "config/acme", json!({field: value})).await.err();
        assert!(
            matches!(&error, Some(EngineError::Invalid(message) | EngineError::Rejected(_, message)) if message.contains(cause)),
            "{error:?}"
        );
    }
    site.write("config/acme", json!({"enabled": false})).await;
    assert_eq!(site.read("roles/web/acme/directory").await.outcome(), "unauthorized");
}

/// RFC 8555, section 6.3, lets a client read these two with a signed request as well. That was refused.
#[tokio::test]
async fn the_directory_and_nonces_answer_post_as_get() {
    let site = Site::start(json!({})).await;
    let client = Client::registered(&site).await;
    let directory = client.post(&client.url("directory"), Value::Null).await;
    assert_eq!(directory.json, site.read("acme/directory").await.json);
    let reply = client.post(&directory.text("/newNonce"), Value::Null).await;
    assert_eq!(reply.outcome(), "ok");

    let url = client.url("orders");
    let mut header = client.header(&url).await;
    header["nonce"] = json!(reply.header(Header::ReplayNonce));
    assert_eq!(site.post(client.address, &url, &client.sign(&header, &Value::Null)).await.outcome(), "ok");
    for path in ["directory", "new-nonce"] {
        assert_eq!(client.post(&client.url(path), json!({})).await.outcome(), "malformed");
    }
}
