//! Tells the host whether a mount reaches AWS, and whether its access key works.

use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{
    CallOutcome, CredentialTable, EngineError, Host, OutsideService, PAGE_ROWS_MAX, Replacement, Table,
    Verdict, Versioned,
};

use crate::client::{Call, Client};
use crate::role::{self, CredentialType};
use crate::store::{CONFIG, ROLES, ROOT};
use crate::{Aws, config, user};

const NEW_KEY: Replacement = Replacement {
    advice: "The vault cannot replace the access key with which it calls AWS. In IAM, delete the keys of the mount's user \
        and create a new one. Write its ID to the mount, with its secret on standard input.",
    fields: "access_key=KEY_ID secret_key=-",
};

impl OutsideService for Aws {
    fn connections(&self) -> &'static Table {
        &CONFIG
    }

    fn roles(&self) -> &'static Table {
        &ROLES
    }

    fn credentials(&self) -> &'static [CredentialTable] {
        &[CredentialTable { table: &CONFIG, replacement: Some(NEW_KEY) }]
    }

    fn connection_of(&self, _: &dyn Host, _: &Table, _: &str) -> Result<String, EngineError> {
        Ok(ROOT.to_owned())
    }

    fn probe<'a>(
        &'a self,
        host: &'a dyn Host,
        _: &'a str,
    ) -> BoxFuture<'a, Result<CallOutcome, EngineError>> {
        Box::pin(async move {
            let config = config::load(host)?.value;
            // `config/root` cannot be deleted, so this is how a connection is removed.
            if config.key.is_none() && !config.settings.use_node_identity {
                return Ok(CallOutcome::Worked);
            }
            let mut client = Client::for_probe(self.context(host), &config).await?;
            if let Err(failure) = client.identity().await {
                return Ok(failure.outcome());
            }
            if config.rotation.is_none() && !needs_iam(host)? {
                return Ok(CallOutcome::Worked);
            }
            // The identity may lack the permission for this call, and a refusal also shows that IAM answers.
            let outage =
                client.run(Call::iam("ListAccessKeys")).await.err().filter(|failure| !failure.is_refusal());
            Ok(outage.map_or(CallOutcome::Worked, |failure| failure.outcome()))
        })
    }

    fn try_credential<'a>(
        &'a self,
        host: &'a dyn Host,
        _: &'a Table,
        _: &'a str,
        since: Timestamp,
    ) -> BoxFuture<'a, Result<Verdict, EngineError>> {
        Box::pin(async move {
            let config = config::load(host)?.value;
            if config.key.is_none() {
                return Ok(Verdict::Works);
            }
            let mut client = Client::for_probe(self.context(host), &config).await?;
            // A key that has just been created takes some seconds to spread through AWS.
            let tried = if config.set_at() > since {
                client.await_key().await
            } else {
                client.identity().await.map(drop)
            };
            Ok(match tried {
                Ok(()) => Verdict::Works,
                Err(failure) if failure.refuses_key() => Verdict::Rejected,
                Err(failure) => Verdict::Unanswered(failure.to_error().to_string()),
            })
        })
    }
}

/// A mount that only starts sessions may have no route to IAM.
fn needs_iam(host: &dyn Host) -> Result<bool, EngineError> {
    for name in host.list(&ROLES, "", None, PAGE_ROWS_MAX)? {
        let Some(role) = role::load(host, &name)? else { continue };
        let creates_users =
            matches!(role.credential_type, Some(CredentialType::IamUser | CredentialType::UserOrFederation));
        if creates_users || !role.iam_groups().is_empty() {
            return Ok(true);
        }
    }
    host.is_leased(user::RESOURCE)
}
