//! Verifies a token for a service, and checks what the token cannot show: whether its entity is still enabled.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_core::identity::IdentityId;
use hyperion_vault_engine::FieldKind::Encoded;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Response, WriteOnly, inputs};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::config::Config;
use crate::discovery::{bare, verification_keys};
use crate::template::CLAIMS_BYTES_MAX;
use crate::unix_seconds;

/// More than the longest token that a role can issue.
const TOKEN_BYTES_MAX: usize = 2 * CLAIMS_BYTES_MAX;
const MALFORMED: &str = "error parsing token: it is not a signed JWT";

inputs! {
    pub(crate) struct Question {
        /// The identity token.
        token: WriteOnly => required not_credential shown_as(Encoded),
        /// If set, the token must have this audience.
        client_id: String => common,
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: String,
}

#[derive(Deserialize)]
struct Claims {
    iss: String,
    sub: String,
    aud: String,
    exp: u64,
    /// A template can add this, with a value of any type.
    nbf: Option<Value>,
}

struct Token<'a> {
    header: Header,
    claims: Claims,
    signed: &'a str,
    signature: Zeroizing<Vec<u8>>,
}

impl Token<'_> {
    fn parse(text: &str) -> Option<Token<'_>> {
        let (signed, signature) = text.rsplit_once('.').filter(|_| text.len() <= TOKEN_BYTES_MAX)?;
        let (header, claims) = signed.split_once('.')?;
        let signature = Zeroizing::new(URL_SAFE_NO_PAD.decode(signature).ok()?);
        Some(Token { header: decode(header)?, claims: decode(claims)?, signed, signature })
    }

    /// The stored version decides the algorithm, and the header must agree.
    fn is_authentic(&self, host: &dyn Host) -> Result<bool, EngineError> {
        match verification_keys(host)?.into_iter().find(|version| version.id == self.header.kid) {
            Some(version) if version.public.algorithm() == self.header.alg => {
                version.public.verifies(self.signed.as_bytes(), &self.signature)
            }
            _ => Ok(false),
        }
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

pub(crate) async fn introspect(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let question = Question::read(fields)?;
    host.catch_up().await?;
    Ok(bare(&match why_inactive(host, &question)? {
        None => json!({"active": true}),
        Some(reason) => json!({"active": false, "error": reason}),
    }))
}

fn why_inactive(host: &dyn Host, question: &Question) -> Result<Option<&'static str>, EngineError> {
    let Some(token) = Token::parse(&question.token) else { return Ok(Some(MALFORMED)) };
    if !token.is_authentic(host)? {
        return Ok(Some("unable to validate the token signature"));
    }
    let Claims { iss, sub, aud, exp, nbf } = token.claims;
    let now = unix_seconds(host.present_time());
    let entity = IdentityId::parse(&sub);
    let checks = [
        (iss == Config::load(host)?.claim(host), "invalid issuer claim (iss)"),
        (question.client_id.is_empty() || question.client_id == aud, "invalid audience claim (aud)"),
        (now < exp, "token is expired (exp)"),
        (nbf.is_none_or(|nbf| nbf.as_u64().is_some_and(|nbf| nbf <= now)), "token is not valid yet (nbf)"),
        (entity.map_or(Ok(false), |id| host.is_entity_enabled(id))?, "entity is disabled or was deleted"),
    ];
    Ok(checks.into_iter().find_map(|(holds, reason)| (!holds).then_some(reason)))
}
