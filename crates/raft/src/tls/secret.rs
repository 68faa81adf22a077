//! The shared secret that authenticates cluster members.

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::error::TlsError;

/// Minimum length of a configured cluster secret.
pub const CLUSTER_SECRET_BYTES_MIN: usize = 16;

/// Length of the internal secret and of derived keys.
pub(super) const SECRET_BYTES: usize = 32;

/// HKDF labels for domain separation.
const TEXT_LABEL: &[u8] = b"hyperion-vault cluster secret: text, v1";
const CA_LABEL: &[u8] = b"hyperion-vault cluster secret: authority, Ed25519, v1";

/// Editors and shells may add a byte-order mark or a trailing newline.
const BOM: &str = hyperion_vault_core::text_file::MARK;
const LINE_ENDINGS: [&str; 3] = ["", "\n", "\r\n"];

/// A secret that the members of one cluster share. Its holder can act as any member. Boxed, so
/// that moving it leaves no copy behind; wiped when dropped.
pub struct ClusterSecret {
    secret: Box<[u8; SECRET_BYTES]>,
    /// Secrets derived from the same text with or without a BOM or trailing newline.
    equivalents: Vec<ClusterSecret>,
    /// Secrets that members may still use during a rolling change.
    previous: Vec<ClusterSecret>,
    pub(super) is_from_master_key: bool,
}

impl ClusterSecret {
    /// Derives the secret from configured text. The text must be random: it is not stretched, and any cluster
    /// certificate allows offline guessing. The caller wipes `text`.
    ///
    /// The text is used verbatim for compatibility with earlier releases. Members whose text differs only by a BOM or
    /// trailing newline are also trusted.
    ///
    /// # Errors
    /// [`TlsError::SecretTooShort`] if `text` is shorter than [`CLUSTER_SECRET_BYTES_MIN`].
    pub fn from_text(text: &[u8]) -> Result<ClusterSecret, TlsError> {
        if text.len() < CLUSTER_SECRET_BYTES_MIN {
            return Err(TlsError::SecretTooShort { bytes_min: CLUSTER_SECRET_BYTES_MIN });
        }
        let mut secret = ClusterSecret::derived(text);
        if let Ok(text) = std::str::from_utf8(text) {
            secret.equivalents =
                text_variants(text).iter().map(|form| ClusterSecret::derived(form.as_bytes())).collect();
        }
        Ok(secret)
    }

    fn derived(text: &[u8]) -> ClusterSecret {
        ClusterSecret::from_fn(|secret| expand(text, TEXT_LABEL, secret))
    }

    /// Also connects with members that have only `previous`, in both directions.
    #[must_use]
    pub fn with_previous(mut self, previous: ClusterSecret) -> ClusterSecret {
        self.previous.push(previous);
        self
    }

    pub(super) fn previous(&self) -> &[ClusterSecret] {
        &self.previous
    }

    /// Variants of the secret that are also trusted.
    pub(super) fn equivalents(&self) -> &[ClusterSecret] {
        &self.equivalents
    }

    /// Uses bytes derived from the master key with a dedicated label. The caller wipes `derived`.
    #[must_use]
    pub fn from_bytes(derived: &[u8; SECRET_BYTES]) -> ClusterSecret {
        let mut secret = ClusterSecret::from_fn(|secret| secret.copy_from_slice(derived));
        secret.is_from_master_key = true;
        secret
    }

    /// Writes the seed of the CA's Ed25519 key (RFC 8032, section 5.1.5).
    pub(super) fn write_ca_seed(&self, seed: &mut [u8; SECRET_BYTES]) {
        expand(&*self.secret, CA_LABEL, seed);
    }

    fn from_fn(fill: impl FnOnce(&mut [u8; SECRET_BYTES])) -> ClusterSecret {
        let mut secret = ClusterSecret {
            secret: Box::new([0; SECRET_BYTES]),
            equivalents: Vec::new(),
            previous: Vec::new(),
            is_from_master_key: false,
        };
        fill(&mut secret.secret);
        secret
    }
}

/// Returns the other BOM and newline variants of `text`.
fn text_variants(text: &str) -> Vec<Zeroizing<String>> {
    let bare = text.strip_prefix(BOM).unwrap_or(text).trim_end_matches(['\r', '\n']);
    let forms = ["", BOM]
        .into_iter()
        .flat_map(|mark| LINE_ENDINGS.map(|end| Zeroizing::new([mark, bare, end].concat())));
    forms.filter(|form| form.as_str() != text).collect()
}

impl Drop for ClusterSecret {
    fn drop(&mut self) {
        self.secret.zeroize();
    }
}

impl ZeroizeOnDrop for ClusterSecret {}

#[expect(clippy::expect_used, reason = "32 bytes is within the HKDF-SHA256 output limit")]
fn expand(secret: &[u8], label: &[u8], out: &mut [u8; SECRET_BYTES]) {
    Hkdf::<Sha256>::new(None, secret).expand(label, out).expect("output length is within the HKDF limit");
}
