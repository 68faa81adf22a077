//! The path of a role rule: secret names in the built-in mount, or a full path in any mount.

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::REVIEW_PATH;
use crate::limits::PATH_PATTERN_BYTES_MAX;
use crate::mount::{BUILT_IN_MOUNT, FixedMount, MountPath, MountPathError};
use crate::name::{NameError, SecretName, is_secret_name_char};

/// Matches an exact name, a prefix (`db/*`) or all names (`*`) in one mount. Unlike in policies, `+` is a literal
/// character.
///
/// The kind is stored with the text. Releases accepted `/x*` as a pattern for names, where it matches nothing, and such
/// a rule must not turn into a full path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathPattern {
    text: String,
    is_full: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FullPatternError {
    #[error("must name a mount and a path in it, such as /payroll/* or /database/creds/app")]
    Shape,
    #[error("must be in a KV mount or a secrets engine; use a policy for {0}/")]
    Reserved(&'static str),
    #[error(transparent)]
    Name(#[from] NameError),
}

impl PathPattern {
    /// Parses a pattern for names in the built-in mount.
    ///
    /// # Errors
    /// [`NameError`] if an exact path is not a valid secret name, or a prefix is too long or has an invalid character.
    pub fn parse(text: &str) -> Result<PathPattern, NameError> {
        match text.strip_suffix('*') {
            None => SecretName::parse(text).map(|_| ())?,
            Some(_) if text.len() > PATH_PATTERN_BYTES_MAX => {
                return Err(NameError::TooManyBytes { max: PATH_PATTERN_BYTES_MAX });
            }
            Some(prefix) if !prefix.chars().all(is_secret_name_char) => {
                return Err(NameError::Character {
                    allowed: "characters valid in secret names and one trailing *",
                });
            }
            Some(_) => {}
        }
        Ok(PathPattern { text: text.to_owned(), is_full: false })
    }

    /// Parses a pattern that begins with a slash and a mount, such as `/payroll/*`.
    pub fn parse_full(text: &str) -> Result<PathPattern, FullPatternError> {
        let parts = text.strip_prefix('/').and_then(|path| path.split_once('/'));
        let (root, rest) = parts.filter(|(_, rest)| !rest.is_empty()).ok_or(FullPatternError::Shape)?;
        let full = text.trim_start_matches('/');
        let is_in_fixed_mount = FixedMount::containing(full).is_some_and(|fixed| fixed.path != full);
        match MountPath::parse(root) {
            Ok(_) | Err(MountPathError::BuiltIn) => {}
            Err(MountPathError::Reserved(_)) if is_in_fixed_mount || full == REVIEW_PATH => {}
            Err(MountPathError::Reserved(root)) => return Err(FullPatternError::Reserved(root)),
            Err(_) => return Err(FullPatternError::Shape),
        }
        PathPattern::parse(rest)?;
        if let Some((folder, _)) = rest.rsplit_once('/') {
            SecretName::parse(folder)?;
        }
        Ok(PathPattern { text: text.to_owned(), is_full: true })
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether this is [`REVIEW_PATH`], the only path outside the mounts that a role can name.
    pub(crate) fn is_review(&self) -> bool {
        self.is_full && self.text.strip_prefix('/') == Some(REVIEW_PATH)
    }

    /// Returns the part of the pattern below the mount at `mount`, or `None` if it is for another mount.
    #[must_use]
    pub fn within(&self, mount: &str) -> Option<&str> {
        if self.is_full {
            self.text.strip_prefix('/')?.strip_prefix(mount)?.strip_prefix('/')
        } else {
            (mount == BUILT_IN_MOUNT).then_some(self.as_str())
        }
    }

    /// Whether the pattern matches `name` in the mount at `mount`.
    #[must_use]
    pub fn covers(&self, mount: &str, name: &str) -> bool {
        self.within(mount).is_some_and(|path| {
            path.strip_suffix('*').map_or(path == name, |prefix| name.starts_with(prefix))
        })
    }
}

/// A full path is wrapped in an array.
impl<C> Encode<C> for PathPattern {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        if self.is_full { (&self.text,).encode(encoder, context) } else { self.text.encode(encoder, context) }
    }
}

impl<'b, C> Decode<'b, C> for PathPattern {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<PathPattern, decode::Error> {
        let is_full = decoder.datatype()? == Type::Array;
        let text = if is_full { decoder.decode::<(String,)>()?.0 } else { decoder.decode()? };
        Ok(PathPattern { text, is_full })
    }
}
