//! Cluster membership: initial formation, operator changes, reconciliation by the leader, and election eligibility.

mod change;
mod eligibility;
mod formation;
pub(crate) mod reconciler;

pub(crate) use change::MembershipChanger;
pub(crate) use eligibility::update_eligibility;
pub(crate) use formation::form;
