//! Encoding of the cluster membership in log entries, the state file and snapshots.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use super::Stored;
use super::log_id::LogIdRecord;
use crate::identity::Boot;
use crate::types::MemberNode;
use crate::types::{Membership, StoredMembership};

#[derive(Debug, Encode, Decode)]
pub(crate) struct MembershipRecord {
    /// One voter set, or two during joint consensus.
    #[n(0)]
    voters: Vec<Vec<u64>>,
    /// All members, including learners.
    #[n(1)]
    members: Vec<MemberRecord>,
}

#[derive(Debug, Encode, Decode)]
struct MemberRecord {
    #[n(0)]
    id: u64,
    /// `host:port` of the member's Raft listener.
    #[n(1)]
    address: String,
    /// The member's last admitted boot.
    #[n(2)]
    boot: Option<Boot>,
    /// Whether the member is a voter or awaits promotion. Absent in older records.
    #[n(3)]
    votes: Option<bool>,
}

impl MemberRecord {
    fn new(id: u64, node: &MemberNode) -> MemberRecord {
        MemberRecord { id, address: node.address.clone(), boot: node.boot, votes: Some(node.votes) }
    }
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> MembershipRecord {
        let voters = membership.get_joint_config().iter().map(|set| set.iter().copied().collect());
        let members = membership.nodes().map(|(id, node)| MemberRecord::new(*id, node));
        MembershipRecord { voters: voters.collect(), members: members.collect() }
    }
}

impl TryFrom<MembershipRecord> for Membership {
    type Error = &'static str;

    fn try_from(record: MembershipRecord) -> Result<Membership, &'static str> {
        if record.voters.is_empty() && record.members.is_empty() {
            // `Membership::new` rejects the empty membership that precedes cluster formation.
            return Ok(Membership::default());
        }
        let voters: Vec<BTreeSet<u64>> = record.voters.into_iter().map(BTreeSet::from_iter).collect();
        let members = record.members.into_iter().map(|member| {
            let votes = member.votes.unwrap_or_else(|| voters.iter().any(|set| set.contains(&member.id)));
            (member.id, MemberNode { address: member.address, boot: member.boot, votes })
        });
        let members = BTreeMap::from_iter(members);
        Membership::new(voters, members).map_err(|_| "invalid voter set")
    }
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct StoredMembershipRecord {
    /// The entry that introduced this membership, if any.
    #[n(0)]
    log_id: Option<LogIdRecord>,
    #[n(1)]
    membership: MembershipRecord,
}

impl From<&StoredMembership> for StoredMembershipRecord {
    fn from(stored: &StoredMembership) -> StoredMembershipRecord {
        StoredMembershipRecord {
            log_id: stored.log_id().as_ref().map(LogIdRecord::from),
            membership: stored.membership().into(),
        }
    }
}

impl TryFrom<StoredMembershipRecord> for StoredMembership {
    type Error = &'static str;

    fn try_from(record: StoredMembershipRecord) -> Result<StoredMembership, &'static str> {
        let membership = record.membership.try_into()?;
        Ok(StoredMembership::new(record.log_id.map(Into::into), membership))
    }
}

impl Stored for StoredMembership {
    type Record = StoredMembershipRecord;
    const NAME: &'static str = "membership";
    const KIND: u32 = 3;

    fn to_record(&self) -> StoredMembershipRecord {
        self.into()
    }

    fn from_record(record: StoredMembershipRecord) -> Result<StoredMembership, &'static str> {
        record.try_into()
    }
}
