//! Chooses between service and batch tokens.
//!
//! Builds without batch tokens stored the `token_type` of mounts and token roles, and ignored it. Their clients rely on
//! renewal, so there the setting has effect only beside a marker that later builds write with it.

use super::{AuthMount, InertChange, InertFields, TokenRole, TokenSettings};

const MARKER: &str = "token_type_applies";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenType {
    Service,
    Batch,
}

impl TokenType {
    /// Returns `None` for a setting that leaves the choice open.
    #[must_use]
    pub fn parse(text: &str) -> Option<TokenType> {
        match text {
            "service" => Some(TokenType::Service),
            "batch" => Some(TokenType::Batch),
            _ => None,
        }
    }

    /// Returns what to store beside a `token_type` of a mount or token role.
    #[must_use]
    pub fn marker(token_type: &str) -> InertChange {
        InertChange(vec![(MARKER, token_type.ends_with("batch").then(|| "true".to_owned()))])
    }

    #[must_use]
    pub fn of_login(mount: &AuthMount, role: &TokenSettings) -> TokenType {
        let setting = mount.inert.as_ref().and_then(|fields| fields.get("token_type")).unwrap_or_default();
        choose(setting.trim_matches('"'), mount.inert.as_ref(), TokenType::parse(setting_of(role)))
    }

    #[must_use]
    pub fn of_creation(role: &TokenRole, requested: Option<TokenType>) -> TokenType {
        choose(setting_of(&role.token), role.token.inert.as_ref(), requested)
    }
}

fn setting_of(role: &TokenSettings) -> &str {
    role.token_type.as_ref().map_or("", |text| text.as_str())
}

fn choose(setting: &str, stored: Option<&InertFields>, requested: Option<TokenType>) -> TokenType {
    let applies = stored.is_some_and(|fields| fields.get(MARKER).is_some());
    match setting {
        "service" => TokenType::Service,
        "batch" if applies => TokenType::Batch,
        "default-batch" if applies => requested.unwrap_or(TokenType::Batch),
        _ => requested.unwrap_or(TokenType::Service),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_of_an_earlier_build_has_no_effect() {
        for setting in ["batch", "default-batch"] {
            assert_eq!(choose(setting, None, None), TokenType::Service);
            assert_eq!(
                choose(setting, TokenType::marker(setting).apply(None).as_ref(), None),
                TokenType::Batch
            );
        }
    }
}
