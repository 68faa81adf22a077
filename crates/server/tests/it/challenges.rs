//! The HTTP requests of ACME challenges, against a listener of the test.

use hyperion_vault_pki::{ChallengeNetwork, Fetched};
use hyperion_vault_server::adapters::challenges::Challenges;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

/// The connection stays open, so a body without a length never ends.
async fn fetch(response: &str) -> Result<Fetched, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = [listener.local_addr().unwrap()];
    let serve = async {
        let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
        while !lines.next_line().await.unwrap().unwrap().is_empty() {}
        lines.get_mut().write_all(response.as_bytes()).await.unwrap();
        lines
    };
    let url = format!("http://app.invalid:{}/proof", addresses[0].port());
    tokio::join!(Challenges.fetch(&url, &addresses, 5), serve).0
}

#[tokio::test]
async fn a_request_uses_the_given_address_and_follows_no_redirect() {
    let fetched = fetch("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nproof").await;
    assert!(matches!(fetched, Ok(Fetched::Body(body)) if body == b"proof"));
    let fetched = fetch("HTTP/1.1 302 Found\r\nlocation: /next\r\n\r\n").await;
    assert!(matches!(fetched, Ok(Fetched::Redirect(location)) if location == "/next"));
}

#[tokio::test]
async fn a_response_is_limited_and_never_quoted() {
    for (response, error) in [
        ("HTTP/1.1 200 OK\r\n\r\nCANARY", "the response exceeds 5 bytes"),
        ("HTTP/1.1 404 CANARY\r\n\r\nproof", "the server answered with status 404"),
        ("CANARY\r\n\r\n", "the server sent no valid HTTP response"),
    ] {
        assert_eq!(fetch(response).await.err().as_deref(), Some(error));
    }
}
