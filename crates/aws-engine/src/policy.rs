//! IAM policy documents, and the session policies that a role's groups stand for.

use hyperion_vault_core::syntax::JsonFault;
use hyperion_vault_core::text_file::without_mark;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Field, FieldKind, Input};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::client::{Call, Client};
use crate::role::Role;

/// AWS's limit for the inline policies of a user, and for those of a session.
pub(crate) const POLICY_CHARS_MAX: usize = 2_048;

/// A JSON object without whitespace, which AWS counts towards its limits. Empty if there is none.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct PolicyDocument(pub(crate) String);

impl Input for PolicyDocument {
    const KIND: FieldKind = FieldKind::Lines;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<PolicyDocument>, EngineError> {
        let text = match fields.raw(field.name) {
            Some(json) if json.get().starts_with('{') => Some(json.get().to_owned()),
            _ => fields.text(field.name)?,
        };
        let Some(text) = text else { return Ok(None) };
        let text = without_mark(&text).trim();
        if let (false, Err(error)) = (text.is_empty(), serde_json::from_str::<Map<String, Value>>(text)) {
            let fault = JsonFault::find(text.as_bytes(), &error);
            let fault = fault.map(|fault| format!(", but is invalid at {fault}")).unwrap_or_default();
            return Err(EngineError::Invalid(format!("{} must be a JSON object{fault}", field.name)));
        }
        Ok(Some(PolicyDocument(compact(text))))
    }
}

/// Removes the whitespace outside the strings of valid JSON, and keeps the order of its members.
fn compact(json: &str) -> String {
    let mut is_in_string = false;
    let mut is_escaped = false;
    let is_kept = |character: &char| {
        is_in_string ^= *character == '"' && !is_escaped;
        is_escaped = *character == '\\' && !is_escaped;
        is_in_string || !character.is_whitespace()
    };
    json.chars().filter(is_kept).collect()
}

/// The policies that limit a session.
pub(crate) struct SessionPolicies {
    /// Empty if there is none.
    pub(crate) document: String,
    pub(crate) arns: Vec<String>,
}

impl SessionPolicies {
    /// Combines the role's own policies with those that its IAM groups have now.
    pub(crate) async fn of(role: &Role, client: &mut Client<'_>) -> Result<SessionPolicies, EngineError> {
        let mut arns = role.policy_arns().to_vec();
        let mut documents = Vec::from_iter(role.policy_document().map(str::to_owned));
        for group in role.iam_groups() {
            let about = |action| Call::iam(action).with("GroupName", group);
            let attached =
                client.list(about("ListAttachedGroupPolicies"), "AttachedPolicies", ["PolicyArn"]).await?;
            for [arn] in attached {
                arns.extend((!arns.contains(&arn)).then_some(arn));
            }
            for [name] in client.list(about("ListGroupPolicies"), "PolicyNames", [""]).await? {
                let [encoded] =
                    client.get(about("GetGroupPolicy").with("PolicyName", &name), ["PolicyDocument"]).await?;
                documents.push(percent_decode_str(&encoded).decode_utf8_lossy().into_owned());
            }
        }
        let policies = SessionPolicies { document: combine(&documents)?, arns };
        // A session without policies would have all permissions of the IAM role.
        if policies.is_empty() && !role.iam_groups().is_empty() {
            return Err(EngineError::invalid(
                "the role's iam_groups have no policies, so they would not limit the session",
            ));
        }
        Ok(policies)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.document.is_empty() && self.arns.is_empty()
    }
}

fn combine(documents: &[String]) -> Result<String, EngineError> {
    if let [] | [_] = documents {
        return Ok(compact(&documents.concat()));
    }
    let mut statements = Vec::new();
    for document in documents {
        match serde_json::from_str::<Map<String, Value>>(document)
            .ok()
            .and_then(|mut all| all.remove("Statement"))
        {
            Some(Value::Array(several)) => statements.extend(several),
            Some(one @ Value::Object(_)) => statements.push(one),
            _ => return Err(EngineError::invalid("a policy of the role or its iam_groups has no Statement")),
        }
    }
    // IAM requires each ID to be unique, and its console gives every policy the same ones.
    for statement in statements.iter_mut().filter_map(Value::as_object_mut) {
        statement.remove("Sid");
    }
    Ok(json!({"Version": "2012-10-17", "Statement": statements}).to_string())
}
