//! Names a Transit key. The stored key ID is `transit:MOUNT/NAME`.

use crate::provider::KmsError;

const KEY_ID_PREFIX: &str = "transit:";
const PATH_BYTES_MAX: usize = 512;

/// A key in a Transit mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransitKey {
    mount: String,
    name: String,
}

impl TransitKey {
    /// Parses `MOUNT/NAME`, where the mount may contain slashes. Both become part of a URL and may come from an
    /// untrusted backup.
    pub fn parse(path: &str) -> Result<TransitKey, &'static str> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_segment =
            |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(is_allowed);
        let parts =
            path.rsplit_once('/').filter(|_| path.len() <= PATH_BYTES_MAX && path.split('/').all(is_segment));
        let (mount, name) = parts.ok_or(
            "must be MOUNT/NAME, such as transit/hyperion-vault, using only letters, digits, '-', '_' and '.'",
        )?;
        Ok(TransitKey { mount: mount.to_owned(), name: name.to_owned() })
    }

    pub(super) fn from_id(key_id: &str) -> Result<TransitKey, KmsError> {
        let key = key_id.strip_prefix(KEY_ID_PREFIX).and_then(|path| TransitKey::parse(path).ok());
        key.ok_or_else(|| KmsError::Tampered { detail: format!("{key_id:?} is not a Transit key ID") })
    }

    pub(super) fn id(&self) -> String {
        format!("{KEY_ID_PREFIX}{}/{}", self.mount, self.name)
    }

    /// Returns the API path of an operation on this key.
    pub(super) fn path(&self, operation: &str) -> String {
        format!("{}/{operation}/{}", self.mount, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_id_round_trips() {
        let key = TransitKey::parse("team/transit/vault-1.a").unwrap();
        assert_eq!(key.path("decrypt"), "team/transit/decrypt/vault-1.a");
        assert_eq!(TransitKey::from_id(&key.id()), Ok(key));
    }

    #[test]
    fn rejects_paths_that_could_reach_another_endpoint() {
        for path in
            ["", "key", "/key", "transit/", "a/../sys/seal", "a//b", "a/b?c", "a/b#", "a/%2e%2e", "a/b c"]
        {
            assert!(TransitKey::parse(path).is_err(), "{path}");
        }
    }
}
