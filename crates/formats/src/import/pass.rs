//! Imports the output of `pass show` for one secret. The first line is the password. By convention, later lines may be
//! `key: value` pairs.

use super::Import;
use super::collector::Collector;
use super::fields::Fields;
use crate::read_error::ReadError;
use crate::text::SecretBuffer;

const TOTP_PREFIX: &str = "otpauth://";

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut fields = Fields::default();
    let (password, rest) = text.split_once('\n').unwrap_or((text, ""));
    fields.add("password", password)?;
    let mut notes = SecretBuffer::default();
    for line in rest.lines() {
        if line.starts_with(TOTP_PREFIX) {
            fields.add("totp", line)?;
        } else if let Some((name, value)) = line.split_once(": ").filter(|(name, _)| !name.trim().is_empty())
        {
            fields.add(name, value.trim())?;
        } else {
            notes.push_str(line);
            notes.push('\n');
        }
    }
    fields.add("notes", notes.as_str().trim())?;
    let mut collector = Collector::default();
    collector.add(String::new(), fields.finish())?;
    Ok(collector.finish())
}
