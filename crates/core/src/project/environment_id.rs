//! The permanent IDs of environments.
//!
//! A new environment gets a random ID. One from before IDs derives it from its write role, until the record is next written.
//!
//! The record's encryption authenticates stored IDs, and its MAC leaves them out. So an earlier release can skip them and
//! still verify a backup.

use std::fmt;

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use super::{Environment, Project, ProjectId};

/// Survives renames of the environment and its project. A later environment of the same name has another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct EnvironmentId(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl EnvironmentId {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> EnvironmentId {
        EnvironmentId(bytes)
    }

    fn derive(project: &ProjectId, environment: &Environment) -> EnvironmentId {
        let input = [b"environment".as_slice(), project, environment.write_role.as_str().as_bytes()].concat();
        let digest: [u8; 32] = Sha256::digest(input).into();
        EnvironmentId(digest.first_chunk().copied().unwrap_or_default())
    }
}

impl fmt::Display for EnvironmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl Project {
    #[must_use]
    pub fn id_of(&self, environment: &Environment) -> EnvironmentId {
        environment.id.unwrap_or_else(|| EnvironmentId::derive(&self.id, environment))
    }

    #[must_use]
    pub fn environment_with(&self, id: EnvironmentId) -> Option<&Environment> {
        self.environments.iter().find(|environment| self.id_of(environment) == id)
    }

    /// Writes every ID into its environment. Call this before a change that may replace a role.
    pub fn fix_ids(&mut self) {
        for environment in &mut self.environments {
            environment.id = environment.id.or(Some(EnvironmentId::derive(&self.id, environment)));
        }
    }

    /// Returns the record as a release without IDs decodes it.
    #[must_use]
    pub fn without_ids(&self) -> Project {
        let mut project = self.clone();
        project.environments.iter_mut().for_each(|environment| environment.id = None);
        project
    }
}
