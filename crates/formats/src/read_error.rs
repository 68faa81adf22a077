//! Parse errors.

use std::fmt;

use hyperion_vault_core::text_file::TextFileError;

use crate::entries::EntryError;
use crate::limits::{ALIAS_BYTES_MAX, FILE_BYTES_MAX, NESTING_LEVELS_MAX, VALUES_MAX};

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
    #[error("file is larger than {} MiB", FILE_BYTES_MAX / MIB)]
    TooLarge,
    #[error("cannot detect the file format; specify it explicitly")]
    UnknownFormat,
    #[error(transparent)]
    Entry(#[from] EntryError),

    #[error("expected KEY=value, where KEY contains only letters, digits, _, - and .")]
    NoAssignment,
    #[error("the closing {0} is missing")]
    Unclosed(char),
    #[error("unexpected text after the closing {0}")]
    TextAfterQuote(char),

    #[error("invalid Unicode escape sequence")]
    UnicodeEscape,

    #[error("invalid JSON: {0}")]
    Json(String),
    #[error("invalid YAML: {0}")]
    Yaml(String),
    #[error("invalid CSV")]
    Csv,
    #[error("expected a map of keys to values")]
    NotAMap,
    #[error("key must not be a list or map")]
    NonScalarKey,
    #[error("multiple YAML documents are not supported")]
    SeveralDocuments,
    #[error("merge keys (<<) are not supported; list the merged keys explicitly")]
    MergeKey,
    #[error("tags such as !vault or !!binary are not supported")]
    Tag,
    #[error("nested more than {NESTING_LEVELS_MAX} levels deep")]
    TooDeep,
    #[error("more than {VALUES_MAX} values")]
    TooManyValues,
    #[error("anchors and aliases expand to more than {} MiB", ALIAS_BYTES_MAX / MIB)]
    AliasExpansionLimit,

    #[error("Kubernetes manifest must be of kind Secret")]
    NotASecret,
    #[error("value is not base64-encoded UTF-8 text")]
    NotBase64Text,

    #[error("not a recognized export format for this tool")]
    UnknownExport,
    #[error("export is encrypted; export again without encryption")]
    Encrypted,
    #[error("file is a ZIP archive; extract it first (for 1Password, import export.data)")]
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
