//! TLS, failover and outages.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::port::free_port;
use serde_json::json;
use tokio::time::Instant;

use super::slapd::Slapd;
use super::{Mount, mentions, start};

#[tokio::test]
async fn tls_verifies_the_server() {
    let (slapd, mount) = (Slapd::with_settings("security simple_bind=128").await, Mount::enable("2").await);
    mount.configure(slapd.config()).await;
    mount.expect_outage("requires TLS").await;
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap().cert.pem();
    for (url, starttls) in [(&slapd.url, true), (&slapd.tls_url, false)] {
        mount
            .configure(json!({"url": url, "starttls": starttls, "certificate": other, "insecure_tls": false}))
            .await;
        mount.expect_outage("invalid peer certificate").await;
        mount.configure(json!({"certificate": slapd.certificate})).await;
        mount.log_in("ada").await;
        mount.configure(json!({"url": url.replace("127.0.0.1", "localhost")})).await;
        mount.expect_outage("not valid for name").await;
        mentions(
            &mount.admin("POST auth/ldap/config", json!({"insecure_tls": true}), 200).await,
            "read passwords",
        );
        mount.log_in("ada").await;
    }
}

#[tokio::test]
async fn presents_a_client_certificate() {
    let slapd = Slapd::with_settings("TLSCACertificateFile server.pem\nTLSVerifyClient demand").await;
    let mount = Mount::enable("2").await;
    mount.configure(slapd.config()).await;
    mount
        .configure(json!({"starttls": true, "certificate": slapd.certificate, "tls_min_version": "tls13"}))
        .await;
    mount.expect_outage("the LDAP directory is unavailable").await;
    mount.configure(json!({"client_tls_cert": slapd.certificate, "client_tls_key": slapd.key()})).await;
    mount.log_in("ada").await;
}

#[tokio::test]
async fn fails_over_and_then_prefers_the_working_server() {
    let ((slapd, mount), first) = (start().await, Slapd::start().await);
    first.set_paused(true);
    let urls = format!("ldap://127.0.0.1:{}, {},{}", free_port(), first.url, slapd.url);
    mount.configure(json!({"url": urls, "connection_timeout": 2})).await;
    mount.log_in("ada").await;
    first.set_paused(false);
    slapd.add_user("eve", "password-of-eve");
    mount.log_in("eve").await;
    drop(slapd);
    mount.log_in("ada").await;
}

/// Takes several seconds, because more logins wait for the directory than may connect at once.
#[tokio::test]
async fn an_outage_is_no_guess_and_delays_nothing_else() {
    let (slapd, mount) = (Slapd::start().await, Mount::enable("2").await);
    mount.configure(slapd.config()).await;
    let login = mount.log_in("ada").await;
    slapd.set_paused(true);
    let started = Instant::now();
    let wait = async || {
        mount.expect_outage("connecting timed out").await;
        started.elapsed()
    };
    let work = async {
        mount.admin("POST secret/data/a", json!({"data": {"a": "b"}}), 200).await;
        mount.with_login(&login, "GET auth/token/lookup-self", 200).await;
        started.elapsed()
    };
    let (waits, _, worked) = tokio::join!(join_all((0..40).map(|_| wait())), mount.renew(&login, 503), work);
    assert!(
        waits.iter().all(|wait| (worked..Duration::from_secs(12)).contains(wait)),
        "{worked:?} {waits:?}"
    );
    slapd.set_paused(false);

    mount.configure(json!({"bindpass": "wrong"})).await;
    mount.expect_outage("binddn and bindpass: the credentials are wrong").await;
    mount.configure(json!({"url": format!("ldap://127.0.0.1:{}", free_port())})).await;
    mount.expect_outage("Connection refused").await;
    mount.configure(slapd.config()).await;
    mount.renew(&login, 200).await;
    for name in ["ada", "ADA"] {
        mount.try_password(name, "wrong", 400).await;
    }
    mount.try_password("ada", "password-of-ada", 429).await;
}
