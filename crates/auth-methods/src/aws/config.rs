//! The rows below `config/`. Writes keep the fields that they omit.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::{AuthError, Host, Request, Response, invalid, merged};
use hyperion_vault_aws::Region;
use hyperion_vault_core::auth::{ClusterSetting, GuardedBytes, InertFields};
use hyperion_vault_core::server_url::{self, HTTP_SCHEMES};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{Inputs, WriteOnly, inputs};
use minicbor::{Decode, Encode};
use serde::Serialize;
use serde_json::{Value, json};

use super::arn::{Principal, is_account};
use super::{StsPolicy, row};
use crate::identity_provider::checked_url;

/// `endpoint` is that of EC2. Clients retry, and their region always applies unless `sts_endpoint` is set.
pub(super) const INERT_CLIENT: &inert::Table = &[
    ("endpoint", Kind::Text),
    ("max_retries", Kind::Number(-1)),
    ("use_sts_region_from_client", Kind::Flag(false)),
];
pub(super) const INERT_IDENTITY: &inert::Table =
    &[("ec2_alias", Kind::Choice(&["role_id", "instance_id", "image_id"]))];
const ALIASES: [&str; 4] = ["role_id", "unique_id", "full_arn", "canonical_arn"];
const METADATA_DEFAULT: [&str; 2] = ["account_id", "auth_type"];
/// The inferred fields never have a value.
const IAM_METADATA: &[&str] = &[
    "canonical_arn",
    "client_arn",
    "client_user_id",
    "inferred_aws_region",
    "inferred_entity_id",
    "inferred_entity_type",
    "inferred_hostname",
];
const EC2_METADATA: &[&str] = &["ami_id", "instance_id", "region"];

inputs! {
    #[derive(Serialize)]
    pub(super) struct ClientFields {
        /// Clients must sign this value, such as the vault's host name, so that other servers cannot replay their
        /// logins here.
        iam_server_id_header_value: String => labeled("Server ID"),
        /// For looking up roles and users in IAM. By default, the server's own AWS credentials are used.
        access_key: String => labeled("Access key ID"),
        #[serde(skip)]
        secret_key: Option<WriteOnly> => labeled("Secret access key"),
        /// By default, that of the region for which a login is signed.
        sts_endpoint: String => labeled("STS endpoint"),
        iam_endpoint: String => labeled("IAM endpoint"),
        /// The region of `sts_endpoint`.
        sts_region: String => api_only,
        /// Additional headers that clients may sign.
        allowed_sts_header_values: Vec<String> => api_only cleared_by_null,
    }
}

/// An empty text is unset.
#[derive(Default, Encode, Decode)]
pub(super) struct ClientConfig {
    #[n(0)]
    pub access_key: String,
    #[n(1)]
    pub secret_key: Option<GuardedBytes>,
    #[n(2)]
    iam_endpoint: String,
    #[n(3)]
    sts_endpoint: String,
    #[n(4)]
    pub sts_region: String,
    #[n(5)]
    server_id: String,
    #[n(6)]
    allowed_headers: Vec<String>,
    #[n(7)]
    inert: Option<InertFields>,
}

#[derive(Encode, Decode)]
pub(super) struct IdentityConfig {
    #[n(0)]
    pub alias: String,
    #[n(1)]
    pub metadata: Vec<String>,
    /// Has no effect.
    #[n(2)]
    ec2_metadata: Vec<String>,
    #[n(3)]
    inert: Option<InertFields>,
}

/// The IAM role with which the server looks up the principals of another account.
#[derive(Default, Encode, Decode)]
pub(super) struct AccountAccess {
    #[n(0)]
    pub role: String,
    #[n(1)]
    pub external_id: String,
}

impl ClientConfig {
    pub(super) fn load(host: &dyn Host) -> Result<ClientConfig, AuthError> {
        Ok(row::load(host, "config/client")?.unwrap_or_default())
    }

    pub(super) fn iam_endpoint(&self) -> Option<&str> {
        non_empty(self.iam_endpoint.trim_end_matches('/'))
    }

    pub(super) fn sts_policy(&self) -> StsPolicy<'_> {
        StsPolicy {
            endpoint: non_empty(self.sts_endpoint.trim_end_matches('/')),
            server_id: non_empty(self.server_id.trim()),
            allowed_headers: &self.allowed_headers,
        }
    }

    fn fields(&self) -> ClientFields {
        ClientFields {
            iam_server_id_header_value: self.server_id.clone(),
            access_key: self.access_key.clone(),
            secret_key: None,
            sts_endpoint: self.sts_endpoint.clone(),
            iam_endpoint: self.iam_endpoint.clone(),
            sts_region: self.sts_region.clone(),
            allowed_sts_header_values: self.allowed_headers.clone(),
        }
    }

    fn response(self) -> Value {
        merged([json!(self.fields()), inert::values(INERT_CLIENT, self.inert.as_ref()).into()])
    }
}

impl Default for IdentityConfig {
    fn default() -> IdentityConfig {
        let metadata = Vec::from(METADATA_DEFAULT.map(str::to_owned));
        IdentityConfig { alias: "role_id".to_owned(), ec2_metadata: metadata.clone(), metadata, inert: None }
    }
}

impl IdentityConfig {
    pub(super) fn load(host: &dyn Host) -> Result<IdentityConfig, AuthError> {
        Ok(row::load(host, "config/identity")?.unwrap_or_default())
    }

    fn response(self) -> Value {
        let fields = json!({"iam_alias": self.alias, "iam_metadata": self.metadata, "ec2_metadata": self.ec2_metadata});
        merged([fields, inert::values(INERT_IDENTITY, self.inert.as_ref()).into()])
    }
}

impl AccountAccess {
    pub(super) fn load(host: &dyn Host, account: &str) -> Result<Option<AccountAccess>, AuthError> {
        row::load(host, &format!("config/sts/{account}"))
    }

    fn response(self) -> Value {
        json!({"sts_role": self.role, "external_id": self.external_id})
    }
}

pub(super) fn has_credential(stored: &ClusterSetting, field: &str) -> bool {
    let (ClusterSetting::MethodData(stored), "secret_key") = (stored, field) else { return true };
    !matches!(row::decode(&stored.data), Ok(ClientConfig { secret_key: None, .. }))
}

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let found = match (request.route.verb, request.route.pattern) {
        (Write, "config/client") => return write_client(request).await,
        (Write, "config/identity") => return write_identity(request).await,
        (Write, "config/sts/{}") => return write_account(request).await,
        (Read, "config/client") => row::payload(request.stored()?)?.map(ClientConfig::response),
        (Read, "config/identity") => {
            Some(IdentityConfig::response(row::payload(request.stored()?)?.unwrap_or_default()))
        }
        (Read, "config/sts/{}") => row::payload(request.stored()?)?.map(AccountAccess::response),
        _ => return Err(AuthError::undeclared()),
    };
    found.as_ref().map_or(Ok(Response::NotFound), Response::json)
}

async fn write_client(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let fields = request.fields;
    let sent = ClientFields::default().updated(fields)?;
    check_endpoint("iam_endpoint", &sent.iam_endpoint)?;
    check_endpoint("sts_endpoint", &sent.sts_endpoint)?;
    if non_empty(&sent.sts_region).is_some_and(|name| Region::parse(name).is_none()) {
        return Err(invalid("sts_region", "must be a region such as eu-west-1"));
    }
    let clears_access_key = fields.raw("access_key").is_some() && sent.access_key.is_empty();
    let inert = inert::read(INERT_CLIENT, fields)?;
    let change = |old: ClientConfig| {
        let new = old.fields().updated(fields)?;
        let secret_key = new.secret_key.map(|key| GuardedBytes::new(key.as_bytes().to_vec()));
        let kept_secret = old.secret_key.filter(|_| !clears_access_key);
        Ok(ClientConfig {
            access_key: new.access_key,
            secret_key: secret_key.or(kept_secret).filter(|key| !key.as_bytes().is_empty()),
            iam_endpoint: new.iam_endpoint,
            sts_endpoint: new.sts_endpoint,
            sts_region: new.sts_region,
            server_id: new.iam_server_id_header_value,
            allowed_headers: new.allowed_sts_header_values,
            inert: inert.apply(old.inert),
        })
    };
    row::update(request, change).await
}

fn check_endpoint(name: &'static str, text: &str) -> Result<(), AuthError> {
    if let Some(url) = non_empty(text) {
        checked_url(name, url)?;
        if server_url::parse_origin(url.trim_end_matches('/'), HTTP_SCHEMES).is_none() {
            return Err(invalid(name, "must have a host, and no path or query"));
        }
    }
    Ok(())
}

async fn write_identity(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let fields = request.fields;
    let alias = fields.text("iam_alias")?;
    if alias.as_deref().is_some_and(|alias| !ALIASES.contains(&alias)) {
        return Err(invalid("iam_alias", format!("must be one of {}", ALIASES.join(", "))));
    }
    let metadata = metadata_keys(fields, "iam_metadata", IAM_METADATA)?;
    let ec2_metadata = metadata_keys(fields, "ec2_metadata", EC2_METADATA)?;
    let inert = inert::read(INERT_IDENTITY, fields)?;
    let change = |old: IdentityConfig| {
        Ok(IdentityConfig {
            alias: alias.clone().unwrap_or(old.alias),
            metadata: metadata.clone().unwrap_or(old.metadata),
            ec2_metadata: ec2_metadata.clone().unwrap_or(old.ec2_metadata),
            inert: inert.apply(old.inert),
        })
    };
    row::update(request, change).await
}

fn metadata_keys(
    fields: &Fields<'_>,
    name: &'static str,
    optional: &[&str],
) -> Result<Option<Vec<String>>, AuthError> {
    // Terraform sends `null` for an empty selection.
    let Some(mut keys) = fields.strings(name)?.or(fields.has(name).then(Vec::new)) else { return Ok(None) };
    keys.sort();
    keys.dedup();
    if keys == ["default"] {
        return Ok(Some(IdentityConfig::default().metadata));
    }
    let known = [METADATA_DEFAULT.as_slice(), optional].concat();
    match keys.iter().all(|key| known.contains(&key.as_str())) {
        true => Ok(Some(keys)),
        false => Err(invalid(name, format!("must be default, or a selection of {}", known.join(", ")))),
    }
}

async fn write_account(request: &mut Request<'_>) -> Result<Response, AuthError> {
    if !request.name.as_str().rsplit('/').next().is_some_and(is_account) {
        return Err(invalid("the account ID", "must have 12 digits"));
    }
    // hvac repeats the account in the body.
    let _ = request.fields.raw("account_id");
    let role = request.fields.text("sts_role")?;
    let external_id = request.fields.text("external_id")?;
    let change = |old: AccountAccess| {
        let role = role.clone().unwrap_or(old.role);
        if !Principal::parse(&role).is_some_and(|principal| principal.is_role()) {
            return Err(invalid("sts_role", "must be the ARN of an IAM role"));
        }
        Ok(AccountAccess { role, external_id: external_id.clone().unwrap_or(old.external_id) })
    };
    row::update(request, change).await
}

fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded<T: row::Row>(bytes: &[u8]) -> T {
        row::decode(&GuardedBytes::new(bytes.to_vec())).unwrap()
    }

    #[test]
    fn encoding_is_stable() {
        let client: ClientConfig = decoded(b"\x87\x61k\x41s\x61i\x61t\x61r\x61v\x81\x61h");
        assert_eq!(client.secret_key.unwrap().as_bytes(), b"s");
        let texts = [
            client.access_key,
            client.iam_endpoint,
            client.sts_endpoint,
            client.sts_region,
            client.server_id,
        ];
        assert_eq!([texts.concat(), client.allowed_headers.concat()], ["kitrv", "h"]);
        let identity: IdentityConfig = decoded(b"\x83\x61n\x81\x61m\x80");
        assert_eq!([identity.alias, identity.metadata.concat()], ["n", "m"]);
        assert_eq!(
            AccountAccess::response(decoded(b"\x82\x61r\x61x")),
            json!({"sts_role": "r", "external_id": "x"})
        );
    }
}
