//! What may be done with a path of the API, in the words of Vault's policies.

use std::fmt;

/// One of them, in the order of their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    Create,
    Delete,
    /// Nothing, whatever else is granted for the same path.
    Deny,
    List,
    Patch,
    Read,
    /// Needed beside the others where a path is only for administrators.
    Sudo,
    Update,
}

impl Capability {
    /// Every capability and its name, in the order in which clients expect them.
    pub const ALL: [(Capability, &'static str); 8] = [
        (Capability::Create, "create"),
        (Capability::Delete, "delete"),
        (Capability::Deny, "deny"),
        (Capability::List, "list"),
        (Capability::Patch, "patch"),
        (Capability::Read, "read"),
        (Capability::Sudo, "sudo"),
        (Capability::Update, "update"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<Capability> {
        Capability::ALL.iter().find(|(_, name)| *name == text).map(|(capability, _)| *capability)
    }

    const fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// Some capabilities: what a rule grants, or what a call takes.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct CapabilitySet(u8);

impl CapabilitySet {
    #[must_use]
    pub const fn of(capabilities: &[Capability]) -> CapabilitySet {
        let (mut bits, mut left) = (0, capabilities);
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

    /// Whether everything that is needed is granted here. To need nothing isn't enough.
    #[must_use]
    pub fn allows(self, needed: CapabilitySet) -> bool {
        needed.0 != 0 && !self.denies() && self.0 & needed.0 == needed.0
    }

    /// Whether anything is granted.
    #[must_use]
    pub fn allows_something(self) -> bool {
        self.0 != 0 && !self.denies()
    }

    /// The names, sorted; `deny` alone where nothing is granted.
    #[must_use]
    pub fn names(self) -> Vec<&'static str> {
        if !self.allows_something() {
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

    fn has(self, capability: Capability) -> bool {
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
