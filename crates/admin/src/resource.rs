//! Existence checks for records that the API creates and updates with the same request.

use std::fmt;

use crate::error::{invalid, not_found, unless_denied};
use crate::listing::strings;
use crate::{Admin, AdminError, Body, Fields, Record, Result};

/// The location of a user, group, policy or login role.
#[derive(Debug, Clone)]
pub struct Resource {
    pub(crate) kind: Kind,
    pub(crate) folder: String,
    pub(crate) name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    User,
    Group,
    GroupMapping,
    Policy,
    LoginRole,
    CertificateRole,
}

impl Kind {
    fn ignores_case(self) -> bool {
        matches!(self, Kind::User | Kind::Group | Kind::Policy)
    }

    /// Whether the server requires `create` for a new record and `update` for an existing one.
    fn separates_create(self) -> bool {
        matches!(self, Kind::User | Kind::LoginRole)
    }
}

impl Resource {
    pub(crate) fn new(kind: Kind, folder: String, name: &str) -> Result<Resource> {
        // A slash would select another route, such as `users/NAME/password`.
        if name.contains('/') && !matches!(kind, Kind::Group | Kind::GroupMapping | Kind::Policy) {
            return Err(invalid("the name must not contain '/'"));
        }
        if name.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return Err(invalid("the name must not be empty or have an empty, '.' or '..' segment"));
        }
        Ok(Resource { kind, folder, name: name.to_owned() })
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.folder, self.name)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::User => "user",
            Kind::Group => "group",
            Kind::GroupMapping => "group mapping",
            Kind::Policy => "policy",
            Kind::LoginRole | Kind::CertificateRole => "login role",
        };
        write!(f, "{kind} {}", self.name)
    }
}

impl Admin {
    /// Reads a record as the API returns it.
    pub async fn record(&self, resource: &Resource) -> Result<Record> {
        let mut fields = self.fields(resource).await?;
        fields.remove("name");
        Ok(Record { name: resource.name.clone(), fields: Some(fields) })
    }

    pub(crate) async fn fields(&self, resource: &Resource) -> Result<Fields> {
        self.get(&resource.path()).await?.ok_or_else(|| not_found(resource))
    }

    /// Deletes a record. The server reports success even if there is none, so see [`Admin::reject_missing`].
    pub async fn remove(&self, resource: &Resource) -> Result<()> {
        self.delete(&resource.path()).await.map(drop)
    }

    /// Fails if the record is known to be missing. Succeeds if the token can neither read nor list it.
    pub async fn reject_missing(&self, resource: &Resource) -> Result<()> {
        match self.exists(resource).await? {
            Some(false) => Err(not_found(resource)),
            _ => Ok(()),
        }
    }

    /// Fails unless a write is certain not to replace a record.
    pub async fn expect_absent(&self, resource: &Resource) -> Result<()> {
        match self.exists(resource).await? {
            Some(true) => Err(AdminError::Exists { item: resource.to_string() }),
            Some(false) => Ok(()),
            None => self.expect_server_denies(resource, "update").await,
        }
    }

    /// Fails unless a write is certain not to create a record.
    pub(crate) async fn expect_present(&self, resource: &Resource) -> Result<()> {
        match self.exists(resource).await? {
            Some(true) => Ok(()),
            Some(false) => Err(not_found(resource)),
            None => self.expect_server_denies(resource, "create").await,
        }
    }

    /// Returns `None` if the token can neither read nor list the record.
    pub(crate) async fn exists(&self, resource: &Resource) -> Result<Option<bool>> {
        if let Some(found) = unless_denied(self.get::<Fields>(&resource.path()).await)? {
            return Ok(Some(found.is_some()));
        }
        let is_match = |key: &String| {
            *key == resource.name
                || resource.kind.ignores_case() && key.to_lowercase() == resource.name.to_lowercase()
        };
        let listing = unless_denied(self.list(&resource.folder, &[]).await)?;
        Ok(listing.map(|listing| listing.keys.iter().any(is_match)))
    }

    /// A token that lacks `capability` needs no check, because the server refuses the unintended kind of write.
    async fn expect_server_denies(&self, resource: &Resource, capability: &str) -> Result<()> {
        let path = resource.path();
        if resource.kind.separates_create() {
            let checked = if resource.kind.ignores_case() { path.to_lowercase() } else { path.clone() };
            let granted = unless_denied(self.capabilities(&checked).await)?;
            if granted.is_some_and(|granted| !granted.iter().any(|name| name == capability)) {
                return Ok(());
            }
        }
        Err(AdminError::Unverifiable { item: resource.to_string(), path })
    }

    pub(crate) async fn capabilities(&self, path: &str) -> Result<Vec<String>> {
        let body = Body::default().with("paths", vec![path]);
        let found: Option<Fields> = self.post("sys/capabilities-self", &body).await?;
        Ok(strings(&found.unwrap_or_default(), "capabilities"))
    }

    /// Removes a new record after a later step of its creation failed, so that the command can be repeated.
    pub(crate) async fn roll_back(&self, item: &str, path: &str, error: AdminError) -> AdminError {
        match self.delete(path).await {
            Ok(_) => error,
            Err(_) => AdminError::Incomplete { item: item.to_owned(), error: Box::new(error) },
        }
    }
}
