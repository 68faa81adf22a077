//! Entries in the registry of database accounts, which keeps two features from managing the same one.

/// An item that depends on the password of a database account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountUse {
    /// Such as `static role "app"`.
    pub item: String,
    /// Whether the item rotates the password on a schedule. Otherwise it logs in with it.
    pub rotates: bool,
}
