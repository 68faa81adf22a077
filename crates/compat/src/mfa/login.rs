//! The second step of a login: the challenge, `X-Vault-MFA`, self-enrollment and `sys/mfa/validate`.

use std::collections::BTreeMap;

use hyperion_vault_app::access::logins::LoginError;
use hyperion_vault_app::access::logins::mfa::{Challenge, Choice, Passcode};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_pipeline::Call;
use serde::Serialize;
use serde_json::{Value, json};

use super::{enrollment_reply, passcodes, text};
use crate::VaultApi;
use crate::auth::login_reply;
use crate::envelope::to_secret_json;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

const HEADER: &str = "x-vault-mfa";
const PENDING: &str = "This login needs a second factor. Send its code to sys/mfa/validate.";
const NOT_ENROLLED: &str = "No second factor is enrolled for a required MFA method. Ask an admin.";

/// Finishes the login if its request has codes. Otherwise, asks for them.
pub(crate) async fn challenge(api: &VaultApi, challenge: &Challenge, call: &mut Call) -> HandlerResult {
    let codes = Vec::from_iter(
        call.headers
            .get_all(HEADER)
            .iter()
            .flat_map(|value| passcodes::in_header(value.to_str().unwrap_or_default()))
            .map(|(method, code)| Passcode::new(method, code)),
    );
    if codes.is_empty() {
        Ok(requirement_reply(challenge))
    } else {
        finish(api, &challenge.request_id, &codes, call).await
    }
}

pub(crate) async fn validate(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let body = call.bytes().await?;
    let fields = Fields::parse(&body)?;
    let request_id = text(&fields, "mfa_request_id")?;
    let payload = fields.object("mfa_payload")?.ok_or_else(|| invalid("missing mfa_payload"))?;
    let codes = passcodes::in_payload(&payload)
        .ok_or_else(|| invalid("mfa_payload must map each method ID to one code, as a string"))?;
    let codes = Vec::from_iter(codes.iter().map(|(method, code)| Passcode::new(method, code.expose())));
    finish(api, &request_id, &codes, call).await
}

pub(crate) async fn self_enroll(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let body = call.bytes().await?;
    let fields = Fields::parse(&body)?;
    let request_id = text(&fields, "mfa_request_id")?;
    let method = text(&fields, "mfa_method_id")?;
    Ok(enrollment_reply(&api.logins.self_enroll(&request_id, &method, &mut call.audit)?))
}

async fn finish(api: &VaultApi, request_id: &str, codes: &[Passcode], call: &mut Call) -> HandlerResult {
    match api.logins.finish_login(request_id, codes, (call.client, None), &mut call.audit).await {
        Err(LoginError::NotAdmitted { reason, .. }) => Ok(Reply::errors(403, ErrorCode::Denied, &[&reason])),
        result => login_reply(api, result),
    }
}

/// Vault's `auth` object with every field of the token empty.
#[derive(Default, Serialize)]
struct PendingAuth<'a> {
    accessor: &'a str,
    client_token: &'a str,
    entity_id: &'a str,
    lease_duration: u64,
    metadata: (),
    mfa_requirement: Requirement<'a>,
    num_uses: u64,
    orphan: bool,
    policies: (),
    renewable: bool,
    token_type: &'a str,
}

#[derive(Default, Serialize)]
struct Requirement<'a> {
    mfa_constraints: BTreeMap<&'a str, Value>,
    mfa_request_id: &'a str,
}

fn requirement_reply(Challenge { request_id, constraints }: &Challenge) -> Reply {
    let any = |choices: &[Choice]| json!({"any": Vec::from_iter(choices.iter().map(choice_json))});
    let mfa_constraints = constraints.iter().map(|(name, choices)| (name.as_str(), any(choices))).collect();
    let mfa_requirement = Requirement { mfa_constraints, mfa_request_id: request_id };
    let auth = PendingAuth { mfa_requirement, token_type: "default", ..PendingAuth::default() };
    let can_finish =
        constraints.values().all(|any| any.iter().any(|choice| choice.is_enrolled || choice.can_enroll));
    Reply::auth(to_secret_json(&auth), None)
        .with_warnings([if can_finish { PENDING } else { NOT_ENROLLED }.to_owned()])
}

fn choice_json(Choice { method, can_enroll, .. }: &Choice) -> Value {
    let always =
        [("id", json!(method.id.to_string())), ("type", json!("totp")), ("uses_passcode", json!(true))];
    let name = (!method.name.is_empty()).then(|| ("name", json!(method.name)));
    always
        .into_iter()
        .chain(name)
        .chain(can_enroll.then_some(("self_enrollment_enabled", Value::Bool(true))))
        .collect()
}
