//! A membership of an external group belongs to the alias whose auth method reported it.
//!
//! It counts for the entity's other logins only for [`UNCONFIRMED_MAX`] after that method last confirmed it. It then
//! lapses: the group moves from the entity to the alias, where only its restrictions apply to the other logins.

use std::borrow::Cow;

use super::{Alias, Identity, IdentityId};
use crate::time::Seconds;

/// The feature level from which an alias records when its groups were confirmed, and which of them have lapsed.
pub const CONFIRMED_GROUPS_SINCE: u32 = 18;
/// Long enough for a weekly sign-on, and for the repair of a directory.
pub const UNCONFIRMED_MAX: Seconds = Seconds::new(7 * 86_400);

impl Alias {
    #[must_use]
    pub fn lapsed_groups(&self) -> &[IdentityId] {
        self.lapsed_groups.as_deref().unwrap_or_default()
    }
}

impl Identity {
    /// Whether the entity has several logins.
    #[must_use]
    pub fn is_linked(&self) -> bool {
        self.aliases.len() > 1
    }

    pub fn lapsed_groups(&self) -> impl Iterator<Item = IdentityId> {
        self.aliases.iter().flat_map(Alias::lapsed_groups).copied()
    }

    pub fn alias_at_mut(&mut self, mount_accessor: &str) -> Option<&mut Alias> {
        self.aliases.iter_mut().find(|alias| alias.mount_accessor.as_str() == mount_accessor)
    }

    /// Ends a membership, even one that has lapsed.
    pub fn leave_group(&mut self, group: IdentityId) {
        self.groups.remove(&group);
        for alias in &mut self.aliases {
            alias.lapsed_groups.iter_mut().for_each(|groups| groups.retain(|id| *id != group));
            alias.lapsed_groups.take_if(|groups| groups.is_empty());
        }
    }

    /// Moves a group to the alias that reported it. Without such an alias, the membership ends.
    pub fn lapse_group(&mut self, group: IdentityId, mount_accessor: &str) {
        self.leave_group(group);
        if let Some(alias) = self.alias_at_mut(mount_accessor) {
            alias.lapsed_groups.get_or_insert_default().push(group);
        }
    }

    /// Returns the part of the record that the MAC covers. The encryption of the aliases authenticates the rest, so that a
    /// release which skips those fields can still verify the record in a backup.
    pub(super) fn signed_part(&self) -> Cow<'_, Identity> {
        if self.aliases.iter().all(|alias| alias.confirmed_at.is_none() && alias.lapsed_groups.is_none()) {
            return Cow::Borrowed(self);
        }
        let mut signed = self.clone();
        for alias in &mut signed.aliases {
            alias.confirmed_at = None;
            alias.lapsed_groups = None;
        }
        Cow::Owned(signed)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::identity::{AliasName, IdentityKind, IdentityName};
    use crate::service_token::TokenText;
    use crate::time::Timestamp;

    const GROUP: IdentityId = IdentityId::from_bytes([2; 16]);

    fn ada() -> Identity {
        let id = IdentityId::from_bytes([1; 16]);
        let accessor = TokenText::parse("ldap").unwrap();
        let alias = Alias::new(id, accessor, AliasName::parse("ada").unwrap(), Timestamp::EPOCH);
        let name = IdentityName::parse("ada").unwrap();
        Identity { aliases: vec![alias], ..Identity::new(IdentityKind::Entity, id, name, Timestamp::EPOCH) }
    }

    #[test]
    fn the_mac_is_that_of_a_release_without_these_fields() {
        let mut later = ada();
        later.lapse_group(GROUP, "ldap");
        later.aliases[0].confirmed_at = Some(Timestamp::from_unix_ms(5));
        assert_eq!(later.mac_input().unwrap(), ada().mac_input().unwrap());
        let encoded = hex::encode(minicbor::to_vec(&later.aliases[0]).unwrap());
        let added = format!("f6058150{}", "02".repeat(16));
        assert!(encoded.starts_with("8f") && encoded.ends_with(&added), "{encoded}");
    }

    #[test]
    fn leaving_a_lapsed_group_leaves_no_trace() {
        let mut entity = Identity { groups: [GROUP].into(), ..ada() };
        entity.lapse_group(GROUP, "ldap");
        assert!(entity.groups.is_empty() && entity.lapsed_groups().eq([GROUP]));
        entity.leave_group(GROUP);
        assert_eq!(entity, ada());
    }
}
