//! The targets of the calls under `identity/`.

use crate::identity::IdentityKind;

/// How a request path selects an entity, group or alias.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// The path names no record. A write selects one through its body.
    Body,
    /// Not validated: a malformed ID matches no record.
    Id(String),
    Name(String),
}

/// The path of a record. With an empty ID or name, the path of the list of those.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityPath {
    pub kind: IdentityKind,
    pub selector: Selector,
}

impl IdentityPath {
    /// `suffix` is `-alias` for aliases, and otherwise empty.
    pub(super) fn path(&self, suffix: &str) -> String {
        let kind = self.kind.as_str();
        match &self.selector {
            Selector::Body => format!("identity/{kind}{suffix}"),
            Selector::Id(id) => format!("identity/{kind}{suffix}/id/{id}"),
            Selector::Name(name) => format!("identity/{kind}{suffix}/name/{name}"),
        }
    }
}
