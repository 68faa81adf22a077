//! Names of databases and their accounts.

use crate::limits::DATABASE_IDENTIFIER_BYTES_MAX;

/// A database or role name: 1 to 63 bytes of UTF-8 without control characters. SQL metacharacters are allowed, so the
/// name must be quoted in statements.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DatabaseIdentifier(String);

/// An invalid identifier. Messages never include the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IdentifierError {
    #[error("must not be empty")]
    Empty,
    /// PostgreSQL silently truncates longer names, which could select a different role.
    #[error("must be at most {DATABASE_IDENTIFIER_BYTES_MAX} bytes")]
    TooLong,
    #[error("must not contain control characters")]
    ControlCharacter,
}

impl DatabaseIdentifier {
    /// Takes the place of a name that is encrypted.
    pub(crate) fn placeholder() -> DatabaseIdentifier {
        DatabaseIdentifier("-".to_owned())
    }

    pub fn parse(text: &str) -> Result<DatabaseIdentifier, IdentifierError> {
        DatabaseIdentifier::check(text)?;
        Ok(DatabaseIdentifier(text.to_owned()))
    }

    /// Validates like [`DatabaseIdentifier::parse`] without copying, for names that are part of a secret value.
    pub fn check(text: &str) -> Result<(), IdentifierError> {
        if text.is_empty() {
            Err(IdentifierError::Empty)
        } else if text.len() > DATABASE_IDENTIFIER_BYTES_MAX {
            Err(IdentifierError::TooLong)
        } else if text.chars().any(char::is_control) {
            Err(IdentifierError::ControlCharacter)
        } else {
            Ok(())
        }
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<C> minicbor::Encode<C> for DatabaseIdentifier {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.str(&self.0)?.ok()
    }
}

impl<'b, C> minicbor::Decode<'b, C> for DatabaseIdentifier {
    fn decode(
        d: &mut minicbor::Decoder<'b>,
        _: &mut C,
    ) -> Result<DatabaseIdentifier, minicbor::decode::Error> {
        DatabaseIdentifier::parse(d.str()?).map_err(minicbor::decode::Error::custom)
    }
}
