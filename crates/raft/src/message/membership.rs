//! The wire format of membership changes.

use hyperion_vault_cluster::{MemberChange, MembershipError};

use super::frame::{WireMessage, impl_wire_message};
use super::leader::LeaderResponse;

impl_wire_message!(MemberChange);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberChangeResponse {
    Done,
    Refused(MembershipError),
    /// The target is not the leader, so the request had no effect.
    NotLeader {
        leader: Option<u64>,
    },
    /// The outcome is unknown.
    Unavailable(String),
}

/// On the wire, a refusal is an `Err` inside `LeaderResponse::Done`.
impl WireMessage for MemberChangeResponse {
    type Record = LeaderResponse<Result<(), MembershipError>>;

    fn into_record(self) -> Self::Record {
        match self {
            MemberChangeResponse::Done => LeaderResponse::Done(Ok(())),
            MemberChangeResponse::Refused(error) => LeaderResponse::Done(Err(error)),
            MemberChangeResponse::NotLeader { leader } => LeaderResponse::NotLeader { leader },
            MemberChangeResponse::Unavailable(reason) => LeaderResponse::Unavailable(reason),
        }
    }

    fn from_record(record: Self::Record) -> Result<MemberChangeResponse, &'static str> {
        Ok(match record {
            LeaderResponse::Done(Ok(())) => MemberChangeResponse::Done,
            LeaderResponse::Done(Err(error)) => MemberChangeResponse::Refused(error),
            LeaderResponse::NotLeader { leader } => MemberChangeResponse::NotLeader { leader },
            // `Refused` is sent only for proposals, so treat it as an unknown outcome here.
            LeaderResponse::Unavailable(reason) | LeaderResponse::Refused(reason) => {
                MemberChangeResponse::Unavailable(reason)
            }
        })
    }
}
