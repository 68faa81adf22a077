//! Java properties files.

use hyperion_vault_formats::{InputFormat, OutputFormat};

pub fn check(input: &[u8]) -> bool {
    crate::key_value::check(input, InputFormat::Properties, OutputFormat::Properties)
}

pub fn seeds() -> Vec<Vec<u8>> {
    crate::key_value::seeds("properties")
}
