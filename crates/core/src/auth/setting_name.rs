//! Typed names and API paths of the roles, users, groups and configurations below an auth mount.

use std::marker::PhantomData;

use super::{
    AppRole, AuthName, CertificateConfig, CertificateRole, ClusterSetting, Crl, Group, JwtConfig, JwtRole,
    KubernetesConfig, KubernetesRole, MethodData, MethodRole, SettingKind, TokenRole, User, UserMapping,
};
use crate::short_text::ShortTextError;

/// One kind of setting below an auth mount.
pub trait MethodSetting: Sized + Send + Sync {
    const KIND: SettingKind;
    /// The path segment after the mount.
    const SEGMENT: &str;
    fn from_setting(setting: ClusterSetting) -> Option<Self>;
    fn into_setting(self) -> ClusterSetting;
}

macro_rules! method_settings {
    ($($name:ident $segment:literal,)+) => {
        $(impl MethodSetting for $name {
            const KIND: SettingKind = SettingKind::$name;
            const SEGMENT: &str = $segment;

            fn from_setting(setting: ClusterSetting) -> Option<$name> {
                match setting {
                    ClusterSetting::$name(setting) => Some(setting),
                    _ => None,
                }
            }

            fn into_setting(self) -> ClusterSetting {
                ClusterSetting::$name(self)
            }
        })+
    };
}

method_settings! {
    AppRole "role",
    CertificateConfig "config",
    CertificateRole "certs",
    Crl "crls",
    Group "group",
    JwtConfig "config",
    JwtRole "role",
    KubernetesConfig "config",
    KubernetesRole "role",
    MethodData "config",
    MethodRole "role",
    TokenRole "roles",
    User "users",
    UserMapping "users",
}

/// The canonical name of a setting of kind `S`.
#[derive(Debug, Clone)]
pub struct SettingName<S> {
    mount: AuthName,
    name: AuthName,
    kind: PhantomData<S>,
}

impl<S: MethodSetting> SettingName<S> {
    /// User names are converted to lower case. All other names are case-sensitive.
    ///
    /// # Errors
    /// [`ShortTextError`] if the name is empty or invalid.
    pub fn parse(mount: AuthName, name: &str) -> Result<SettingName<S>, ShortTextError> {
        let name = match S::KIND {
            _ if name.is_empty() => return Err(ShortTextError::Empty),
            SettingKind::User => AuthName::parse(&name.to_lowercase())?,
            _ => AuthName::parse(name)?,
        };
        Ok(SettingName { mount, name, kind: PhantomData })
    }

    /// Names a mount's configuration, or the collection of its roles, users or groups.
    #[must_use]
    pub fn for_mount(mount: AuthName) -> SettingName<S> {
        SettingName { mount, name: AuthName::default(), kind: PhantomData }
    }

    #[must_use]
    pub fn mount(&self) -> &AuthName {
        &self.mount
    }

    #[must_use]
    pub fn name(&self) -> &AuthName {
        &self.name
    }

    pub(crate) fn path(&self) -> String {
        match self.name.as_str() {
            "" => format!("auth/{}/{}", self.mount, S::SEGMENT),
            name => format!("auth/{}/{}/{name}", self.mount, S::SEGMENT),
        }
    }
}
