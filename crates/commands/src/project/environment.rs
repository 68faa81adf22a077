//! An environment of a project, which is the map `PROJECT/NAME`.

use anyhow::{Context, bail};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::secrets::UpdateSecretRequest;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_formats::{Entries, OutputFormat, read_map, write};

use crate::failure::with_hint;
use crate::http_status::{DENIED, PRECONDITION_FAILED};
use crate::saved_token::parse_name;

pub(super) struct Environment {
    project: String,
    pub(super) name: String,
}

pub(crate) fn parse_environment(text: &str) -> Result<String, String> {
    parse_name(text).map_err(|rule| format!("the name of an environment, such as prod, {rule}"))
}

/// Parses the name of an environment, or of a preview such as `preview/pr-12`.
pub(crate) fn parse_selection(text: &str) -> Result<String, String> {
    text.splitn(2, '/').try_for_each(|name| parse_environment(name).map(drop))?;
    Ok(text.to_owned())
}

pub(super) fn parse_project(text: &str) -> Result<String, String> {
    SecretName::parse(text).map(|_| text.to_owned()).map_err(|rule| format!("the name of a project {rule}"))
}

impl Environment {
    pub(super) fn new(project: &str, name: &str) -> Environment {
        Environment { project: project.to_owned(), name: name.to_owned() }
    }

    pub(super) fn map(&self) -> String {
        format!("{}/{}", self.project, self.name)
    }
}

/// A map as it was read.
pub(super) struct Stored {
    secret: SecretMaterial,
    pub(super) entries: Entries,
}

impl Stored {
    pub(super) fn new(secret: SecretMaterial) -> anyhow::Result<Stored> {
        Ok(Stored { entries: entries_of(&secret)?, secret })
    }

    pub(super) fn name(&self) -> &str {
        &self.secret.name
    }

    pub(super) fn version(&self) -> u64 {
        self.secret.version
    }

    /// Returns a client whose writes fail if the map has changed since it was read.
    pub(super) fn if_unchanged(&self, client: &Client) -> Client {
        client.if_unchanged(&self.secret)
    }

    /// Returns the new version. Fails if the map has changed since it was read.
    pub(super) async fn replace(&self, client: &Client, entries: &Entries) -> anyhow::Result<u64> {
        self.replace_from(client, entries, &[]).await
    }

    /// Like [`Stored::replace`], for entries with values that were copied from the secrets `sources`.
    pub(super) async fn replace_from(
        &self,
        client: &Client,
        entries: &Entries,
        sources: &[&str],
    ) -> anyhow::Result<u64> {
        let name = self.name();
        let sources = sources.iter().map(|source| (*source).to_owned()).collect();
        let request = UpdateSecretRequest { sources, ..UpdateSecretRequest::default() }
            .with_value(&material_of(entries)?);
        match client.if_unchanged(&self.secret).update_secret(name, &request).await {
            Ok(changed) => Ok(changed.version),
            Err(error) if error.status() == Some(PRECONDITION_FAILED) => {
                bail!("{name} changed in the meantime and was not overwritten; rerun the command")
            }
            Err(error) => Err(with_hint(error).context(name.to_owned())),
        }
    }
}

/// Returns the environments of a project that the token can see.
pub(super) async fn list_names(client: &Client, project: &str) -> anyhow::Result<Vec<String>> {
    let folder = format!("{project}/");
    let listed = match client.list_secrets(&folder, "").await {
        Ok(listed) => listed,
        // An owner may have no rule in the project's mount yet, and then sees none of its secrets.
        Err(error)
            if error.status() == Some(DENIED)
                && client.read_project(project).await.is_ok_and(|found| found.project.can_manage) =>
        {
            return Ok(Vec::new());
        }
        Err(error) => return Err(with_hint(error)),
    };
    let names = listed.iter().filter_map(|secret| secret.name.strip_prefix(&folder));
    Ok(names.filter_map(|name| parse_environment(name).ok()).collect())
}

pub(super) fn entries_of(secret: &SecretMaterial) -> anyhow::Result<Entries> {
    let Material::Map(json) = &secret.material else { bail!("{} is not a map of variables", secret.name) };
    read_map(json.expose()).with_context(|| secret.name.clone())
}

pub(super) fn material_of(entries: &Entries) -> anyhow::Result<Material> {
    Ok(Material::Map(SecretText::new(write(entries, OutputFormat::Json)?.text)))
}

/// Ignores the order of the keys.
pub(super) fn are_equal(one: &Entries, other: &Entries) -> bool {
    one.iter().len() == other.iter().len() && includes(one, other)
}

pub(super) fn includes(whole: &Entries, part: &Entries) -> bool {
    part.iter().all(|(key, entry)| whole.get(key).is_some_and(|found| found.text() == entry.text()))
}
