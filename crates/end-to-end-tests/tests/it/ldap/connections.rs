//! TLS, failover and outages.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::port::free_port;
use reqwest::Method;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};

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

#[tokio::test]
async fn a_broken_server_is_an_outage_and_no_crash() {
    let header = |tag: u8, length: u32| [[tag, 0x84].as_slice(), length.to_be_bytes().as_slice()].concat();
    let nested = Vec::from_iter((0..50_000).rev().flat_map(|level| header(0x30, 6 * level)));
    let wide = [header(0x30, 100_000), [4_u8, 0].repeat(50_000)].concat();
    let unasked = [header(0x30, 500_009), vec![2, 1, 9], header(4, 500_000), vec![0; 500_000]].concat();
    let refusal = b"\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x02\x04\0\x04\0".to_vec();
    let (mount, listener) = (Mount::enable("2").await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let url = format!("ldap://{}", listener.local_addr().unwrap());
    for (response, starttls, cause) in [
        (nested.clone(), false, "scheme and port"),
        (nested, true, "scheme and port"),
        (b"SSH-2.0-OpenSSH\r\n".to_vec(), false, "scheme and port"),
        (header(0x30, u32::MAX), false, "too large"),
        (wide, false, "too large"),
        (unasked.repeat(70), false, "too large"),
        (refusal, true, "refused StartTLS"),
    ] {
        mount.configure(json!({"url": url, "userdn": "dc=org", "starttls": starttls})).await;
        // The vault's probe of a failing directory can connect too.
        let serve = async {
            let mut open = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                // The vault may hang up before the end.
                let _ = stream.read_u8().await;
                let _ = stream.write_all(&response).await;
                open.push(stream);
            }
        };
        tokio::select! {
            () = serve => unreachable!("the listener failed"),
            () = mount.expect_outage(cause) => {}
        }
    }
}

/// Relays to `server`, and holds back each message that contains ada's password, as a directory with push MFA does.
async fn relay_slowly(listener: TcpListener, server: String, delay: Duration, passwords: &AtomicUsize) {
    loop {
        let (client, _) = listener.accept().await.unwrap();
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect(&server).await.unwrap().into_split();
        let requests = async {
            let mut buffer = vec![0; 4_096];
            while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
                if String::from_utf8_lossy(&buffer[..length]).contains("password-of-ada") {
                    passwords.fetch_add(1, Ordering::Relaxed);
                    sleep(delay).await;
                }
                let _ = to_server.write_all(&buffer[..length]).await;
            }
        };
        tokio::select! {
            () = requests => {}
            _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
        }
    }
}

/// Regression test: without a service account, the password was bound twice, the first time within the limit for connecting.
#[tokio::test]
async fn a_password_is_sent_once_and_may_wait_for_a_push_message() {
    let (slapd, mount) = start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ldap://{},{}", listener.local_addr().unwrap(), slapd.url);
    let passwords = AtomicUsize::new(0);
    let logins = async {
        mount.configure(json!({"url": url, "binddn": "", "connection_timeout": 1})).await;
        mount.log_in("ada").await;
        assert_eq!(passwords.load(Ordering::Relaxed), 1);
        // The second server would accept the password.
        mount.configure(json!({"request_timeout": 1})).await;
        let login = mount.vault.request(Method::POST, "/v1/auth/ldap/login/ada");
        let response = login.json(&json!({"password": "password-of-ada"})).send().await.unwrap();
        // Without this header, our client would send the password to the next node.
        assert!(response.status() == 503 && response.headers().contains_key("x-vault-unconfirmed"));
        mentions(&response.json().await.unwrap(), "checking the password timed out");
    };
    let server = slapd.url.trim_start_matches("ldap://").to_owned();
    tokio::select! {
        () = relay_slowly(listener, server, Duration::from_millis(1_500), &passwords) => unreachable!(),
        () = logins => {}
    }
}
