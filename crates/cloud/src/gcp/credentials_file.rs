//! The JSON file that `GOOGLE_APPLICATION_CREDENTIALS` names.

use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::federation::Federation;
use super::service_account::ServiceAccountKey;
use crate::{CredentialError, parse_endpoint, read_credential};

pub enum CredentialsFile {
    ServiceAccount(ServiceAccountKey),
    ExternalAccount(Federation),
}

#[derive(Deserialize)]
struct Header {
    r#type: Option<String>,
}

impl CredentialsFile {
    pub(super) fn read(path: &Path) -> Result<CredentialsFile, CredentialError> {
        let text = read_credential(path).map_err(|error| error.to_string());
        text.and_then(|text| CredentialsFile::parse(&text)).map_err(|reason| {
            let path = path.display();
            CredentialError::Refused(format!(
                "can't use {path}, which GOOGLE_APPLICATION_CREDENTIALS names: {reason}"
            ))
        })
    }

    /// The error quotes nothing from `text`.
    pub fn parse(text: &str) -> Result<CredentialsFile, String> {
        match from_json::<Header>(text, "it is not a JSON object")?.r#type.as_deref() {
            Some("service_account") => {
                let fault = "it lacks client_email, private_key or token_uri";
                from_json::<ServiceAccountKey>(text, fault)?.checked().map(CredentialsFile::ServiceAccount)
            }
            Some("external_account") => {
                let fault = "it lacks audience, subject_token_type, token_url or credential_source";
                from_json::<Federation>(text, fault)?.checked().map(CredentialsFile::ExternalAccount)
            }
            _ => Err("its type must be service_account or external_account; a person's gcloud login is not supported"
                .to_owned()),
        }
    }
}

/// Requires that a field is the URL of a server that may be sent a credential.
pub(super) fn check_endpoint(field: &str, url: &str) -> Result<(), String> {
    parse_endpoint(url).map(drop).map_err(|reason| format!("its {field} {reason}"))
}

/// The parser's own message is omitted, because it may quote the file.
fn from_json<T: DeserializeOwned>(text: &str, fault: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let syntax = hyperion_vault_core::syntax::JsonFault::find(text.as_bytes(), &error);
        let place = syntax.map_or_else(|| format!("line {}", error.line()), |syntax| syntax.to_string());
        format!("{fault} ({place}); use the file as Google created it")
    })
}
