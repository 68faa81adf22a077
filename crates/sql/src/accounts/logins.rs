//! Calls to a database as an account whose own password may be in the middle of a rotation.

use hyperion_vault_core::rotation::RotationFault;

use super::{Connection, Dialect};
use crate::DatabaseError;

pub struct Logins {
    pub current: Connection,
    /// Have the other passwords that the account may have.
    pub fallbacks: Vec<Connection>,
}

impl Logins {
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.current.dialect()
    }

    /// Makes the call with the current password and, while the database rejects the login, with each fallback.
    pub async fn call<'a, T, F>(&'a self, call: impl Fn(&'a Connection) -> F) -> Result<T, DatabaseError>
    where
        F: Future<Output = Result<T, DatabaseError>>,
    {
        let mut result = call(&self.current).await;
        for fallback in &self.fallbacks {
            if !matches!(&result, Err(error) if error.fault == RotationFault::LoginRefused) {
                break;
            }
            result = call(fallback).await;
        }
        result
    }
}
