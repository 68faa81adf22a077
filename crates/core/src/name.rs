//! Validated name types. Names are parsed once at the API boundary and trusted afterwards.
//!
//! Every decoded row has names, so short ones are stored inline, and clones of longer ones share their text.

use std::fmt;

use smol_str::SmolStr;

use crate::limits::{AUTHOR_BYTES_MAX, GRANT_NAME_BYTES_MAX, SECRET_NAME_BYTES_MAX};
use crate::mount::MountId;

/// An invalid name. Messages never include the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("must not be empty")]
    Empty,
    #[error("must be at most {max} characters")]
    TooLong { max: usize },
    #[error("must be at most {max} bytes")]
    TooManyBytes { max: usize },
    #[error("may only contain {allowed}")]
    Character { allowed: &'static str },
    #[error("must not start or end with '/' or contain an empty segment")]
    EmptySegment,
    #[error("must not contain a segment '.' or '..'")]
    DotSegment,
}

macro_rules! name_type {
    ($(#[$doc:meta])* $name:ident, $check:path) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(SmolStr);

        impl $name {
            pub fn parse(text: &str) -> Result<$name, NameError> {
                $check(text)?;
                Ok($name(SmolStr::new(text)))
            }

            #[must_use]
            #[inline]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl<C> minicbor::Encode<C> for $name {
            fn encode<W: minicbor::encode::Write>(
                &self,
                e: &mut minicbor::Encoder<W>,
                _: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                e.str(&self.0)?.ok()
            }
        }

        impl<'b, C> minicbor::Decode<'b, C> for $name {
            fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<$name, minicbor::decode::Error> {
                $name::parse(d.str()?).map_err(minicbor::decode::Error::custom)
            }
        }
    };
}

name_type!(
    /// A role name: 1 to 128 characters from `A-Z a-z 0-9 - _ .`.
    RoleName,
    check_grant_name
);
name_type!(
    /// A token's name, not its secret value: 1 to 128 characters from `A-Z a-z 0-9 - _ .`.
    TokenName,
    check_grant_name
);

name_type!(
    /// The token name or login identity that wrote a version: 1 to 256 bytes without control characters.
    Author,
    check_author
);

/// Separates the name from the ID in a hidden name. Never valid in a visible name.
const HIDDEN_SEPARATOR: char = '\u{1}';
/// The name of an engine mount's key within the mount. Never valid in a request, because of the `*`.
const ENGINE_KEY: &str = "*engine-key";
/// Length of the hex-encoded ID in a hidden name.
const HIDDEN_ID_DIGITS: usize = 32;

/// A secret name: 1 to 512 bytes of UTF-8 without control characters or `*`. Segments must not be empty, `.` or `..`.
/// Names are case-sensitive and are not normalized.
///
/// Soft-deleted secrets and unfinished copies are stored under a *hidden name*, which appends the secret's ID so that
/// they can coexist with a live secret of the same name. [`SecretName::parse`] rejects hidden names, so requests can't
/// address them.
///
/// The stored name of a secret outside the built-in mount begins with [`MountId::name_prefix`].
/// [`SecretName::as_str`] and `Display` omit both the mount and the ID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretName(SmolStr);

impl SecretName {
    pub fn parse(text: &str) -> Result<SecretName, NameError> {
        check_secret_name(text)?;
        Ok(SecretName(SmolStr::new(text)))
    }

    /// Returns the name of the secret that holds the key for the rows of an engine mount. As a secret, the key is covered
    /// by rewrapping, recovery copies and backups.
    #[must_use]
    pub fn engine_key(mount: &[u8; 16]) -> SecretName {
        SecretName(SmolStr::new(MountId::Kv(*mount).name_prefix() + ENGINE_KEY))
    }

    #[must_use]
    pub fn is_engine_key(&self) -> bool {
        self.0.ends_with(ENGINE_KEY)
    }

    /// Returns the name within its mount, as users and policies spell it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        MountId::split_name(self.as_qualified()).1
    }

    /// Returns the mount, or `None` for the built-in one.
    #[must_use]
    pub fn mount(&self) -> Option<MountId> {
        Some(MountId::split_name(&self.0).0)
            .filter(|prefix| !prefix.is_empty())
            .and_then(MountId::from_name_prefix)
    }

    /// Returns the secret with the same name in `mount`.
    #[must_use]
    pub fn in_mount(self, mount: Option<MountId>) -> SecretName {
        match (mount, MountId::split_name(&self.0)) {
            (None, ("", _)) => self,
            (_, (_, name)) => {
                SecretName(SmolStr::new(mount.map(|id| id.name_prefix()).unwrap_or_default() + name))
            }
        }
    }

    /// Returns the name with its mount and without any hidden ID. Sealed versions are bound to this string.
    #[must_use]
    pub fn as_qualified(&self) -> &str {
        self.0.split_once(HIDDEN_SEPARATOR).map_or(&self.0, |(name, _)| name)
    }

    /// Returns the hidden name for the secret with this name and `id`.
    #[must_use]
    pub fn hidden(&self, id: &[u8; 16]) -> SecretName {
        SecretName(format!("{}{:032x}", self.hidden_prefix(), u128::from_be_bytes(*id)).into())
    }

    /// Returns the name with any hidden ID removed.
    #[must_use]
    pub fn visible(&self) -> SecretName {
        SecretName(SmolStr::new(self.as_qualified()))
    }

    #[must_use]
    pub fn is_hidden(&self) -> bool {
        self.0.contains(HIDDEN_SEPARATOR)
    }

    /// Returns the form used in row keys, including any hidden ID.
    pub(crate) fn as_stored(&self) -> &str {
        &self.0
    }

    /// Returns the prefix shared by all hidden forms of this name.
    pub(crate) fn hidden_prefix(&self) -> String {
        format!("{}{HIDDEN_SEPARATOR}", self.as_qualified())
    }
}

impl fmt::Display for SecretName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<C> minicbor::Encode<C> for SecretName {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.str(&self.0)?.ok()
    }
}

impl<'b, C> minicbor::Decode<'b, C> for SecretName {
    /// Also accepts hidden names, names with a mount and engine keys, but only in canonical form.
    fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<SecretName, minicbor::decode::Error> {
        let text = d.str()?;
        if let Ok(name) = SecretName::parse(text) {
            return Ok(name);
        }
        let name = match text.split_once(HIDDEN_SEPARATOR) {
            Some((name, id)) if is_hidden_id(id) => name,
            _ => text,
        };
        let name = match MountId::split_name(name) {
            (prefix, ENGINE_KEY)
                if name == text && matches!(MountId::from_name_prefix(prefix), Some(MountId::Kv(_))) =>
            {
                return Ok(SecretName(SmolStr::new(text)));
            }
            (prefix, rest) if !prefix.is_empty() && MountId::from_name_prefix(prefix).is_some() => rest,
            _ => name,
        };
        check_secret_name(name).map_err(minicbor::decode::Error::custom)?;
        Ok(SecretName(SmolStr::new(text)))
    }
}

fn is_hidden_id(text: &str) -> bool {
    text.len() == HIDDEN_ID_DIGITS && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn check_secret_name(text: &str) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    if text.len() > SECRET_NAME_BYTES_MAX {
        return Err(NameError::TooManyBytes { max: SECRET_NAME_BYTES_MAX });
    }
    let is_plain = text.bytes().all(|byte| is_printable_ascii(byte) && byte != b'*');
    if !is_plain && !text.chars().all(is_secret_name_char) {
        return Err(NameError::Character { allowed: "characters other than '*' and control characters" });
    }
    for segment in text.as_bytes().split(|byte| *byte == b'/') {
        match segment {
            b"" => return Err(NameError::EmptySegment),
            b"." | b".." => return Err(NameError::DotSegment),
            _ => {}
        }
    }
    Ok(())
}

fn check_grant_name(text: &str) -> Result<(), NameError> {
    check_characters(text, GRANT_NAME_BYTES_MAX, is_grant_name_byte, "A-Z a-z 0-9 - _ .")?;
    if matches!(text, "." | "..") { Err(NameError::DotSegment) } else { Ok(()) }
}

fn check_author(text: &str) -> Result<(), NameError> {
    match text.len() {
        0 => Err(NameError::Empty),
        1..=AUTHOR_BYTES_MAX
            if !text.bytes().all(is_printable_ascii) && text.chars().any(char::is_control) =>
        {
            Err(NameError::Character { allowed: "non-control characters" })
        }
        1..=AUTHOR_BYTES_MAX => Ok(()),
        _ => Err(NameError::TooManyBytes { max: AUTHOR_BYTES_MAX }),
    }
}

fn check_characters(
    text: &str,
    max: usize,
    allowed: fn(u8) -> bool,
    allowed_text: &'static str,
) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    if text.len() > max {
        return Err(NameError::TooLong { max });
    }
    if !text.bytes().all(allowed) {
        return Err(NameError::Character { allowed: allowed_text });
    }
    Ok(())
}

/// Names are checked whenever a row is decoded. This lets most of them pass without decoding their characters.
pub(crate) fn is_printable_ascii(byte: u8) -> bool {
    matches!(byte, b' '..=b'~')
}

fn is_grant_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.')
}

/// Whether a character is allowed in secret names and rule paths.
pub(crate) fn is_secret_name_char(character: char) -> bool {
    character != '*' && !character.is_control()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const ID: [u8; 16] = [0xab; 16];

    fn name(text: &str) -> SecretName {
        SecretName::parse(text).unwrap()
    }

    fn encoded(name: &SecretName) -> Vec<u8> {
        minicbor::to_vec(name).unwrap()
    }

    #[test]
    fn validates_secret_name_length_and_characters() {
        for good in ["a", "Prod/db-1/pass_word.v2", "a b", "ä", "a%2F", "a\\b", "a:b?#+@,=", "秘/密", "🔑"]
        {
            assert_eq!(name(good).as_str(), good);
        }
        assert!(SecretName::parse(&"ä".repeat(256)).is_ok());
        assert_eq!(SecretName::parse(""), Err(NameError::Empty));
        for long in ["x".repeat(513), "ä".repeat(257)] {
            assert_eq!(SecretName::parse(&long), Err(NameError::TooManyBytes { max: 512 }));
        }
        for bad in ["a\0", "a\n", "a\u{1}", "a\u{7f}", "a\u{85}", "a*", "*"] {
            assert!(matches!(SecretName::parse(bad), Err(NameError::Character { .. })), "{bad:?}");
        }
    }

    #[test]
    fn hidden_name_displays_original_and_cannot_be_parsed() {
        let visible = name("db/pw");
        let hidden = name("db/pw").hidden(&ID);
        assert_eq!((hidden.as_str(), hidden.to_string().as_str()), ("db/pw", "db/pw"));
        assert_eq!(hidden.as_stored(), format!("db/pw\u{1}{}", "ab".repeat(16)));
        assert_eq!((hidden.visible(), hidden.hidden(&ID)), (visible.clone(), hidden.clone()));
        assert!(hidden.is_hidden() && !visible.is_hidden() && hidden != visible);
        assert!(SecretName::parse(hidden.as_stored()).is_err());
        assert!(
            visible < hidden && hidden < name("db/pw -"),
            "a hidden name sorts directly after its visible name"
        );
    }

    #[test]
    fn decodes_only_canonical_hidden_names() {
        for name in [name("a"), name("a").hidden(&ID), name("ä b").hidden(&[0; 16])] {
            assert_eq!(minicbor::decode::<SecretName>(&encoded(&name)).unwrap(), name);
        }
        let id = "ab".repeat(16);
        for bad in ["a\u{1}", "a\u{1}ab", &format!("\u{1}{id}"), &format!("a\u{1}{}", id.to_uppercase())] {
            let bytes = minicbor::to_vec(bad).unwrap();
            assert!(minicbor::decode::<SecretName>(&bytes).is_err(), "{bad:?}");
        }
        let twice = minicbor::to_vec(format!("a\u{1}{id}\u{1}{id}")).unwrap();
        assert!(minicbor::decode::<SecretName>(&twice).is_err());
    }

    #[test]
    fn validates_author() {
        for good in ["bot", "jwt: repo:acme/shop:ref:refs/heads/main", &"a".repeat(256)] {
            assert!(Author::parse(good).is_ok(), "{good}");
        }
        for bad in ["", "a\nb", &"a".repeat(257)] {
            assert!(Author::parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn rejects_empty_and_dot_segments() {
        for bad in ["/a", "a/", "a//b", "/"] {
            assert_eq!(SecretName::parse(bad), Err(NameError::EmptySegment), "{bad}");
        }
        for bad in [".", "..", "a/.", "a/../b", "./a"] {
            assert_eq!(SecretName::parse(bad), Err(NameError::DotSegment), "{bad}");
        }
        assert!(SecretName::parse("a/...").is_ok());
        assert!(SecretName::parse(".hidden").is_ok());
    }

    #[test]
    fn validates_role_and_token_names() {
        assert!(RoleName::parse("deploy-bot_1.x").is_ok());
        assert!(RoleName::parse("a/b").is_err());
        assert!(TokenName::parse(&"t".repeat(129)).is_err());
    }

    #[test]
    fn decoding_rejects_invalid_name() {
        let mut bytes = Vec::new();
        minicbor::Encoder::new(&mut bytes).str("a//b").unwrap();
        assert!(minicbor::decode::<SecretName>(&bytes).is_err());
    }
}
