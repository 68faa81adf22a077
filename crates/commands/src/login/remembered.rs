//! How a person last logged in, which is saved with their token.

use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_platform::SystemClock;
use serde::{Deserialize, Serialize};

use super::browser;
use super::method::Method;
use crate::output::printable;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RememberedLogin {
    pub(super) method: Method,
    pub(super) mount: String,
    pub(super) username: Option<String>,
    pub(super) role: Option<String>,
    pub(super) port: u16,
    /// In Unix seconds by this machine's clock. A renewal does not update it.
    pub(super) expires_at: u64,
}

impl RememberedLogin {
    pub(super) fn may_have_expired(&self) -> bool {
        // The server started counting before its response arrived.
        self.expires_at <= now_secs() + 5
    }

    /// Names the command that repeats the login, also without a terminal.
    pub(crate) fn hint(&self, vault: Option<&str>) -> String {
        let method = self.method.mount();
        let command = ShellCommand::new("login")
            .options("--as", vault)
            .option("--method", method)
            .options("--mount", Some(&self.mount).filter(|mount| *mount != method))
            .options("--username", &self.username)
            .options("--role", &self.role)
            .options("--port", Some(self.port).filter(|port| *port != browser::PORT));
        printable(&format!("your login has expired or was ended; to continue, run `{command}`"))
    }
}

pub(super) fn now_secs() -> u64 {
    SystemClock.now().since(Timestamp::EPOCH).get()
}
