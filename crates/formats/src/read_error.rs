//! Parse errors.

use std::fmt;

use hyperion_vault_core::text_file::TextFileError;

use crate::entries::EntryError;
use crate::limits::{FILE_BYTES_MAX, NESTING_LEVELS_MAX, REPEATED_BYTES_MAX, VALUES_MAX};

const MIB: usize = 1024 * 1024;

/// A parse error and its location, to be displayed after the file name. Never includes a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadError {
    /// Line number, starting at 1.
    pub line: Option<usize>,
    pub key: Option<String>,
    pub cause: ReadErrorCause,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadErrorCause {
    #[error(transparent)]
    NotText(#[from] TextFileError),
    #[error("is larger than {} MiB", FILE_BYTES_MAX / MIB)]
    TooLarge,
    #[error("its content doesn't tell its format: name it")]
    UnknownFormat,
    #[error(transparent)]
    Entry(#[from] EntryError),

    #[error("no = behind a key of letters, digits, _, - and .")]
    NoAssignment,
    #[error("the closing {0} is missing")]
    Unclosed(char),
    #[error("there is text behind the closing {0}")]
    BehindQuote(char),

    #[error("\\u needs the four hexadecimal digits of a character")]
    UnicodeEscape,

    #[error("isn't JSON: {0}")]
    Json(String),
    #[error("isn't YAML: {0}")]
    Yaml(String),
    #[error("isn't CSV")]
    Csv,
    #[error("must be keys with values")]
    NotAMap,
    #[error("a key must be a text")]
    KeyIsNoText,
    #[error("more than one document")]
    SeveralDocuments,
    #[error("<< isn't taken: write out what it merges")]
    MergeKey,
    #[error("a tag such as !vault or !!binary isn't taken")]
    Tag,
    #[error("more than {NESTING_LEVELS_MAX} levels")]
    TooDeep,
    #[error("more than {VALUES_MAX} values")]
    TooManyValues,
    #[error("anchors and aliases repeat more than {} MiB", REPEATED_BYTES_MAX / MIB)]
    TooMuchRepeated,

    #[error("is a manifest of Kubernetes, but not one Secret")]
    NotASecret,
    #[error("isn't text in base64")]
    NotBase64Text,

    #[error("isn't an export of this tool that is known")]
    UnknownExport,
    #[error("is encrypted: export it without")]
    Encrypted,
    #[error("is an archive: unpack it, and take export.data")]
    Archive,
}

impl ReadError {
    pub(crate) fn at(line: usize, cause: impl Into<ReadErrorCause>) -> ReadError {
        ReadError { line: Some(line), key: None, cause: cause.into() }
    }

    pub(crate) fn of(
        key: &str,
        line: impl Into<Option<usize>>,
        cause: impl Into<ReadErrorCause>,
    ) -> ReadError {
        let cause = cause.into();
        // Omit an invalid key, because it may actually be a secret value.
        let key = (cause != ReadErrorCause::Entry(EntryError::Key)).then(|| key.to_owned());
        ReadError { line: line.into(), key, cause }
    }
}

impl<T: Into<ReadErrorCause>> From<T> for ReadError {
    fn from(cause: T) -> ReadError {
        ReadError { line: None, key: None, cause: cause.into() }
    }
}

impl std::error::Error for ReadError {}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        if let Some(key) = &self.key {
            write!(f, "{key}: ")?;
        }
        self.cause.fmt(f)
    }
}
