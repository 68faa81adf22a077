//! The form in which `run` caches a read: its plan and its secrets, before overrides and expansion.

use anyhow::Context;
use hyperion_vault_engine::secret_json;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::resolver::Plan;
use super::secrets::Secrets;
use super::{Naming, Snapshot, Sources, references};
use crate::collection::{Collection, Outline};

/// A JSON document without values, followed by the values that it describes.
pub(crate) type Parts = Vec<Zeroizing<Vec<u8>>>;

#[derive(Serialize, Deserialize)]
struct Index {
    plan: Plan,
    mount: String,
    named: Vec<Outline>,
    layers: Vec<Outline>,
}

impl Snapshot {
    pub(crate) fn to_parts(&self) -> anyhow::Result<Parts> {
        let mut parts = Parts::new();
        let mut outline = |collections: &[Collection]| -> Vec<Outline> {
            collections.iter().map(|collection| collection.take_apart(&mut parts)).collect()
        };
        let index = Index {
            plan: self.plan.clone(),
            mount: self.secrets.mount.clone(),
            named: outline(&self.secrets.named),
            layers: outline(&self.secrets.collections),
        };
        parts.insert(0, secret_json::to_vec(&index)?);
        Ok(parts)
    }
}

impl Sources {
    /// Like [`Sources::read`], without a request. The overrides are today's.
    pub(crate) fn read_parts(mut self, parts: Parts) -> anyhow::Result<Snapshot> {
        let (plan, mut secrets) = parse(parts).context("its entry is damaged")?;
        let values = self.merge(&plan, &mut secrets, Naming::Variables)?;
        let values = Ok(references::expand(values, &self, &secrets)?);
        Ok(Snapshot { sources: self, secrets, plan, values, is_temporary: false })
    }
}

fn parse(parts: Parts) -> Option<(Plan, Secrets)> {
    let mut parts = parts.into_iter();
    let Index { plan, mount, named, layers } = serde_json::from_slice(&parts.next()?).ok()?;
    let mut assemble = |outlines: Vec<Outline>| -> Option<Vec<Collection>> {
        outlines.into_iter().map(|outline| outline.assemble(&mut parts)).collect()
    };
    Some((plan, Secrets { mount, named: assemble(named)?, collections: assemble(layers)? }))
}
