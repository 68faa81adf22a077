//! Variables that are set from one secret, as with `run --env`.

use anyhow::bail;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::SecretMaterial;
use zeroize::Zeroizing;

use super::secrets::Secrets;
use crate::collection::ReadError;
use crate::field::{find_field, primary_value};
use crate::http_status::{DENIED, NOT_FOUND};
use crate::project::parse_selection;

/// `NAME=SECRET`, or `NAME=SECRET#FIELD`.
#[derive(Clone)]
pub(crate) struct Assignment {
    pub(crate) name: String,
    pub(crate) secret: String,
    pub(crate) field: Option<String>,
}

impl Assignment {
    pub(crate) fn parse(text: &str) -> Result<Assignment, String> {
        let (name, source) = text.split_once('=').ok_or_else(|| {
            // A misplaced token must not be repeated.
            let name = if parse_selection(text).is_ok() && !text.contains("hvt_") { text } else { "NAME" };
            format!(
                "must be NAME=SECRET, such as DB_PASSWORD=shop/db; to select an environment, pass -e {name}"
            )
        })?;
        Assignment::new(name, source)
    }

    pub(crate) fn new(name: &str, source: &str) -> Result<Assignment, String> {
        check_variable_name(name)?;
        let (secret, field) = match source.split_once('#') {
            None => (source, None),
            Some((_, "")) => {
                return Err("# must be followed by value, username, password or a map key".to_owned());
            }
            Some((secret, field)) => (secret, Some(field.to_owned())),
        };
        Ok(Assignment { name: name.to_owned(), secret: secret.to_owned(), field })
    }

    /// Interprets `SECRET#FIELD` as a secret name that contains `#`.
    fn literal_name(&self) -> Option<String> {
        Some(format!("{}#{}", self.secret, self.field.as_ref()?))
    }

    /// Returns `SECRET` or `SECRET#FIELD`.
    pub(super) fn source(&self) -> String {
        self.literal_name().unwrap_or_else(|| self.secret.clone())
    }

    /// Reads the secret, falling back to treating `#` as part of the name.
    pub(super) async fn read(&self, client: &Client, secrets: &mut Secrets) -> Result<(), ReadError> {
        let read_error = match secrets.read(client, &self.secret).await {
            Ok(()) => None,
            Err(read_error) if matches!(read_error.error.status(), Some(DENIED | NOT_FOUND)) => {
                Some(read_error)
            }
            Err(read_error) => return Err(read_error),
        };
        let known = secrets.get(&self.secret);
        let has_field =
            |field: &String| known.is_some_and(|known| !matches!(find_field(known, field), Ok(None)));
        let literal = match &self.field {
            Some(field) if !has_field(field) => self.literal_name(),
            _ => None,
        };
        let found_literal = match &literal {
            Some(literal) => secrets.read(client, literal).await.is_ok(),
            None => false,
        };
        read_error.filter(|_| !found_literal).map_or(Ok(()), Err)
    }

    /// Returns the secret and the selected value. A field takes precedence over a secret with `#` in its name.
    pub(super) fn resolve<'a>(
        &self,
        secrets: &'a Secrets,
    ) -> anyhow::Result<(&'a SecretMaterial, Zeroizing<Vec<u8>>)> {
        let whole = |secret| (secret, primary_value(secret));
        let found = match (secrets.get(&self.secret), &self.field) {
            (Some(secret), None) => Some(whole(secret)),
            (Some(secret), Some(field)) => find_field(secret, field)?.map(|bytes| (secret, bytes)),
            (None, _) => None,
        };
        match found.or_else(|| secrets.get(&self.literal_name()?).map(whole)) {
            Some(found) => Ok(found),
            None => bail!("{} has no such field", self.secret),
        }
    }
}

pub(super) fn parse_template(text: &str) -> Result<(String, String), String> {
    let (name, text) = text.split_once('=').ok_or("must be NAME=TEXT, such as 'URL=https://${HOST}/'")?;
    check_variable_name(name)?;
    Ok((name.to_owned(), text.to_owned()))
}

pub(crate) fn check_variable_name(name: &str) -> Result<(), String> {
    let is_name = !name.is_empty()
        && !name.starts_with(|first: char| first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    match is_name {
        true => Ok(()),
        false => {
            Err("variable names may contain only letters, digits and _, and must not start with a digit"
                .to_owned())
        }
    }
}
