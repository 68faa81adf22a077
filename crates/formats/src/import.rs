//! Parses exports from other secret managers.
//!
//! ```text
//! Vault, OpenBao  vault kv get -format=json PATH     one secret, without a path
//!                 a map from paths to such responses, or nested folders from `medusa export`, in JSON or YAML.
//!                 An object that contains only objects is a folder
//! Infisical       infisical export --format=json     one secret per folder. The dotenv, yaml and csv formats omit
//!                 the folder and may encode newlines as \n
//! Doppler         doppler secrets download --no-file --format json (or env, yaml). Imported as PROJECT/CONFIG
//! Bitwarden       .json, or .csv (logins and notes only). Imported as FOLDER/NAME
//!                 Secrets Manager's .json, or `bws secret list`. Imported as one map per PROJECT
//! pass            pass show NAME      one secret, without a path: the password, `key: value` lines and notes
//! 1Password       export.data from a .1pux archive, or .csv. Imported as VAULT/TITLE
//! Chrome          .csv. Imported as SITE
//! LastPass        .csv. Imported as FOLDER/NAME
//! ```

mod bitwarden;
mod bitwarden_projects;
mod chrome;
mod collector;
mod doppler;
mod fields;
mod infisical;
mod last_pass;
mod one_password;
mod pass;
mod rows;
mod unique;
mod vault;

use crate::entries::Entries;
use crate::read;
use crate::read_error::{ReadError, ReadErrorCause};
use crate::tree::Tree;
use crate::{json, yaml};

const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// HashiCorp Vault or OpenBao.
    Vault,
    Infisical,
    Doppler,
    Bitwarden,
    Pass,
    OnePassword,
    Chrome,
    LastPass,
}

#[derive(Debug, Default)]
pub struct Import {
    pub secrets: Vec<ImportedSecret>,
    pub skipped: Vec<SkippedItem>,
}

#[derive(Debug)]
pub struct ImportedSecret {
    /// Unique path, relative to the import destination. Empty if the export has no path.
    pub path: String,
    /// For a login: `username`, `password`, `totp`, `url`, `notes` and any custom fields.
    pub fields: Entries,
}

/// An item or field that was not imported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedItem {
    /// Path of the affected secret.
    pub path: String,
    /// The skipped field, or `None` if the whole item was skipped.
    pub field: Option<String>,
    pub reason: Reason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    Deleted,
    Empty,
    /// Password history.
    History,
    /// Metadata such as tags and comments.
    Description,
    /// An attachment whose contents are not in the export.
    File,
    /// A link to another field or item.
    Reference,
    Passkey,
    /// A value that the tool adds to every export.
    ToolMetadata,
}

impl Reason {
    /// Returns a human-readable description.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::Deleted => "deleted in the source",
            Reason::Empty => "empty item",
            Reason::History => "password history",
            Reason::Description => "metadata, not a secret value",
            Reason::File => "attachments are not imported",
            Reason::Reference => "reference to another field or item",
            Reason::Passkey => "passkeys cannot be imported",
            Reason::ToolMetadata => "added by the exporting tool",
        }
    }
}

/// Parses an unencrypted export from `tool`.
pub fn import(tool: Tool, bytes: &[u8]) -> Result<Import, ReadError> {
    if bytes.starts_with(ZIP_MAGIC) {
        return Err(ReadErrorCause::Archive.into());
    }
    let text = read::text(bytes)?;
    match tool {
        Tool::Vault => vault::read(tree(&text)?),
        Tool::Infisical => infisical::read(&text),
        Tool::Doppler => doppler::read(&text),
        Tool::Bitwarden => bitwarden::read(&text),
        Tool::Chrome => chrome::read(&text),
        Tool::LastPass => last_pass::read(&text),
        Tool::Pass => pass::read(&text),
        Tool::OnePassword => one_password::read(&text),
    }
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

fn tree(text: &str) -> Result<Tree, ReadError> {
    if is_json(text) { json::read(text) } else { yaml::read(text) }
}
