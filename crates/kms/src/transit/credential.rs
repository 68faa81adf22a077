//! The credentials with which the provider authenticates.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use hyperion_vault_core::text_file;
use zeroize::Zeroizing;

use crate::provider::KmsError;

const FILE_BYTES_MAX: u64 = 64 * 1024;

/// How the provider gets its token. Each method has one [`TransitCredential`].
pub enum TransitLogin {
    /// The credential is the token.
    Token,
    /// The credential is the secret ID, or empty if the role needs none.
    AppRole { mount: String, role_id: Zeroizing<String> },
    /// The credential is the service account's token.
    Kubernetes { mount: String, role: String },
}

/// A secret, and the file from which it is reloaded.
#[derive(Default)]
pub struct TransitCredential {
    pub value: Zeroizing<String>,
    pub file: Option<PathBuf>,
}

impl TransitCredential {
    /// Returns whether the value changed. It is kept while the file is missing or empty, as it is during a rewrite.
    pub(super) fn reload(&mut self) -> Result<bool, KmsError> {
        let Some(file) = &self.file else { return Ok(false) };
        match read(file) {
            Ok(value) => Ok(std::mem::replace(&mut self.value, value) != self.value),
            Err(_) if !self.value.is_empty() => Ok(false),
            Err(error) => Err(KmsError::Misconfigured {
                detail: format!("can't read the Transit credential in {}: {error}", file.display()),
            }),
        }
    }
}

fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    let metadata = fs::metadata(path)?;
    // Opening a pipe again would block.
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("not a regular file of at most {FILE_BYTES_MAX} bytes")));
    }
    let mut bytes =
        Zeroizing::new(Vec::with_capacity(usize::try_from(metadata.len() + 1).unwrap_or_default()));
    File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    match text_file::decode(&bytes).map_err(io::Error::other)?.trim() {
        "" => Err(io::Error::other("the file is empty")),
        text => Ok(Zeroizing::new(text.to_owned())),
    }
}
