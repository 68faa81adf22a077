//! Lists the passwords and other credentials that a person typed into the settings of auth methods.

use hyperion_vault_app::error::AppError;

use super::exposure::{Item, Place, State, Step};
use super::holdings::{Holdings, login_of};
use super::{Names, People};
use crate::record::Credential;

const LOGIN: &str = "They can log in with it. Replace it, or delete the user or login role.";
const INVITATION: &str = "They may have kept its link. Once it is revoked, invite the user again.";
const CHANGED: &str = "They may know it, or have changed it themselves. Unless you know who uses it, replace it or delete the user.";
const OUTSIDE: &str = "Replace it where it was issued, and write the new one here.";
const MAYBE_OUTSIDE: &str =
    "They may have supplied it. Replace it where it was issued, and write the new one here.";
const MISSING: &str = "It is no longer in the vault. Make sure that it no longer works where it was issued.";

impl People {
    pub(super) fn known_settings(&self, names: &Names, holdings: &Holdings) -> Result<Vec<Item>, AppError> {
        let mut items = Vec::new();
        for (credential, holding) in holdings.current() {
            let Credential::Setting(path) = credential else { continue };
            let login = login_of(credential);
            // Their own logins are disabled.
            if login.as_ref().is_some_and(|login| names.has_login(login)) {
                continue;
            }
            let is_certain = holding.is_certain && holdings.changed_by_user(credential).is_none();
            let kind = self.logins.stored_credential(path)?;
            let (state, advice) = match (kind.is_some(), login.is_some(), is_certain) {
                (true, true, true) => (State::Current, LOGIN),
                (true, true, false) => (State::Unverified, CHANGED),
                (true, false, true) => (State::Current, OUTSIDE),
                (true, false, false) => (State::Unverified, MAYBE_OUTSIDE),
                (false, false, true) => (State::Missing, MISSING),
                (false, ..) => continue,
            };
            let route = path.strip_prefix("/auth/").unwrap_or(path).to_owned();
            let place = Place::Engine { mount: "auth".to_owned(), route };
            if let Some((mount, name)) = credential.user()
                && let Some(is_open) = self.logins.is_invitation_open(&mount, &name)?
            {
                if is_open {
                    let verdict = (state, Step::EndInvitation(mount, name), INVITATION);
                    items.push(Item::new(place, "invitation".to_owned(), holding.at.time, verdict));
                }
                continue;
            }
            let kind = kind.unwrap_or_else(|| "credential".to_owned());
            items.push(Item::new(place, kind, holding.at.time, (state, Step::Manual, advice)));
        }
        Ok(items)
    }
}
