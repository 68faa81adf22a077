//! Maps secret names and keys to environment variable names.

use std::collections::HashMap;

/// An error deriving a variable name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VariableError {
    #[error(
        "{name} makes no name of a variable: those have letters of A-Z, digits and _, and no digit first"
    )]
    Impossible { name: String },
    #[error("{name} and {other} are both {variable}")]
    Clash { name: String, other: String, variable: String },
}

/// Assigns environment variable names and detects collisions.
///
/// ```text
/// app/staging/db-password   DB_PASSWORD
/// http_proxy (map key)      http_proxy
/// spring.datasource.url     SPRING_DATASOURCE_URL
/// ```
#[derive(Debug, Default)]
pub struct Variables {
    /// Maps each assigned variable to its secret name or key.
    sources: HashMap<String, String>,
}

impl Variables {
    /// Assigns a variable named after the secret's last path segment, in uppercase. Fails if the result is invalid or
    /// already assigned.
    pub fn of_secret(&mut self, name: &str) -> Result<String, VariableError> {
        self.claim(name, converted(name.rsplit('/').next().unwrap_or(name)))
    }

    /// Assigns a variable for a map key. Keys that are valid variable names are unchanged, since they may come from a
    /// `.env` file. Fails if the result is invalid or already assigned.
    pub fn of_key(&mut self, key: &str) -> Result<String, VariableError> {
        self.claim(key, if is_variable(key) { key.to_owned() } else { converted(key) })
    }

    fn claim(&mut self, name: &str, variable: String) -> Result<String, VariableError> {
        let name = name.to_owned();
        if !is_variable(&variable) || !variable.contains(|letter: char| letter.is_ascii_alphanumeric()) {
            return Err(VariableError::Impossible { name });
        }
        if let Some(other) = self.sources.get(&variable) {
            return Err(VariableError::Clash { name, other: other.clone(), variable });
        }
        self.sources.insert(variable.clone(), name);
        Ok(variable)
    }
}

/// In capitals, with `_` for signs. Letters of other scripts stay, and make it impossible.
fn converted(name: &str) -> String {
    let letter = |letter: char| if letter.is_alphanumeric() { letter.to_ascii_uppercase() } else { '_' };
    name.chars().map(letter).collect()
}

/// Checks for a portable variable name: ASCII letters, digits and `_`, not starting with a digit.
pub(crate) fn is_variable(name: &str) -> bool {
    !name.is_empty()
        && !name.starts_with(|first: char| first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
