//! Requests to AWS's query APIs, and Signature Version 4.

use std::collections::BTreeMap;

use hmac::{Hmac, KeyInit, Mac};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::time::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::Region;

pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
pub const FORM_TYPE: &str = "application/x-www-form-urlencoded";
pub const STS_VERSION: &str = "2011-06-15";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

pub struct Credentials {
    pub access_key: String,
    pub secret_key: Zeroizing<String>,
    pub session_token: Option<Zeroizing<String>>,
}

pub struct Request {
    pub method: &'static str,
    /// The query of a presigned URL is a credential.
    pub url: Zeroizing<String>,
    /// By lowercase name.
    pub headers: BTreeMap<String, Zeroizing<String>>,
    pub body: Zeroizing<String>,
}

impl Request {
    #[must_use]
    pub fn new(method: &'static str, url: String) -> Request {
        Request { method, url: url.into(), headers: BTreeMap::new(), body: Zeroizing::default() }
    }

    /// Calls an action at `endpoint`, which has no path.
    #[must_use]
    pub fn query(endpoint: &str, parameters: &[(&str, &str)]) -> Request {
        Request { body: form(parameters), ..Request::new("POST", format!("{endpoint}/")) }
            .with_header("host", authority(endpoint))
            .with_header("content-type", FORM_TYPE)
    }

    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Request {
        self.headers.insert(name.to_owned(), value.trim().to_owned().into());
        self
    }

    /// Signs the body and all headers of a [`Request::query`].
    #[must_use]
    pub fn signed(
        mut self,
        credentials: &Credentials,
        (service, region): (&str, &Region),
        now: Timestamp,
    ) -> Request {
        let digits: String = rfc3339(now).chars().filter(char::is_ascii_digit).take(14).collect();
        let (date, time) = digits.split_at_checked(8).unwrap_or_default();
        let time = format!("{date}T{time}Z");
        self = self.with_header("x-amz-date", &time);
        if let Some(token) = &credentials.session_token {
            self = self.with_header("x-amz-security-token", token);
        }
        let names = Vec::from_iter(self.headers.keys().map(String::as_str)).join(";");
        let steps = [date, region.as_str(), service, "aws4_request"];
        let scope = steps.join("/");
        let text = format!("{ALGORITHM}\n{time}\n{scope}\n{}", self.canonical_hash(&names));
        let key = Zeroizing::new(["AWS4", credentials.secret_key.as_str()].concat().into_bytes());
        let key = steps.iter().fold(key, |key, step| mac(&key, step));
        let (id, signature) = (&credentials.access_key, hex::encode(mac(&key, &text).as_slice()));
        let value =
            format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        self.with_header("authorization", &Zeroizing::new(value))
    }

    fn canonical_hash(&self, header_names: &str) -> String {
        let mut hash = Sha256::new_with_prefix(format!("{}\n/\n\n", self.method));
        for (name, value) in &self.headers {
            let value = Zeroizing::new(Vec::from_iter(value.split_ascii_whitespace()).join(" "));
            for part in [name.as_str(), ":", value.as_str(), "\n"] {
                hash.update(part);
            }
        }
        hash.update(format!("\n{header_names}\n{}", hex::encode(Sha256::digest(self.body.as_bytes()))));
        hex::encode(hash.finalize())
    }
}

fn mac(key: &[u8], text: &str) -> Zeroizing<Vec<u8>> {
    // HMAC accepts keys of any length.
    let tag = Hmac::<Sha256>::new_from_slice(key)
        .map(|mac| mac.chain_update(text).finalize().into_bytes().to_vec());
    Zeroizing::new(tag.unwrap_or_default())
}

/// Encodes a body or query. The names must need no escaping.
#[must_use]
pub fn form(parameters: &[(&str, &str)]) -> Zeroizing<String> {
    let bytes_max = parameters.iter().map(|(name, value)| name.len() + 3 * value.len() + 2).sum();
    let mut text = Zeroizing::new(String::with_capacity(bytes_max));
    for (name, value) in parameters {
        text.extend([*name, "="].into_iter().chain(utf8_percent_encode(value, ESCAPED)).chain(["&"]));
    }
    text.pop();
    text
}

/// Returns the host and port of a URL.
#[must_use]
pub fn authority(url: &str) -> &str {
    url.split_once("://").and_then(|(_, rest)| rest.split(['/', '?']).next()).unwrap_or_default()
}
