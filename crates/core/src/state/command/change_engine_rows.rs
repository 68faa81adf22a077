//! A compare-and-swap transaction on the rows of one engine mount.

use minicbor::{Decode, Encode};

use crate::auth::GuardedBytes;
use crate::engine_row::{EngineRow, LEASE_TABLE, PublicPart, RowId, charge_of};
use crate::limits::LEASES_MAX;
use crate::mount::MountPath;
use crate::state::table::{engine_rows, engine_state, holdings, kv_mounts, leases};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::Timestamp;
use crate::usage::{Owner, Resource};

/// All preconditions are checked before the first change. The proposer limits the number and size of the steps.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ChangeEngineRows {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub mount: [u8; 16],
    /// The path for which the change was authorized. The mount must still be enabled there.
    #[n(1)]
    pub path: Option<MountPath>,
    #[n(2)]
    pub steps: Vec<RowStep>,
    /// Resources that no lease may refer to.
    #[n(3)]
    pub unleased: Vec<String>,
    /// Ignored below feature level `RECORD_OWNERS_SINCE`, as older members do.
    #[n(4)]
    pub charge: Option<RowCharge>,
}

/// Makes the leases and certificates that a transaction adds count towards a quota.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RowCharge {
    #[n(0)]
    pub owner: Owner,
    /// The engine's table of certificates, if it has one.
    #[n(1)]
    pub certificates: Option<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RowStep {
    #[n(0)]
    pub table: u8,
    #[n(1)]
    pub key: String,
    /// The required revision, or `None` if the row must not exist.
    #[n(2)]
    pub expected: Option<u64>,
    #[n(3)]
    pub change: RowChange,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RowChange {
    /// Only checks the revision.
    #[n(0)]
    None,
    #[n(1)]
    Put(#[n(0)] PublicPart, #[n(1)] GuardedBytes),
    #[n(2)]
    Delete,
}

impl ChangeEngineRows {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if let Some(refusal) = self.refusal(now, rows)? {
            return Ok(refusal.outcome());
        }
        let revision = engine_state::next_revision(rows)?;
        for step in &self.steps {
            match &step.change {
                RowChange::None => {}
                RowChange::Put(public, sealed) => {
                    let id = RowId { mount: self.mount, table: step.table, key: step.key.clone() };
                    let charged_to = match step.expected {
                        Some(_) => engine_rows::get(rows, &self.mount, step.table, &step.key)?
                            .and_then(|old| old.charged_to),
                        None => self.owner_of(step).cloned(),
                    };
                    let public = public.clone();
                    let sealed = sealed.clone();
                    let row = EngineRow { id, public, sealed, revision, released_at: None, charged_to };
                    engine_rows::put(rows, &row)?;
                }
                RowChange::Delete => {
                    let found = engine_rows::get(rows, &self.mount, step.table, &step.key)?;
                    found.map_or(Ok(()), |row| engine_rows::remove(rows, &row))?;
                }
            }
        }
        Ok(Effect::Revision(revision).outcome())
    }

    fn refusal(&self, now: Timestamp, rows: &dyn Rows) -> Result<Option<Refusal>, StateFault> {
        let stored = kv_mounts::get(rows, &self.mount)?;
        let mount = stored.as_ref().and_then(|stored| stored.engine_mount());
        let mount =
            mount.filter(|mount| self.path.as_ref().is_none_or(|at| mount.is_enabled() && mount.path == *at));
        let Some(mount) = mount else { return Ok(Some(Refusal::MountNotFound)) };
        for step in &self.steps {
            if engine_rows::get(rows, &self.mount, step.table, &step.key)?.map(|row| row.revision)
                != step.expected
            {
                return Ok(Some(Refusal::EngineRowChanged));
            }
            if let Some(refusal) = step.lease_refusal(mount.is_enabled(), now, rows)? {
                return Ok(Some(refusal));
            }
        }
        for resource in &self.unleased {
            if leases::is_leased(rows, &self.mount, resource)? {
                return Ok(Some(Refusal::EngineRowChanged));
            }
        }
        self.quota_refusal(rows)
    }

    /// Returns the owner of the lease or certificate that a step adds.
    fn owner_of(&self, step: &RowStep) -> Option<&Owner> {
        let charge = self.charge.as_ref().filter(|_| step.expected.is_none())?;
        (step.table == LEASE_TABLE || charge.certificates == Some(step.table)).then_some(&charge.owner)
    }

    fn quota_refusal(&self, rows: &dyn Rows) -> Result<Option<Refusal>, StateFault> {
        let Some(charge) = &self.charge else { return Ok(None) };
        if !holdings::are_kept_for_records(rows)? {
            return Ok(None);
        }
        let added = self.steps.iter().filter_map(|step| match &step.change {
            RowChange::Put(_, sealed) => self.owner_of(step).map(|_| charge_of(step.table, sealed)),
            RowChange::None | RowChange::Delete => None,
        });
        for resource in [Resource::Certificates, Resource::Leases] {
            let growth = added.clone().filter(|(of, _)| *of == resource).map(|(_, amount)| amount).sum();
            if let Some(refusal) = holdings::refusal(rows, resource, &charge.owner, growth, 0)? {
                return Ok(Some(refusal));
            }
        }
        Ok(None)
    }
}

impl RowStep {
    /// Refuses a lease that would miss the release of its mount or owner, because that has already happened.
    fn lease_refusal(
        &self,
        is_mount_enabled: bool,
        now: Timestamp,
        rows: &dyn Rows,
    ) -> Result<Option<Refusal>, StateFault> {
        let RowChange::Put(PublicPart { lease: Some(lease), .. }, _) = &self.change else { return Ok(None) };
        let is_new = self.expected.is_none();
        Ok(match &lease.owner {
            owner if !is_mount_enabled && (is_new || owner.is_some()) => Some(Refusal::MountNotFound),
            Some(owner) if !leases::is_valid_owner(rows, owner, now)? => Some(Refusal::LeaseOwnerEnded),
            _ if is_new && leases::count(rows)? >= LEASES_MAX => Some(Refusal::TooManyLeases),
            _ => None,
        })
    }
}
