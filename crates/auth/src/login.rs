//! The input and the result of a login.

use std::net::IpAddr;

use hyperion_vault_core::auth::{AppRoleId, AuthName, GuardedBytes, TokenSettings};
use hyperion_vault_core::identity::DirectoryAccount;
use hyperion_vault_core::service_token::{Accessor, LoginClaims, TokenMetadata};
use hyperion_vault_engine::fields::Fields;
use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use crate::SignOnCallback;

/// The client's certificate chain from the TLS handshake, leaf first.
pub type PresentedCertificates = [CertificateDer<'static>];

pub enum Credential<'a> {
    /// From [`Route::LOGIN`](crate::Route::LOGIN).
    Request { fields: &'a Fields<'a>, client: IpAddr, certificates: &'a PresentedCertificates },
    /// From [`Route::PASSWORD_LOGIN`](crate::Route::PASSWORD_LOGIN) or the web UI. The password is not empty. Lockouts
    /// ignore only the case of the name, so a method must not accept other spellings.
    Password { name: &'a str, password: Zeroizing<String> },
    /// From [`Route::FINISH_SIGN_ON`](crate::Route::FINISH_SIGN_ON) or the web UI.
    SignOn(SignOnCallback<'a>),
}

/// Identifies the client's entity within a mount.
#[derive(Default)]
pub struct Alias {
    pub name: String,
    /// Whether the token's metadata becomes the alias metadata.
    pub has_metadata: bool,
    /// A person's entity doesn't expire, because secrets may be stored under its ID.
    pub is_person: bool,
}

/// A client whose credential was accepted.
#[derive(Default)]
pub struct Verified {
    /// The stored login role or user. The token is valid only while it exists.
    pub role: AuthName,
    pub alias: Alias,
    /// Names the client in the audit log, after the mount.
    pub subject: String,
    /// Follows the mount in the token's display name.
    pub display_name: Option<String>,
    /// The host adds the name of the role.
    pub metadata: Vec<(String, String)>,
    /// The client's groups at its identity provider, or `None` if the method knows no groups.
    pub groups: Option<Vec<String>>,
    pub token: TokenSettings,
    /// Whether the client may get a token that is bound to other addresses than its own.
    pub may_delegate: bool,
    /// The client's certificate chain in DER, if the token must record it for renewals.
    pub certificates: Option<Vec<GuardedBytes>>,
    /// What [`Method::check_renewal`](crate::Method::check_renewal) needs to apply the role's conditions again.
    pub claims: LoginClaims,
    /// A secret ID of which one use is spent in the same log entry.
    pub secret_id: Option<(AppRoleId, Accessor)>,
    /// Selects the entity in place of the alias name, if a directory has a permanent ID for the client.
    pub account: Option<DirectoryAccount>,
    /// Further names of the client, under which an alias may have been created before its first login.
    pub other_names: Vec<String>,
    /// Whether `groups` may be incomplete, because they were read with fewer rights than at a login.
    pub has_partial_groups: bool,
    /// Set by the host: the client's user mapping, and the number of groups that it appended to `groups`.
    pub user_mapping: Option<(AuthName, usize)>,
    /// The email address that would be the client's name if its issuer had verified it.
    pub unverified_address: Option<String>,
}

/// Follows an unverified address in a name, so that it matches nothing that was meant for the address's owner.
pub const UNVERIFIED_MARK: &str = "~unverified-";

impl Verified {
    /// Replaces the client's name in its alias, its token and the audit log.
    pub fn rename(&mut self, name: String) {
        self.alias.name.clone_from(&name);
        self.subject.clone_from(&name);
        self.display_name = Some(name);
    }
}

/// An earlier login, whose account is checked again without its credential.
#[derive(Clone, Copy)]
pub struct Recheck<'a> {
    pub metadata: &'a TokenMetadata,
    pub reason: RecheckReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecheckReason {
    Renewal,
    /// The login has been waiting for its code.
    SecondFactor,
    /// A lockout after wrong passwords does not count here, because anyone can cause one.
    Session,
    /// The person uses another of their logins. The state of this account's password does not count.
    LinkedLogin,
}

/// The `detail` of a refused [`Recheck`] if the account cannot be read without its credential.
pub const UNREADABLE_ACCOUNT: &str = "account not readable";
