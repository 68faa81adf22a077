//! The stored type of an auth method.

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::SettingKind;

const TYPE_NAME_BYTES_MAX: usize = 15;

/// The methods that are stored as their position in this list. Never reorder it.
const NUMBERED: [AuthMethod; 6] = [
    AuthMethod::Token,
    AuthMethod::AppRole,
    AuthMethod::Jwt,
    AuthMethod::Kubernetes,
    AuthMethod::UserPass,
    AuthMethod::Certificate,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthMethod {
    Token,
    AppRole,
    /// Includes interactive OpenID Connect sign-in.
    Jwt,
    Kubernetes,
    UserPass,
    Certificate,
    /// Any other method. It stores [`MethodRole`](super::MethodRole) and [`MethodData`](super::MethodData) rows.
    Named(MethodName),
}

/// The type of an auth method, such as `ldap`, padded with zeros.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MethodName([u8; TYPE_NAME_BYTES_MAX]);

impl MethodName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

impl AuthMethod {
    /// For constants, in which a name of more than 15 bytes fails to compile.
    #[must_use]
    pub const fn named(name: &str) -> AuthMethod {
        let mut bytes = [0; TYPE_NAME_BYTES_MAX];
        bytes.split_at_mut(name.len()).0.copy_from_slice(name.as_bytes());
        AuthMethod::Named(MethodName(bytes))
    }

    /// Returns the kind of the method's login roles or users, and the token metadata key that names one.
    #[must_use]
    pub const fn role_kind(self) -> Option<(SettingKind, &'static str)> {
        Some(match self {
            AuthMethod::Token => return None,
            AuthMethod::AppRole => (SettingKind::AppRole, "role_name"),
            AuthMethod::Jwt => (SettingKind::JwtRole, "role"),
            AuthMethod::Kubernetes => (SettingKind::KubernetesRole, "role"),
            AuthMethod::UserPass => (SettingKind::User, "username"),
            AuthMethod::Certificate => (SettingKind::CertificateRole, "cert_name"),
            AuthMethod::Named(_) => (SettingKind::MethodRole, "role"),
        })
    }

    /// Whether clients with different aliases can log in with one role.
    #[must_use]
    pub const fn has_shared_roles(self) -> bool {
        !matches!(self, AuthMethod::Token | AuthMethod::AppRole | AuthMethod::UserPass)
    }
}

impl<C> Encode<C> for AuthMethod {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        if let AuthMethod::Named(name) = self {
            return e.str(name.as_str())?.ok();
        }
        let number = NUMBERED.iter().position(|method| method == self);
        e.encode(number.ok_or_else(|| encode::Error::message("auth method without a number"))?)?.ok()
    }
}

impl<C> Decode<'_, C> for AuthMethod {
    fn decode(d: &mut Decoder<'_>, _: &mut C) -> Result<AuthMethod, decode::Error> {
        if d.datatype()? == Type::String {
            let name = d.str()?;
            let is_valid = name.len() <= TYPE_NAME_BYTES_MAX && !name.contains('\0');
            let method = is_valid.then(|| AuthMethod::named(name));
            return method.ok_or_else(|| decode::Error::message("invalid auth method type"));
        }
        let number = d.i64()?;
        let method = usize::try_from(number).ok().and_then(|index| NUMBERED.get(index));
        method.copied().ok_or_else(|| decode::Error::unknown_variant(number))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::auth::{
        AuthName, ClusterSetting, GuardedBytes, MethodData, MethodRole, TokenSettings, UserMapping,
    };

    #[test]
    fn encoding_is_stable() {
        for (method, bytes) in [
            (AuthMethod::Token, &[0][..]),
            (AuthMethod::AppRole, &[1]),
            (AuthMethod::Jwt, &[2]),
            (AuthMethod::Kubernetes, &[3]),
            (AuthMethod::UserPass, &[4]),
            (AuthMethod::Certificate, &[5]),
            (AuthMethod::named("ldap"), b"\x64ldap"),
        ] {
            assert_eq!(minicbor::to_vec(method).unwrap(), bytes);
            assert_eq!(decode::<AuthMethod>(bytes).unwrap(), method);
        }
        for invalid in [&[6][..], b"\x62a\0", b"\x70sixteen-letters!"] {
            assert!(decode::<AuthMethod>(invalid).is_err());
        }
    }

    #[test]
    fn encoding_of_rows_is_stable() {
        let token = TokenSettings::default();
        let data = GuardedBytes::new(vec![7]);
        let role = MethodRole {
            token,
            summary: "a".to_owned(),
            is_for_people: true,
            has_groups: false,
            data: data.clone(),
        };
        let encoded = |setting| hex::encode(minicbor::to_vec::<ClusterSetting>(setting).unwrap());
        assert_eq!(encoded(ClusterSetting::MethodRole(role)), "82108185838080f46161f5f44107");
        assert_eq!(encoded(ClusterSetting::MethodData(MethodData { data })), "821181814107");
        let user = UserMapping { groups: vec![AuthName::parse("a").unwrap()], ..UserMapping::default() };
        assert_eq!(encoded(ClusterSetting::UserMapping(user)), "82178182828080816161");
    }
}
