//! What other tools export: secrets with their paths.
//!
//! ```text
//! Vault, OpenBao  vault kv get -format=json PATH     one secret, without its path
//!                 {"app/db": {…}, …} of such answers, or folders within folders as of `medusa export`, JSON or YAML. An
//!                 object whose members are all objects is a folder
//! Infisical       infisical export --format=json     by folder. dotenv, yaml and csv too, which don't name the folder and
//!                 may have \n for a line's end
//! Doppler         doppler secrets download --no-file --format json     env and yaml too. At PROJECT/CONFIG
//! Bitwarden       .json, or .csv, which has logins and notes alone. At FOLDER/NAME
//! pass            pass show NAME      one secret, without its path: the password, `key: value` lines, notes
//! 1Password       export.data out of a .1pux, or .csv. At VAULT/TITLE
//! ```

mod bitwarden;
mod collector;
mod doppler;
mod fields;
mod infisical;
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

const ZIP_BEGINNING: &[u8] = b"PK\x03\x04";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// HashiCorp Vault or OpenBao.
    Vault,
    Infisical,
    Doppler,
    Bitwarden,
    Pass,
    OnePassword,
}

#[derive(Debug, Default)]
pub struct Import {
    pub secrets: Vec<ImportedSecret>,
    pub left_out: Vec<LeftOut>,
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
pub struct LeftOut {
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
    OfTheTool,
}

impl Reason {
    /// Returns a human-readable description.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::Deleted => "deleted there",
            Reason::Empty => "nothing is in it",
            Reason::History => "older passwords",
            Reason::Description => "describes the secret, and is none",
            Reason::File => "a file, which the export only names",
            Reason::Reference => "refers to something else",
            Reason::Passkey => "a passkey, which works in its own tool alone",
            Reason::OfTheTool => "added by the tool itself",
        }
    }
}

/// Parses an unencrypted export from `tool`.
pub fn import(tool: Tool, bytes: &[u8]) -> Result<Import, ReadError> {
    if bytes.starts_with(ZIP_BEGINNING) {
        return Err(ReadErrorCause::Archive.into());
    }
    let text = read::text(bytes)?;
    match tool {
        Tool::Vault => vault::read(tree(&text)?),
        Tool::Infisical => infisical::read(&text),
        Tool::Doppler => doppler::read(&text),
        Tool::Bitwarden => bitwarden::read(&text),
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
