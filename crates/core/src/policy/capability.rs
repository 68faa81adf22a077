//! The capabilities of Vault's policy language.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    Create,
    Delete,
    /// Overrides all other capabilities on the same path.
    Deny,
    List,
    Patch,
    Read,
    /// Lists a KV folder recursively, as in OpenBao.
    Scan,
    /// Required on privileged paths, in addition to the operation's own capability.
    Sudo,
    Update,
}

impl Capability {
    /// Every capability and its name, in the order in which clients expect them.
    pub const ALL: [(Capability, &'static str); 9] = [
        (Capability::Create, "create"),
        (Capability::Delete, "delete"),
        (Capability::Deny, "deny"),
        (Capability::List, "list"),
        (Capability::Patch, "patch"),
        (Capability::Read, "read"),
        (Capability::Scan, "scan"),
        (Capability::Sudo, "sudo"),
        (Capability::Update, "update"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<Capability> {
        Capability::ALL.iter().find(|(_, name)| *name == text).map(|(capability, _)| *capability)
    }

    pub(super) fn name(self) -> &'static str {
        Capability::ALL.iter().find(|(capability, _)| *capability == self).map_or("", |(_, name)| name)
    }

    const fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// The capabilities that a rule grants or a request requires.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct CapabilitySet(u16);

impl CapabilitySet {
    #[must_use]
    pub const fn of(capabilities: &[Capability]) -> CapabilitySet {
        let mut bits = 0;
        let mut left = capabilities;
        while let [first, rest @ ..] = left {
            bits |= first.bit();
            left = rest;
        }
        CapabilitySet(bits)
    }

    #[must_use]
    pub const fn union(self, other: CapabilitySet) -> CapabilitySet {
        CapabilitySet(self.0 | other.0)
    }

    pub(super) const fn intersection(self, other: CapabilitySet) -> CapabilitySet {
        CapabilitySet(self.0 & other.0)
    }

    pub(super) const fn without(self, other: CapabilitySet) -> CapabilitySet {
        CapabilitySet(self.0 & !other.0)
    }

    /// Whether all `needed` capabilities are granted. An empty requirement is denied.
    #[must_use]
    pub fn allows(self, needed: CapabilitySet) -> bool {
        needed.0 != 0 && !self.denies() && self.0 & needed.0 == needed.0
    }

    /// Whether anything is granted.
    #[must_use]
    pub fn allows_any(self) -> bool {
        self.0 != 0 && !self.denies()
    }

    /// Returns the sorted names, or `["deny"]` if nothing is granted.
    #[must_use]
    pub fn names(self) -> Vec<&'static str> {
        if !self.allows_any() {
            return vec!["deny"];
        }
        Capability::ALL
            .iter()
            .filter(|(capability, _)| self.has(*capability))
            .map(|(_, name)| *name)
            .collect()
    }

    pub(super) fn denies(self) -> bool {
        self.has(Capability::Deny)
    }

    pub(super) fn has(self, capability: Capability) -> bool {
        self.0 & capability.bit() != 0
    }
}

impl From<Capability> for CapabilitySet {
    fn from(capability: Capability) -> CapabilitySet {
        CapabilitySet(capability.bit())
    }
}

impl fmt::Debug for CapabilitySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}
