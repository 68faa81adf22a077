//! Linking the logins of one person, and notices about who gets which rights.

use serde::{Deserialize, Serialize};

/// Response header, sent once for each effect of a change that its caller may not expect. The text is percent-encoded.
pub const NOTICE_HEADER: &str = "x-vault-notice";
/// Response header with the full name of a person whom a request has changed, once for each. It is percent-encoded.
pub const PERSON_HEADER: &str = "x-vault-person";

/// `POST /v1/admin/people/link`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkRequest {
    /// `METHOD/NAME` of the login whose entity remains.
    pub name: String,
    /// `METHOD/NAME` of the other login.
    pub other: String,
    /// Records that they are different people, instead of linking them.
    #[serde(default)]
    pub different: bool,
}
