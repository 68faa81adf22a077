//! Validates the signed request of a login and rebuilds it for STS. The result has one action, known headers, and an
//! endpoint that comes from the configuration or from the signature's region.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_auth::{AuthError, invalid, required};
use hyperion_vault_aws::login::{GET_CALLER_IDENTITY, SERVER_ID_HEADER};
use hyperion_vault_aws::{ALGORITHM, FORM_TYPE, GLOBAL_STS_HOST, Region, Request, authority};
use hyperion_vault_core::urlencoded;
use hyperion_vault_engine::fields::Fields;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use zeroize::Zeroizing;

const URL: &str = "iam_request_url";
const HEADERS: &str = "iam_request_headers";
const BODY: &str = "iam_request_body";
/// A session token has up to about 8 KiB.
const FIELD_BYTES_MAX: usize = 32 * 1024;
const HEADER_NAME_BYTES_MAX: usize = 64;
/// What the AWS SDKs sign. `Accept` would change the format of the response, and `X-Amz-Target` the action.
const KNOWN_HEADERS: [&str; 14] = [
    "amz-sdk-invocation-id",
    "amz-sdk-request",
    "amz-sdk-retry",
    "authorization",
    "content-length",
    "content-type",
    "host",
    "user-agent",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-user-agent",
    "x-amzn-trace-id",
    SERVER_ID_HEADER,
];
const PRESIGNED_PARAMETERS: [&str; 7] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

type Pairs = BTreeMap<String, Zeroizing<String>>;

/// What a mount requires of signed requests, and where it sends them.
#[derive(Default)]
pub struct StsPolicy<'a> {
    pub endpoint: Option<&'a str>,
    pub server_id: Option<&'a str>,
    pub allowed_headers: &'a [String],
}

/// A `GetCallerIdentity` request whose signature only STS can verify.
pub struct StsRequest {
    request: Request,
    region: Region,
}

/// What a signature claims to cover.
struct Scope {
    region: Region,
    headers: Vec<String>,
}

impl StsRequest {
    pub fn parse(fields: &Fields<'_>, policy: &StsPolicy<'_>) -> Result<StsRequest, AuthError> {
        if !fields.has(URL) && (fields.has("pkcs7") || fields.has("identity")) {
            return Err(AuthError::invalid(
                "EC2 identity documents aren't supported; log in with the iam type",
            ));
        }
        let method = required(fields.text("iam_http_request_method")?, "iam_http_request_method")?;
        let url = decoded(fields, URL)?;
        let body = decoded(fields, BODY)?;
        let mut headers = headers(fields)?;
        let (address, query) = url.split_once('?').unwrap_or((url.as_str(), ""));
        let (method, scope, query) = match method.as_str() {
            "POST" if query.is_empty() => {
                parameters(BODY, &body, &[])?;
                ("POST", Scope::of_header(value(&headers, "authorization")), Zeroizing::<String>::default())
            }
            "GET" if body.is_empty() && !headers.contains_key("authorization") => {
                let found = parameters(URL, query, &PRESIGNED_PARAMETERS)?;
                let pairs: Vec<_> =
                    found.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
                ("GET", Scope::of_query(&found), urlencoded::encode(&pairs))
            }
            _ => {
                return Err(invalid(
                    "the signed request",
                    "must be a POST without a query, or a presigned GET",
                ));
            }
        };
        let scope = scope.ok_or_else(|| {
            invalid("the request", "must have a version 4 signature for STS in an AWS region")
        })?;
        let endpoint = policy.endpoint_for(authority(address), &scope.region)?;
        policy.check_headers(&headers, &scope)?;
        headers.retain(|name, _| policy.allows(name) && name != "content-length");
        let url =
            [endpoint.as_str(), if query.is_empty() { "/" } else { "/?" }, query.as_str()].concat().into();
        let request = Request { method, url, headers, body }.with_header("host", authority(address));
        Ok(StsRequest { request, region: scope.region })
    }

    /// Changes where the request goes. Its signed `Host` header stays.
    pub(super) fn send_to(&mut self, endpoint: &str) {
        let query = self.request.url.split_once('?').map(|(_, query)| query);
        let url = [endpoint, if query.is_some() { "/?" } else { "/" }, query.unwrap_or_default()].concat();
        self.request.url = url.into();
    }

    #[must_use]
    pub fn request(&self) -> &Request {
        &self.request
    }

    #[must_use]
    pub fn region(&self) -> &Region {
        &self.region
    }
}

impl StsPolicy<'_> {
    /// The signed host is passed on as a header, by which a proxy could route, so it must name STS too.
    fn endpoint_for(&self, host: &str, region: &Region) -> Result<String, AuthError> {
        let is_global = host == GLOBAL_STS_HOST;
        if !is_global && !region.has_sts_host(host) && self.endpoint.map(authority) != Some(host) {
            return Err(invalid(
                URL,
                "must be the global STS endpoint, that of the signature's region, or sts_endpoint",
            ));
        }
        Ok(match self.endpoint {
            Some(endpoint) => endpoint.to_owned(),
            None if is_global && *region == Region::default() => format!("https://{GLOBAL_STS_HOST}"),
            None => region.sts_endpoint().map_err(AuthError::invalid)?,
        })
    }

    fn allows(&self, header: &str) -> bool {
        KNOWN_HEADERS.contains(&header)
            || self.allowed_headers.iter().any(|own| own.eq_ignore_ascii_case(header))
    }

    fn check_headers(&self, headers: &Pairs, scope: &Scope) -> Result<(), AuthError> {
        // Such a header usually means that the request was signed for another service, as `x-k8s-aws-id` does.
        if let Some(name) = scope.headers.iter().find(|name| !self.allows(name)) {
            return Err(AuthError::Invalid(format!(
                "the signed header {name} is not in allowed_sts_header_values"
            )));
        }
        let media_type = value(headers, "content-type").replace(' ', "").to_ascii_lowercase();
        if !["", FORM_TYPE].contains(&media_type.trim_end_matches(";charset=utf-8")) {
            return Err(invalid("the signed request", format!("must have the content type {FORM_TYPE}")));
        }
        let is_signed = scope.headers.iter().any(|name| name == SERVER_ID_HEADER);
        if self.server_id.is_some_and(|id| !is_signed || value(headers, SERVER_ID_HEADER) != id) {
            let reason =
                "the request must sign this vault's server ID in the header X-Vault-AWS-IAM-Server-ID";
            return Err(AuthError::not_admitted("wrong server ID", reason));
        }
        Ok(())
    }
}

impl Scope {
    /// Accepts only the canonical form, so that STS cannot read other signed headers from it than the server does.
    fn of_header(authorization: &str) -> Option<Scope> {
        let mut parts = authorization.strip_prefix(ALGORITHM)?.strip_prefix(' ')?.splitn(3, ',');
        let [credential, headers, signature] = ["Credential=", "SignedHeaders=", "Signature="]
            .map(|name| parts.next()?.trim().strip_prefix(name));
        Scope::new(credential?, headers?, signature?)
    }

    fn of_query(query: &Pairs) -> Option<Scope> {
        Scope::new(
            value(query, "X-Amz-Credential"),
            value(query, "X-Amz-SignedHeaders"),
            value(query, "X-Amz-Signature"),
        )
        .filter(|_| value(query, "X-Amz-Algorithm") == ALGORITHM)
    }

    fn new(credential: &str, headers: &str, signature: &str) -> Option<Scope> {
        let (key, rest) = credential.strip_suffix("/sts/aws4_request")?.split_once('/')?;
        let (date, region) = rest.split_once('/')?;
        let is_word = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let is_valid =
            [key, date, signature].into_iter().all(is_word) && headers.split(';').all(is_header_name);
        is_valid.then_some(Scope {
            region: Region::parse(region)?,
            headers: headers.split(';').map(str::to_owned).collect(),
        })
    }
}

fn is_header_name(name: &str) -> bool {
    (1..=HEADER_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

fn value<'a>(pairs: &'a Pairs, name: &str) -> &'a str {
    pairs.get(name).map_or("", |value| value.as_str())
}

/// A missing field is empty.
fn decoded(fields: &Fields<'_>, name: &'static str) -> Result<Zeroizing<String>, AuthError> {
    let mut text = Zeroizing::new(fields.text(name)?.unwrap_or_default());
    // The `base64` program wraps its output.
    text.retain(|ch| !matches!(ch, '\r' | '\n'));
    let bytes = (text.len() <= FIELD_BYTES_MAX).then(|| STANDARD.decode(text.as_bytes()).ok()).flatten();
    let decoded = bytes.and_then(|bytes| String::from_utf8(bytes).ok()).map(Zeroizing::new);
    decoded
        .ok_or_else(|| invalid(name, format!("must be text in base64, of at most {FIELD_BYTES_MAX} bytes")))
}

/// Reads a JSON object, which may be in base64.
fn headers(fields: &Fields<'_>) -> Result<Pairs, AuthError> {
    let json = match fields.raw(HEADERS).map(|raw| raw.get()) {
        Some(object) if object.starts_with('{') && object.len() <= FIELD_BYTES_MAX => {
            Zeroizing::new(object.to_owned())
        }
        _ => decoded(fields, HEADERS)?,
    };
    let malformed = || invalid(HEADERS, "must be a JSON object with one ASCII value for each header");
    let mut headers = Pairs::new();
    for (name, raw) in Fields::parse(json.as_bytes()).map_err(|_| malformed())?.iter() {
        let name = name.to_ascii_lowercase();
        let text = serde_json::from_str(raw.get()).ok().and_then(header_value).ok_or_else(malformed)?;
        if !is_header_name(&name) || headers.insert(name, text).is_some() {
            return Err(malformed());
        }
    }
    Ok(headers)
}

fn header_value(value: Value) -> Option<Zeroizing<String>> {
    match value {
        Value::Array(mut values) if values.len() == 1 => header_value(values.pop()?),
        Value::Number(number) => Some(number.to_string().into()),
        Value::String(text) => {
            Some(Zeroizing::new(text)).filter(|text| text.bytes().all(|byte| matches!(byte, b' '..=b'~')))
        }
        _ => None,
    }
}

/// Parses a form that has the action, its version and any of `others`, each once. Unlike in other forms, `+` is no
/// space, and a pair without `=` is an error.
fn parameters(field: &str, text: &str, others: &[&str]) -> Result<Pairs, AuthError> {
    let wrong = || {
        invalid(field, "must have Action=GetCallerIdentity and Version=2011-06-15, and no other parameters")
    };
    let mut found = Pairs::new();
    for pair in text.split('&') {
        let (name, text) = pair.split_once('=').ok_or_else(wrong)?;
        let is_known = GET_CALLER_IDENTITY.contains(&(name, text)) || others.contains(&name);
        let text = Zeroizing::new(percent_decode_str(text).decode_utf8_lossy().into_owned());
        if !is_known || found.insert(name.to_owned(), text).is_some() {
            return Err(wrong());
        }
    }
    if GET_CALLER_IDENTITY.iter().all(|(name, _)| found.contains_key(*name)) {
        Ok(found)
    } else {
        Err(wrong())
    }
}
