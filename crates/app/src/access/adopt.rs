//! Moves a record from one set of keys to another, for a restore, the conversion of old rows and a key replacement.

use hyperion_vault_core::state::AccessRecord;
use hyperion_vault_core::state::content::ContentRecord;

use crate::access::logins::reencrypt_credentials;
use crate::error::AppError;
use crate::state::grants::{KeySet, SignedRow};

impl KeySet {
    /// Signs an open record with the current key if it is authentic under `source`, and returns whether it is. Any other
    /// record is left unchanged and grants nothing.
    pub fn adopt(&self, record: &mut ContentRecord, source: &KeySet) -> Result<bool, AppError> {
        match record {
            ContentRecord::Role(role) if role.is_authentic(source) => {
                role.mac = role.mac.map(|_| self.current.mac(&role.mac_input()));
            }
            ContentRecord::Token(token) if token.is_authentic(source) => {
                let (Some(mac), input) = (token.mac, token.mac_input()) else { return Ok(true) };
                // This cluster cannot verify the mark of a token that another one issued.
                token.is_marked = token.is_marked.filter(|_| self.all().any(|key| key.verify(&input, &mac)));
                token.mac = Some(self.current.mac(&input));
            }
            ContentRecord::Access(record) if source.verify(&record.mac_input()?, record.mac()) => {
                if let AccessRecord::ClusterSetting(setting) = &mut **record {
                    reencrypt_credentials(setting, source, &self.current)?;
                }
                record.set_mac(self.current.mac(&record.mac_input()?));
            }
            ContentRecord::Role(_) | ContentRecord::Token(_) | ContentRecord::Access(_) => return Ok(false),
            ContentRecord::Secret(secret) => {
                return Ok(secret.target.as_ref().is_none_or(|target| !target.is_unreadable()));
            }
            ContentRecord::Bootstrap(_)
            | ContentRecord::Version(_)
            | ContentRecord::History(_)
            | ContentRecord::Fact(_)
            | ContentRecord::EngineRow(_) => {}
        }
        Ok(true)
    }
}
