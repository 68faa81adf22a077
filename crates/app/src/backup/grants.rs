//! Re-signs restored grants with this cluster's integrity key.

use hyperion_vault_core::state::AccessRecord;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_crypto::IntegrityKey;

use crate::error::AppError;
use crate::grants::{GrantVerifier, SignedRow};
use crate::logins::reencrypt_credentials;

/// Re-signs a record if its MAC is valid under `source`. An invalid record is left unchanged and grants nothing.
pub(super) fn adopt(
    record: ContentRecord,
    source: &IntegrityKey,
    grants: &GrantVerifier,
) -> Result<ContentRecord, AppError> {
    Ok(match record {
        ContentRecord::Role(mut role) if role.mac.is_some() && role.is_authentic(source) => {
            role.mac = Some(grants.mac(&role.mac_input())?);
            ContentRecord::Role(role)
        }
        ContentRecord::Token(mut token) if token.mac.is_some() && token.is_authentic(source) => {
            let mac = grants.mac(&token.mac_input())?;
            // This cluster cannot verify the mark of a token issued under another integrity key.
            token.is_marked = token.is_marked.filter(|_| token.mac == Some(mac));
            token.mac = Some(mac);
            ContentRecord::Token(token)
        }
        ContentRecord::Access(mut record) if source.verify(&record.mac_input()?, record.mac()) => {
            if let AccessRecord::AuthSetting(setting) = &mut *record {
                reencrypt_credentials(setting, source, grants)?;
            }
            record.set_mac(grants.mac(&record.mac_input()?)?);
            ContentRecord::Access(record)
        }
        other => other,
    })
}
