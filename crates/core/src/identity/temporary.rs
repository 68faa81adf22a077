//! Roles that an entity or group has for a limited time.
//!
//! They are kept apart from the lasting roles, which clients read and write back. A grant stays in the record after its
//! end, so that a project's owners can look up what was read.

use minicbor::{Decode, Encode};

use super::{Identity, IdentityId};
use crate::name::RoleName;
use crate::time::Timestamp;

/// The feature level of temporary grants.
pub(crate) const TEMPORARY_SINCE: u32 = 17;
/// The most grants, running or ended, that one entity or group keeps.
const GRANTS_MAX: usize = 64;
/// One project's share of them.
const PROJECT_GRANTS_MAX: usize = 16;
/// The most names that an environment can have during one grant.
const PATHS_MAX: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TemporaryGrant {
    #[n(0)]
    pub id: IdentityId,
    #[n(1)]
    pub role: RoleName,
    /// The ID of the project.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub project: [u8; 16],
    #[n(3)]
    pub given_at: Timestamp,
    #[n(4)]
    pub ends_at: Timestamp,
    /// The login or token of the owner or admin.
    #[n(5)]
    pub given_by: String,
    #[n(6)]
    pub reason: String,
    /// How often cluster time had been rewound. The next rewind ends the grant without having to sign the record again.
    #[n(7)]
    pub rewinds: u64,
    /// Whether it was ended by something other than time.
    #[n(8)]
    pub is_ended: bool,
    #[n(9)]
    pub can_write: bool,
    /// The full paths under which the audit log has the environment, each with the time from which it applies.
    #[n(10)]
    pub paths: Vec<(Timestamp, String)>,
}

/// Every grant that could make room for a new one is still running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a person or group can have {GRANTS_MAX} temporary grants at once, and {PROJECT_GRANTS_MAX} in one project; end one"
)]
pub struct TooManyGrants;

impl TemporaryGrant {
    /// `rewinds` is the cluster's current count.
    #[must_use]
    pub fn is_running(&self, now: Timestamp, rewinds: u64) -> bool {
        !self.is_ended && now < self.ends_at && self.rewinds == rewinds
    }

    /// Does nothing if the grant is over.
    pub fn end(&mut self, now: Timestamp) {
        if !self.is_ended && now < self.ends_at {
            self.is_ended = true;
            self.ends_at = now;
        }
    }

    /// Notes that the environment or project at the full path `from` is renamed. A grant that cannot record another name
    /// ends, because its reads could no longer be listed.
    pub fn follow_rename(&mut self, from: &str, to: &str, now: Timestamp) {
        let rest = self.paths.last().and_then(|(_, path)| path.strip_prefix(from));
        let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with('/')) else { return };
        let path = format!("{to}{rest}");
        if self.paths.len() < PATHS_MAX {
            self.paths.push((now, path));
        } else {
            self.end(now);
        }
    }
}

impl Identity {
    /// Includes the grants that have ended.
    #[must_use]
    pub fn temporary_grants(&self) -> &[TemporaryGrant] {
        self.temporary.as_deref().unwrap_or_default()
    }

    pub fn end_temporary_grants(&mut self, now: Timestamp, is_selected: impl Fn(&TemporaryGrant) -> bool) {
        for grant in self.temporary.iter_mut().flatten().filter(|grant| is_selected(grant)) {
            grant.end(now);
        }
    }

    /// Replaces a running grant of the same role. The oldest ended grants make room.
    pub fn add_temporary_grant(&mut self, new: TemporaryGrant) -> Result<(), TooManyGrants> {
        self.end_temporary_grants(new.given_at, |old| old.role == new.role);
        let grants = self.temporary.get_or_insert_default();
        for (project, max) in [(Some(new.project), PROJECT_GRANTS_MAX), (None, GRANTS_MAX)] {
            let counts = |old: &TemporaryGrant| project.is_none_or(|project| old.project == project);
            while grants.iter().filter(|old| counts(old)).count() >= max {
                let ended =
                    grants.iter().position(|old| counts(old) && !old.is_running(new.given_at, new.rewinds));
                grants.remove(ended.ok_or(TooManyGrants)?);
            }
        }
        grants.push(new);
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::identity::{IdentityKind, IdentityName};

    const fn at(ms: u64) -> Timestamp {
        Timestamp::from_unix_ms(ms)
    }

    fn grant(role: &str, project: u8, from: u64) -> TemporaryGrant {
        TemporaryGrant {
            id: IdentityId::from_bytes([1; 16]),
            role: RoleName::parse(role).unwrap(),
            project: [project; 16],
            given_at: at(from),
            ends_at: at(from + 10),
            given_by: "b".to_owned(),
            reason: "c".to_owned(),
            rewinds: 3,
            is_ended: false,
            can_write: true,
            paths: vec![(at(from), "/a/b".to_owned())],
        }
    }

    fn person() -> Identity {
        Identity::new(IdentityKind::Entity, IdentityId::from_bytes([2; 16]), IdentityName::default(), at(0))
    }

    #[test]
    fn encoding_is_stable_and_under_the_mac() {
        let id = "01".repeat(16);
        let expected = format!("f6818b50{id}616150{id}020c6162616303f4f5818202642f612f62");
        let mut person = person();
        person.add_temporary_grant(grant("a", 1, 2)).unwrap();
        let signed = hex::encode(person.mac_input().unwrap());
        assert!(signed.ends_with(&expected), "{signed}");
        assert_eq!(minicbor::to_vec(&person).unwrap().first(), Some(&0x96), "it is field 21");
    }

    #[test]
    fn ends_with_time_a_rewind_or_a_new_grant() {
        let first = grant("a", 1, 0);
        assert!(first.is_running(at(9), 3));
        assert!(!first.is_running(at(10), 3) && !first.is_running(at(9), 4));
        let mut person = person();
        person.add_temporary_grant(first).unwrap();
        person.add_temporary_grant(grant("a", 1, 5)).unwrap();
        let ends = person.temporary_grants().iter().map(|grant| (grant.ends_at, grant.is_running(at(1), 3)));
        assert_eq!(Vec::from_iter(ends), [(at(5), false), (at(15), true)]);
    }

    #[test]
    fn a_project_makes_room_among_its_own_ended_grants() {
        let mut person = person();
        person.add_temporary_grant(grant("other", 2, 0)).unwrap();
        for number in 0..PROJECT_GRANTS_MAX {
            person.add_temporary_grant(grant(&format!("r{number}"), 1, 20)).unwrap();
        }
        assert_eq!(person.add_temporary_grant(grant("new", 1, 29)), Err(TooManyGrants));
        person.add_temporary_grant(grant("new", 1, 30)).unwrap();
        let oldest = person.temporary_grants().iter().take(2).map(|grant| grant.role.as_str());
        assert_eq!(Vec::from_iter(oldest), ["other", "r1"]);
    }
}
