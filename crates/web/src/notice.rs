//! Flash messages, displayed once after a redirect.
//!
//! They travel in a short-lived cookie because nodes keep no UI state, and a query parameter would repeat the message
//! whenever the URL is opened. The cookie is untrusted and can only select a predefined kind of message.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::answer::address_of;
use crate::view::{Toast, Undo};
use crate::words;

pub(crate) const COOKIE: &str = "vault_notice";
/// The cookie only has to survive one redirect.
const LIFE_SECONDS: u32 = 20;

/// A flash message. It names the affected resource and never contains a secret value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Notice {
    pub(crate) done: Done,
    pub(crate) name: String,
    /// Argument for undo: the deleted secret's id, or the version that was current before a rollback.
    pub(crate) undo: String,
}

macro_rules! deeds {
    ($($(#[$doc:meta])* $name:ident $code:literal $word:literal,)+) => {
        /// The completed action that a flash message reports.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Done {
            $($(#[$doc])* $name,)+
        }

        impl Done {
            const ALL: &[(Done, &'static str, &'static str)] = &[$((Done::$name, $code, $word),)+];
        }
    };
}

deeds! {
    Created "new" "created",
    Saved "saved" "saved",
    Deleted "deleted" "deleted",
    Undeleted "back" "brought back",
    RolledBack "rolled-back" "rolled back",
    Rotated "rotated" "rotated",
    Moved "moved" "moved",
    Copied "copied" "copied",
    Revoked "revoked" "revoked",
    LetIn "let-in" "let in",
    /// A node was added to the cluster.
    Added "added" "added",
    Removed "removed" "removed",
    HandedOver "handed-over" "hands leadership over",
    Rewrapped "rewrapped" "re-wrapped",
}

impl Notice {
    pub(crate) fn new(done: Done, name: &str) -> Notice {
        Notice { done, name: name.to_owned(), undo: String::new() }
    }

    pub(crate) fn undone_by(self, undo: &impl ToString) -> Notice {
        Notice { undo: undo.to_string(), ..self }
    }

    pub(crate) fn cookie(&self, is_secure: bool) -> String {
        let code = Done::ALL.iter().find(|(done, ..)| *done == self.done).map_or("", |(_, code, _)| code);
        let [name, undo] = [&self.name, &self.undo].map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
        cookie(&format!("{code}.{undo}.{name}"), LIFE_SECONDS, is_secure)
    }

    /// What takes the cookie away once it was read.
    pub(crate) fn gone(is_secure: bool) -> String {
        cookie("", 0, is_secure)
    }

    pub(crate) fn parse(cookie: &[u8]) -> Option<Notice> {
        let mut parts = std::str::from_utf8(cookie).ok()?.splitn(3, '.');
        let code = parts.next()?;
        let mut next = || Some(percent_decode_str(parts.next()?).decode_utf8().ok()?.into_owned());
        let (undo, name) = (next()?, next()?);
        let (done, ..) = Done::ALL.iter().find(|(_, known, _)| *known == code)?;
        Some(Notice { done: *done, name, undo })
    }

    pub(crate) fn toast(&self) -> Toast {
        let word = Done::ALL.iter().find(|(done, ..)| *done == self.done).map_or("", |(.., word)| word);
        let name = words::folder_and_name(&self.name).1;
        let field = match self.done {
            Done::Deleted => Some("undelete"),
            Done::RolledBack => Some("rollback"),
            _ => None,
        };
        // Undoing a rollback replaces exactly the version that the rollback made.
        let before = self.undo.parse::<u64>().ok().filter(|_| self.done == Done::RolledBack);
        let seen = before.map(|before| ("seen".to_owned(), before.saturating_add(1).to_string()));
        let undo = field.filter(|_| !self.undo.is_empty()).map(|field| Undo {
            address: address_of("/ui/secrets/", &self.name),
            fields: [(field.to_owned(), self.undo.clone())].into_iter().chain(seen).collect(),
        });
        Toast { text: format!("{name} {word}").trim().to_owned(), undo }
    }
}

fn cookie(value: &str, life_seconds: u32, is_secure: bool) -> String {
    let secure = if is_secure { "; Secure" } else { "" };
    format!("{COOKIE}={value}; HttpOnly; SameSite=Strict; Path=/ui; Max-Age={life_seconds}{secure}")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_comes_back_as_it_was() {
        let notice = Notice::new(Done::Deleted, "shop/a;b=ü").undone_by(&"7f3a");
        let cookie = notice.cookie(true);
        let value = cookie.strip_prefix("vault_notice=").unwrap().split(';').next().unwrap();
        assert_eq!(Notice::parse(value.as_bytes()), Some(notice.clone()));
        let toast = notice.toast();
        assert_eq!(toast.text, "a;b=ü deleted");
        assert_eq!(toast.undo.unwrap().address, "/ui/secrets/shop/a;b=%C3%BC");
    }

    #[test]
    fn what_no_notice_is_says_nothing() {
        for other in ["", "deleted", "deleted.x", "steal.x.y", "deleted.%ff.y"] {
            assert_eq!(Notice::parse(other.as_bytes()), None, "{other}");
        }
    }
}
