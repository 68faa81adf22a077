//! Copies a live HashiCorp Vault, OpenBao or hyperion-vault server, through the APIs of both servers.
//!
//! Every item goes through the same steps: read it on both sides, write it if the destination still has what the last
//! run left there, read it back, and record it in the journal. A problem with one item becomes a
//! [`Finding`], and the run continues.

mod audit_devices;
mod auth;
mod authorities;
mod aws;
mod built_in;
mod command;
mod database;
mod destination;
mod error;
mod fields;
mod identity;
mod identity_tokens;
mod journal;
mod left_out;
mod mfa;
mod mounts;
mod native;
mod password_policies;
mod policies;
mod preflight;
mod quotas;
mod removed;
mod report;
mod resource;
mod rights;
mod run;
mod secrets;
mod source;
mod totp;
mod transit;
mod transition;
mod ttls;
mod unsupported;

use std::path::PathBuf;

use hyperion_vault_api::client::Client;

pub use error::MigrationError;
pub use mounts::{InvalidRename, Rename};
pub use report::{Category, Counts, Finding, Kind, Report};
pub use source::SourceServer;
pub use transition::Transition;

use crate::destination::Destination;
use crate::journal::Journal;
use crate::mounts::Engine;
use crate::run::Run;

/// The settings of a run.
pub struct Options {
    /// Reports the changes without writing to the destination or the state file.
    pub is_dry_run: bool,
    /// Records what was copied, so that a later run can tell on which side an item changed.
    pub state_file: PathBuf,
    pub renames: Vec<Rename>,
    /// The paths whose conflicts are resolved in favour of the source. A trailing `*` matches any suffix.
    pub overwrite: Vec<String>,
    /// The logins, entities and groups whose rights may differ from the source, in the same form.
    pub accepted_rights: Vec<String>,
    pub allows_tokenless_reads: bool,
    /// Whether to copy auth methods, identity, MFA, rate limits and the default policy.
    pub copies_logins: bool,
    pub transition: Option<Transition>,
}

/// Receives the number of items that were found and processed.
pub trait Progress {
    fn add_items(&self, count: u64);
    fn finish_item(&self);
}

/// One run of a migration.
pub struct Migration<'a> {
    pub source: SourceServer,
    /// Needs an admin token.
    pub destination: Client,
    /// A client for each known node of the destination, because tokenless reads are a setting of the node.
    pub nodes: Vec<Client>,
    pub options: Options,
    pub progress: &'a dyn Progress,
}

impl Migration<'_> {
    /// Copies everything that the source's token can read. The run may be cancelled or killed at any point.
    ///
    /// # Errors
    /// [`MigrationError`] if the run can't start or continue.
    pub async fn run(self) -> Result<Report, MigrationError> {
        let Migration { mut source, destination, nodes, options, progress } = self;
        let destination =
            Destination::new(destination.allowing_tokenless_reads(options.allows_tokenless_reads));
        preflight::check_nodes(&nodes, options.allows_tokenless_reads).await?;
        let servers = preflight::identify(&mut source, &destination).await?;
        let was_token_accepted = preflight::check_source_token(&source).await?;
        let journal = Journal::open(&options.state_file, servers, options.is_dry_run)?;
        let run = Run::new((source, destination), &options, journal, progress);

        let mounts = mounts::discover(&run).await?;
        built_in::match_version(&run, &mounts).await?;
        let methods = auth::enable_methods(&run).await?;
        // Access rules come before the secrets and logins that they restrict.
        policies::copy(&run, methods.as_ref()).await?;
        password_policies::copy(&run).await?;
        if run.source.is_native {
            run.recover(native::roles::copy(&run).await)?;
        }
        // This examines the source's policies, which the comparison of logins then consumes.
        identity_tokens::copy(&run, methods.as_ref()).await?;
        if options.copies_logins {
            identity::copy(&run, methods.as_ref()).await?;
            mfa::copy(&run, methods.as_ref()).await?;
            auth::copy_settings(&run, methods.as_ref()).await?;
        }
        for mount in &mounts {
            match mount.engine {
                Engine::Kv => secrets::copy(&run, mount).await?,
                Engine::Transit => transit::copy(&run, mount).await?,
                Engine::Totp => totp::copy(&run, mount).await?,
                Engine::Authority(authority) => authority.copy(&run, mount, methods.as_ref()).await?,
                Engine::Aws => aws::copy(&run, mount).await?,
                Engine::Database => database::copy(&run, mount).await?,
            }
        }
        if run.source.is_native {
            run.recover(native::projects::copy(&run).await)?;
            native::report_left_behind(&run).await?;
        }
        transition::start(&run, methods.as_ref()).await?;
        removed::report(&run, &mounts).await?;
        run.recover(audit_devices::report(&run).await)?;
        unsupported::report(&run).await?;
        if options.copies_logins {
            quotas::copy(&run).await?;
        }
        if was_token_accepted && !run.source.accepts_token().await? {
            return Err(MigrationError::SourceTokenExpired);
        }
        Ok(run.into_report())
    }
}
