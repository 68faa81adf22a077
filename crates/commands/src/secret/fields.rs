//! The options of `secret put` that set and remove keys of a map. All changes are one patch, and so one version.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::history::Material;
use hyperion_vault_api::secrets::{SecretMetadata, UpdateSecretRequest};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_formats::{Entries, OutputFormat, read_map, write};
use serde_json::json;
use zeroize::Zeroizing;

use super::find_secret;
use super::precondition::Precondition;
use crate::failure::with_hint;
use crate::http_status::{CONFLICT, DENIED, NOT_FOUND};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str = "pass --value-file /dev/null for an empty value";

#[derive(Args)]
#[group(id = "fields", multiple = true, conflicts_with_all = ["binary", "keep_value", "username", "kind", "description", "rotate_every", "grace", "target", "generator", "applied"])]
pub(super) struct FieldArgs {
    /// Set this key of a map and leave the other keys unchanged (repeatable on a terminal)
    #[arg(long, value_name = "NAME")]
    field: Vec<String>,
    /// Set this key of a map to the contents of a file (repeatable)
    #[arg(long, value_name = "NAME=FILE", value_parser = parse_field_file)]
    field_file: Vec<(String, PathBuf)>,
    /// Remove this key from a map (repeatable)
    #[arg(long, value_name = "NAME")]
    remove_field: Vec<String>,
}

pub(super) enum Outcome {
    Created,
    Updated(Box<SecretMetadata>),
}

impl FieldArgs {
    pub(super) fn is_empty(&self) -> bool {
        self.field.is_empty() && self.field_file.is_empty() && self.remove_field.is_empty()
    }

    /// Reads the values and returns a JSON merge patch. `value_file` is the value of a single `--field`.
    pub(super) fn read_patch(
        &self,
        value_file: Option<&Path>,
        mode: InputMode,
    ) -> anyhow::Result<SecretText> {
        self.check(value_file)?;
        let given = self.field.iter().map(|key| (key, value_file));
        let mut entries = Entries::default();
        for (key, file) in self.field_file.iter().map(|(key, file)| (key, Some(file.as_path()))).chain(given)
        {
            let label = if self.field.len() > 1 { key } else { "Value" };
            let value = value_input::read(label, file, mode, true, EMPTY_INPUT_HINT)?;
            entries
                .insert(key, Zeroizing::new(value.expose().to_owned()))
                .with_context(|| format!("{key:?}"))?;
        }
        for key in &self.remove_field {
            entries
                .overlay(read_map(&json!({key: null}).to_string()).with_context(|| format!("{key:?}"))?)?;
        }
        Ok(SecretText::new(write(&entries, OutputFormat::Json)?.text))
    }

    /// Rejects repeated keys, and input that would be ignored or that several keys would have to share.
    fn check(&self, value_file: Option<&Path>) -> anyhow::Result<()> {
        let mut seen = BTreeSet::new();
        let mut keys =
            self.field.iter().chain(self.field_file.iter().map(|(key, _)| key)).chain(&self.remove_field);
        if let Some(key) = keys.find(|key| !seen.insert(*key)) {
            bail!("the key {key:?} is given more than once; nothing was changed");
        }
        let is_piped = !io::stdin().is_terminal();
        let stdin = Path::new("-");
        ensure!(
            self.field.len() == 1 || value_file.is_none(),
            "--value-file needs exactly one --field; use --field-file NAME=FILE for each key"
        );
        let piped_fields =
            if value_file.map_or(is_piped, |file| file == stdin) { self.field.len() } else { 0 };
        match piped_fields + self.field_file.iter().filter(|(_, file)| file == stdin).count() {
            0 | 1 => Ok(()),
            _ => bail!("standard input can supply only one key; use --field-file NAME=FILE for the others"),
        }
    }

    /// Applies the patch, creating the map if necessary.
    pub(super) async fn apply(
        &self,
        client: &Client,
        name: &str,
        body: SecretText,
        precondition: &Precondition,
    ) -> anyhow::Result<Outcome> {
        self.check_removed_keys(client, name).await?;
        let updated = |result: Result<_, _>| result.map(Box::new).map(Outcome::Updated).map_err(with_hint);
        let rejection = match patch(client, name, &body).await {
            Err(rejection) if self.remove_field.is_empty() => rejection,
            result => return updated(result),
        };
        let material = Material::Map(SecretText::new(Zeroizing::new(body.expose().to_owned())));
        let request = UpdateSecretRequest::default().with_value(&material);
        match rejection.status() {
            // If the current version is deleted there is nothing to patch, so write a new map.
            Some(CONFLICT) => match find_secret(client, name).await?.filter(|secret| !secret.is_readable()) {
                Some(deleted) => {
                    let client = client.if_version(precondition.or_version(deleted.version));
                    updated(client.update_secret(name, &request).await)
                }
                None => Err(with_hint(rejection)),
            },
            Some(NOT_FOUND) if precondition.allows_create() => {
                match client.create_secret(&request.into_create(name)).await {
                    // Another client has just created the map.
                    Err(error) if error.status() == Some(CONFLICT) => {
                        updated(patch(client, name, &body).await)
                    }
                    result => result.map(|_| Outcome::Created).map_err(with_hint),
                }
            }
            _ => Err(with_hint(rejection)),
        }
    }

    /// A patch ignores unknown keys, so a typo would leave the intended key in place.
    async fn check_removed_keys(&self, client: &Client, name: &str) -> anyhow::Result<()> {
        if self.remove_field.is_empty() {
            return Ok(());
        }
        let secret = match client.read_secret(name, None).await {
            // The token may be able to patch the map without reading it.
            Err(error) if error.status() == Some(DENIED) => return Ok(()),
            result => result.map_err(with_hint)?,
        };
        let Material::Map(json) = &secret.material else { bail!("{name} is not a map; nothing was changed") };
        let entries = read_map(json.expose()).with_context(|| name.to_owned())?;
        match self.remove_field.iter().find(|key| entries.get(key).is_none()) {
            Some(key) => bail!("{name} has no key {key:?}; nothing was changed"),
            None => Ok(()),
        }
    }
}

fn parse_field_file(text: &str) -> Result<(String, PathBuf), String> {
    let pair = text.split_once('=').filter(|(key, file)| !key.is_empty() && !file.is_empty());
    pair.map(|(key, file)| (key.to_owned(), file.into())).ok_or_else(|| "must be NAME=FILE".to_owned())
}

/// A patch is atomic, so it is only made conditional if the secret requires that. Otherwise concurrent patches to
/// different keys would conflict.
async fn patch(client: &Client, name: &str, patch: &SecretText) -> Result<SecretMetadata, ClientError> {
    let result = client.patch_map(name, patch).await;
    if !result.as_ref().is_err_and(requires_version) {
        return result;
    }
    let listed = client.list_secrets(name, "").await?.into_iter().find(|secret| secret.name == name);
    let conditional = match listed {
        Some(secret) => client.if_version(secret.version),
        None => match client.read_secret(name, None).await {
            Ok(secret) => client.if_unchanged(&secret),
            Err(error) if matches!(error.status(), Some(403 | 404)) => return result,
            Err(error) => return Err(error),
        },
    };
    conditional.patch_map(name, patch).await
}

fn requires_version(error: &ClientError) -> bool {
    error.has_code(ErrorCode::VersionRequired)
}
