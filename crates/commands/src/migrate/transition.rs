//! The options of `migrate` that keep passwords and secret IDs working.

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_migrate::Transition;

use super::MigrateArgs;
use crate::input::read_pem;
use crate::remote::{PEM_BYTES_MAX, read_token_file};

#[derive(Args)]
pub(super) struct TransitionArgs {
    /// Through this date (UTC) or until this time, check unknown passwords and secret IDs at the source and adopt them
    #[arg(long, value_name = "DATE", value_parser = parse_end, requires = "transition_token_file")]
    transition_until: Option<String>,
    /// File with a token of the source that may look up secret IDs. The vault stores it
    #[arg(long, value_name = "FILE", requires = "transition_until")]
    transition_token_file: Option<PathBuf>,
    /// Address at which the vault's servers reach the source after the switch [default: --from]
    #[arg(long, value_name = "URL", requires = "transition_until")]
    transition_address: Option<String>,
}

fn parse_end(text: &str) -> Result<String, &'static str> {
    let end = parse_rfc3339(text).or_else(|_| parse_rfc3339(&format!("{text}T23:59:59Z")));
    end.map(rfc3339).map_err(|_| "expected a date such as 2030-01-31, or a time such as 2030-01-31T18:00:00Z")
}

pub(super) fn requested(args: &MigrateArgs) -> anyhow::Result<Option<Transition>> {
    let own = &args.transition;
    let (Some(until), Some(token_file)) = (&own.transition_until, &own.transition_token_file) else {
        return Ok(None);
    };
    let address = own.transition_address.as_ref().unwrap_or(&args.from);
    ensure!(
        address.starts_with("https://"),
        "a transition sends credentials to the source, which needs an https:// address"
    );
    let text =
        |path: &PathBuf| read_pem(path, PEM_BYTES_MAX).map(|pem| String::from_utf8_lossy(&pem).into_owned());
    Ok(Some(Transition {
        until: until.clone(),
        address: address.clone(),
        token: read_token_file(token_file)?,
        ca_pem: args.from_ca_file.as_ref().map(text).transpose()?,
        client_pem: args
            .from_client_cert
            .as_ref()
            .map(text)
            .transpose()?
            .map(|pem| SecretText::new(pem.into())),
        namespace: args.from_namespace.clone(),
    }))
}
