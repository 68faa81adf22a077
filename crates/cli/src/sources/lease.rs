//! Variables that are set from a lease, as with `run --lease`.

use hyperion_vault_admin::Account;
use hyperion_vault_core::name::SecretName;

use super::assignment::check_variable_name;
use super::{Selector, Value};

/// `NAME=MOUNT/creds/ROLE`.
#[derive(Clone)]
pub(crate) struct LeaseSource {
    /// The prefix of the variables.
    pub(super) name: String,
    pub(crate) path: String,
    selector: Selector,
}

impl LeaseSource {
    pub(crate) fn parse(text: &str) -> Result<LeaseSource, String> {
        let (name, path) =
            text.split_once('=').ok_or("must be NAME=MOUNT/creds/ROLE, such as DB=/database/creds/app")?;
        LeaseSource::new(name, path, Selector::CommandLine)
    }

    /// Accepts only routes that issue credentials, because a project file must not select any other request.
    pub(crate) fn new(name: &str, path: &str, selector: Selector) -> Result<LeaseSource, String> {
        check_variable_name(name)?;
        let path = path.trim_matches('/');
        let segments: Vec<_> = path.split('/').collect();
        match segments.as_slice() {
            [_, .., "creds", _] if SecretName::parse(path).is_ok() => {
                Ok(LeaseSource { name: name.to_owned(), path: path.to_owned(), selector })
            }
            [_, .., "static-creds", _] => {
                Err("a static role has no lease; use --env or [env] with /MOUNT/static-creds/ROLE#password"
                    .to_owned())
            }
            _ => Err("the path must be MOUNT/creds/ROLE, such as /database/creds/app".to_owned()),
        }
    }

    /// The values are empty without an account.
    pub(crate) fn values(&self, account: Option<&Account>) -> [Value; 2] {
        let (username, password) =
            account.map_or(("", ""), |account| (account.username.as_str(), account.password.expose()));
        [("USERNAME", username), ("PASSWORD", password)].map(|(suffix, text)| {
            Value::leased(format!("{}_{suffix}", self.name), text, &self.path, self.selector)
        })
    }
}
