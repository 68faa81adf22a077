//! The period in which an auth method adopts credentials from a migration's source.

use serde::{Deserialize, Serialize};

use crate::auth_methods::auth_path;
use crate::error::{invalid, not_found};
use crate::{Admin, AdminError, Result};

#[derive(Debug, Serialize, Deserialize)]
pub struct TransitionStatus {
    pub address: String,
    pub until: String,
    pub active: bool,
    pub credentials: Vec<MovingCredential>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct MovingCredential {
    /// The user or login role.
    pub name: String,
    pub accessor: Option<String>,
    pub state: String,
    pub reason: Option<String>,
}

impl Admin {
    pub async fn transition(&self, method: &str) -> Result<TransitionStatus> {
        let found = self.get(&path(method)?).await.map_err(explain)?;
        found.ok_or_else(|| not_found(format!("a transition of {method}")))
    }

    /// Succeeds if there is none.
    pub async fn end_transition(&self, method: &str) -> Result<()> {
        self.delete(&path(method)?).await.map(drop).map_err(explain)
    }
}

fn path(method: &str) -> Result<String> {
    Ok(format!("auth/{}/transition", auth_path(method)?))
}

fn explain(error: AdminError) -> AdminError {
    if error.is_unsupported() {
        invalid("only AppRole and userpass auth methods have a transition")
    } else {
        error
    }
}
