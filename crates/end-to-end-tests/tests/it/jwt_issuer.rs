//! Signs JWTs for login tests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};

pub(crate) struct JwtIssuer(KeyPair);

impl JwtIssuer {
    pub(crate) fn generate() -> JwtIssuer {
        JwtIssuer(KeyPair::generate_for(&PKCS_ED25519).unwrap())
    }

    pub(crate) fn public_key_pem(&self) -> String {
        self.0.public_key_pem()
    }

    /// Serves OpenID Connect discovery on loopback for the rest of the test, and returns the issuer's URL.
    pub(crate) fn serve(&self) -> String {
        self.serve_sign_on().0
    }

    /// Like [`JwtIssuer::serve`]. Also returns the answer of the token and userinfo endpoints, for the test to set.
    pub(crate) fn serve_sign_on(&self) -> (String, Arc<Mutex<Value>>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let key =
            json!({"kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(self.0.public_key_raw())});
        // One document serves as both the discovery document and the key set.
        let endpoint = format!("{url}/answer");
        let document = json!({
            "issuer": url, "jwks_uri": url, "keys": [key], "authorization_endpoint": url,
            "token_endpoint": endpoint, "userinfo_endpoint": endpoint,
        });
        let answer = Arc::new(Mutex::new(Value::Null));
        let served = Arc::clone(&answer);
        #[expect(clippy::disallowed_methods, reason = "tests block their runtime while the CLI runs")]
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut reader = BufReader::new(&stream);
                let lines = (&mut reader).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                let _ = reader.read_exact(&mut vec![0; length.unwrap_or(0)]);
                let is_answer = head.first().is_some_and(|line| line.contains("/answer"));
                let body = if is_answer { served.lock().to_string() } else { document.to_string() };
                let response = format!(
                    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                let _ = stream.write_all(response.as_bytes());
            }
        });
        (url, answer)
    }

    /// Returns the ID token of a GitHub Actions job for a push to `main` in `org/shop`.
    pub(crate) fn github_token(&self, issuer: &str, audience: &str) -> String {
        self.sign(json!({
            "iss": issuer, "aud": audience, "sub": "repo:org/shop:ref:refs/heads/main", "repository": "org/shop",
            "ref": "refs/heads/main", "event_name": "push",
        }))
    }

    /// Returns a JWT that is valid until 2100.
    pub(crate) fn sign(&self, mut claims: Value) -> String {
        claims["exp"] = json!(4_102_444_800_u64);
        let parts = [json!({"alg": "EdDSA", "typ": "JWT"}), claims];
        let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(self.0.sign(message.as_bytes()).unwrap()))
    }
}
