//! Format detection and parsing of input files.

use hyperion_vault_core::text_file::decode;
use zeroize::Zeroizing;

use crate::entries::Entries;
use crate::limits::FILE_BYTES_MAX;
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::normalize_newlines;
use crate::{env, json, kubernetes, properties, yaml};

/// An input file format. Kubernetes Secret manifests are detected within JSON and YAML, and their data is extracted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputFormat {
    Env,
    Json,
    Yaml,
    Properties,
}

impl InputFormat {
    /// Detects the format from a file name such as `.env.local`, `app.env` or `config/secrets.yml`.
    #[must_use]
    pub fn from_file_name(name: &str) -> Option<InputFormat> {
        let name = name.rsplit(['/', '\\']).next().unwrap_or(name).to_ascii_lowercase();
        match name.rsplit('.').next() {
            Some("json") => Some(InputFormat::Json),
            Some("yaml" | "yml") => Some(InputFormat::Yaml),
            Some("properties") => Some(InputFormat::Properties),
            _ if name.starts_with(".env") || name.ends_with(".env") => Some(InputFormat::Env),
            _ => None,
        }
    }

    /// Detects the format from the first non-blank, non-comment line. A dotted key implies Java properties, since
    /// variable names have no dots.
    fn detect(text: &str) -> Option<InputFormat> {
        let is_content = |line: &&str| !line.is_empty() && !line.starts_with(['#', ';', '!']);
        let Some(line) = text.lines().map(str::trim).find(is_content) else { return Some(InputFormat::Env) };
        if line.starts_with(['{', '[']) {
            return Some(InputFormat::Json);
        }
        if line.starts_with("---") || line.starts_with('%') {
            return Some(InputFormat::Yaml);
        }
        let (key, rest) = line.split_at(line.find(['=', ':'])?);
        match rest.strip_prefix(':') {
            Some(value) if value.is_empty() || value.starts_with([' ', '\t']) => Some(InputFormat::Yaml),
            Some(_) => None,
            None if key.contains('.') => Some(InputFormat::Properties),
            None => Some(InputFormat::Env),
        }
    }
}

/// Parses a UTF-8 or UTF-16 file with any line endings. Detects the format from the content if `format` is `None`.
///
/// Variables such as `$HOME` are never expanded, since they may be part of a password. They are reported in
/// [`Entry::warnings`](crate::Entry::warnings).
pub fn read(bytes: &[u8], format: Option<InputFormat>) -> Result<Entries, ReadError> {
    entries(&text(bytes)?, format)
}

pub(crate) fn text(bytes: &[u8]) -> Result<Zeroizing<String>, ReadError> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(ReadErrorCause::TooLarge.into());
    }
    Ok(normalize_newlines(decode(bytes)?))
}

pub(crate) fn entries(text: &str, format: Option<InputFormat>) -> Result<Entries, ReadError> {
    match format.or_else(|| InputFormat::detect(text)).ok_or(ReadErrorCause::UnknownFormat)? {
        InputFormat::Env => env::read(text),
        InputFormat::Json => kubernetes::extract_secret_data(json::read(text)?)?.into_entries(),
        InputFormat::Yaml => kubernetes::extract_secret_data(yaml::read(text)?)?.into_entries(),
        InputFormat::Properties => properties::read(text),
    }
}

/// Parses a map secret from a JSON object. Unlike [`read`], never treats the input as a Kubernetes manifest.
pub fn read_map(json: &str) -> Result<Entries, ReadError> {
    json::read(json)?.into_entries()
}

/// Like [`read_map`], but parses YAML.
pub fn read_yaml_map(yaml: &str) -> Result<Entries, ReadError> {
    yaml::read(yaml)?.into_entries()
}
