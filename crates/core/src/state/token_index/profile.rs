//! What a service token refers to.

use minicbor::decode::Error;
use minicbor::{Decode, Decoder};

use crate::auth::AuthName;
use crate::identity::IdentityId;
use crate::name::RoleName;
use crate::policy_name::PolicyNames;
use crate::service_token::{Accessor, TokenGrant, TokenParent, TokenText};
use crate::state::{login_source, row};

/// The CBOR index in [`TokenGrant`] of each field of [`TokenProfile`], in ascending order.
const GRANT_FIELDS: [u64; 9] = [2, 3, 5, 6, 9, 16, 17, 22, 29];
const CBOR_ARRAY_HEADER: u8 = 0x80 + GRANT_FIELDS.len() as u8;
const CBOR_NULL: u8 = 0xf6;

/// The fields of a [`TokenGrant`] that say who holds it and with which rights. None is sealed, so the index needs no key.
#[derive(Debug, Clone, PartialEq, Eq, Decode)]
pub struct TokenProfile {
    #[n(0)]
    pub policies: PolicyNames,
    #[n(1)]
    pub roles: Vec<RoleName>,
    #[n(2)]
    pub path: TokenText,
    #[n(3)]
    pub identity: TokenText,
    #[n(4)]
    pub is_login: bool,
    #[n(5)]
    pub parent: Option<TokenParent>,
    #[n(6)]
    pub allowed_ips: Option<Vec<String>>,
    #[n(7)]
    pub entity: Option<IdentityId>,
    #[n(8)]
    pub secret_id: Option<Accessor>,
}

impl TokenProfile {
    #[must_use]
    pub fn of(grant: &TokenGrant) -> TokenProfile {
        TokenProfile {
            policies: grant.policies.clone(),
            roles: grant.roles.clone(),
            path: grant.path.clone(),
            identity: grant.identity.clone(),
            is_login: grant.is_login,
            parent: grant.parent,
            allowed_ips: grant.allowed_ips.clone(),
            entity: grant.entity,
            secret_id: grant.secret_id,
        }
    }

    /// See [`login_mount`](crate::state::login_mount).
    #[must_use]
    pub fn login_mount(&self) -> Option<AuthName> {
        login_source::mount_in(self.path.as_str())
    }

    /// Whether the token descends from neither a login nor another token.
    #[must_use]
    pub fn is_orphan(&self) -> bool {
        !self.is_login && self.parent.is_none()
    }
}

/// Returns the encoded profile of a stored token, or `None` if the row is damaged.
pub(super) fn encoded(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    row::decode_with(key, value, copy_fields).ok()
}

/// Every login pays for this, so it copies the fields without decoding them.
fn copy_fields(token: &mut Decoder<'_>) -> Result<Vec<u8>, Error> {
    token.array()?;
    let count = token.array()?.ok_or_else(|| Error::message("indefinite array"))?;
    let mut profile = Vec::with_capacity(token.input().len());
    profile.push(CBOR_ARRAY_HEADER);
    let mut next = 0;
    for field in GRANT_FIELDS {
        if field >= count {
            profile.push(CBOR_NULL);
            continue;
        }
        (next..field).try_for_each(|_| skip(token))?;
        let start = token.position();
        skip(token)?;
        profile
            .extend_from_slice(token.input().get(start..token.position()).ok_or_else(Error::end_of_input)?);
        next = field + 1;
    }
    Ok(profile)
}

/// Half of the fields are null, for which [`Decoder::skip`] is slow.
fn skip(token: &mut Decoder<'_>) -> Result<(), Error> {
    if token.input().get(token.position()) != Some(&CBOR_NULL) {
        return token.skip();
    }
    token.set_position(token.position() + 1);
    Ok(())
}
