//! Client methods for version history, recoverable deletion, maps, copies and shares.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::time::Timestamp;
use reqwest::header::ETAG;
use reqwest::{Method, Response};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use zeroize::Zeroizing;

use super::{ApiRequest, Client, ClientError, Path, header, read_json, read_list, write};
use crate::error::ErrorCode;
use crate::history::{
    CopyRequest, DeletedSecret, DescribedSecret, Material, PutOptions, RelocateRequest, RollbackBody,
    RollbackRequest, SecretMaterial, ShareAnswer, UndeleteRequest, VersionEntry,
};
use crate::secrets::{Kind, SecretMetadata};
use crate::text::SecretText;
use crate::time::parse_rfc3339;

/// A response with a secret value. Maps and binary data also use `value`, for older clients.
#[derive(Deserialize)]
struct SecretResponse {
    name: String,
    kind: Kind,
    version: u64,
    value: Option<SecretText>,
    username: Option<SecretText>,
    password: Option<SecretText>,
    /// `base64` for binary values.
    encoding: Option<String>,
    /// Present for maps, whose content is read from `value`.
    data: Option<IgnoredAny>,
    created_at: String,
}

impl SecretResponse {
    /// `sent` is the value of a create, which the response lacks unless the caller could read it.
    fn into_material(
        self,
        etag: Option<String>,
        sent: Option<&Material>,
    ) -> Result<SecretMaterial, ClientError> {
        let created_at: Timestamp = parse_rfc3339(&self.created_at).map_err(|_| ClientError::Unreadable)?;
        let material = match (self.value, self.username, self.password) {
            (Some(json), None, None) if self.data.is_some() => Material::Map(json),
            (Some(value), None, None) if self.encoding.is_some() => Material::Bytes(decode(&value)?),
            (Some(value), None, None) => Material::Text(value),
            (None, Some(username), Some(password)) => Material::UserPass { username, password },
            (None, None, None) => sent.map(duplicate).ok_or(ClientError::Unreadable)?,
            _ => return Err(ClientError::Unreadable),
        };
        let SecretResponse { name, kind, version, .. } = self;
        Ok(SecretMaterial { name, kind, version, material, created_at, etag })
    }
}

fn duplicate(material: &Material) -> Material {
    let text = |text: &SecretText| SecretText::new(Zeroizing::new(text.expose().to_owned()));
    match material {
        Material::Text(value) => Material::Text(text(value)),
        Material::Bytes(bytes) => Material::Bytes(bytes.clone()),
        Material::UserPass { username, password } => {
            Material::UserPass { username: text(username), password: text(password) }
        }
        Material::Map(json) => Material::Map(text(json)),
    }
}

async fn parse_secret(response: Response, sent: Option<&Material>) -> Result<SecretMaterial, ClientError> {
    let etag = header(&response, ETAG.as_str()).map(str::to_owned);
    read_json::<SecretResponse>(response).await?.into_material(etag, sent)
}

fn decode(base64: &SecretText) -> Result<Zeroizing<Vec<u8>>, ClientError> {
    STANDARD.decode(base64.expose()).map(Zeroizing::new).map_err(|_| ClientError::Unreadable)
}

impl SecretMaterial {
    /// Serializes the secret in the API's response format. The buffer is wiped on drop.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        write::secret_response(self)
    }
}

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/secrets/{name}` for any format. Reading a past version requires a token.
    pub async fn read_material(
        &self,
        name: &str,
        version: Option<u64>,
    ) -> Result<SecretMaterial, ClientError> {
        let at = self.locate(name).await?;
        let version = version.map(|version| version.to_string());
        let query: Vec<_> = version.iter().map(|version| ("version", version.as_str())).collect();
        let response = at.client.execute(ApiRequest::read(at.secret()?.with(&query))).await?;
        Ok(at.named(parse_secret(response, None).await?))
    }

    /// `GET /v1/secrets/{name}?keys=true`: a map with empty values, and without keys for other formats. It does
    /// not count as a use of the secret. Older servers answer 400.
    pub async fn read_keys(&self, name: &str) -> Result<SecretMaterial, ClientError> {
        let at = self.locate(name).await?;
        let response = at.client.execute(ApiRequest::read(at.secret()?.with(&[("keys", "true")]))).await?;
        Ok(at.named(parse_secret(response, None).await?))
    }

    /// `POST /v1/secrets`: creates a manual secret of any format.
    pub async fn create_material(
        &self,
        name: &str,
        material: &Material,
        options: &PutOptions,
    ) -> Result<SecretMaterial, ClientError> {
        let at = self.locate(name).await?;
        let body = write::create_material(at.name(), material, options)?;
        let call = ApiRequest::keyed(Method::POST, Path::new("/v1/secrets")).with(body);
        Ok(at.named(parse_secret(at.client.execute(call).await?, Some(material)).await?))
    }

    /// `POST /v1/secrets?source=`: creates a secret with a value that was read from `source`, so that offboarding follows
    /// it. An older server creates the secret without that record.
    pub async fn create_material_from(
        &self,
        source: &str,
        name: &str,
        material: &Material,
        options: &PutOptions,
    ) -> Result<SecretMaterial, ClientError> {
        let at = self.locate(name).await?;
        let path = Path::new("/v1/secrets").with(&[("source", &self.source_of(name, source))]);
        let body = write::create_material(at.name(), material, options)?;
        let result = at.client.execute(ApiRequest::keyed(Method::POST, path).with(body)).await;
        if result.as_ref().is_err_and(|error| error.has_code(ErrorCode::UnknownParameter)) {
            return self.create_material(name, material, options).await;
        }
        Ok(at.named(parse_secret(result?, Some(material)).await?))
    }

    /// `PUT /v1/secrets/{name}`: updates the value, the settings or both. The format cannot change.
    pub async fn update_material(
        &self,
        name: &str,
        material: Option<&Material>,
        options: &PutOptions,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let body = write::update_material(material, options)?;
        at.request(ApiRequest::keyed(Method::PUT, at.secret()?).with(body)).await
    }

    /// `PUT /v1/secrets/{name}?source=`: replaces a map with one that has values of the `sources`, so that offboarding
    /// follows them. An older server updates the secret without those records.
    pub async fn update_material_from(
        &self,
        sources: &[&str],
        name: &str,
        material: &Material,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let path = sources
            .iter()
            .fold(at.secret()?, |path, source| path.with(&[("source", &self.source_of(name, source))]));
        let options = PutOptions::default();
        let body = write::update_material(Some(material), &options)?;
        match at.request(ApiRequest::keyed(Method::PUT, path).with(body)).await {
            Err(error) if error.has_code(ErrorCode::UnknownParameter) => {
                self.update_material(name, Some(material), &options).await
            }
            result => result,
        }
    }

    /// The server would look for a bare source in the mount of the destination.
    fn source_of(&self, destination: &str, source: &str) -> String {
        let is_ambiguous = FullPath::is_full(destination) && !FullPath::is_full(source);
        if is_ambiguous { FullPath::of(self.mount(), source).to_string() } else { source.to_owned() }
    }

    /// `PATCH /v1/secrets/{name}`: applies a JSON merge patch to a map.
    pub async fn patch_map(&self, name: &str, patch: &SecretText) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let body = Zeroizing::new(patch.expose().as_bytes().to_vec());
        at.request(ApiRequest::keyed(Method::PATCH, at.secret()?).with(body)).await
    }

    /// `GET /v1/versions/{name}?past=true`: returns the full version history.
    pub async fn history(&self, name: &str) -> Result<Vec<VersionEntry>, ClientError> {
        let at = self.locate(name).await?;
        read_list(
            at.client.execute(ApiRequest::read(Path::versions(at.name())?.with(&[("past", "true")]))).await?,
        )
        .await
    }

    /// `POST /v1/secrets/{name}/rollback`: the value of an older version becomes the next one.
    pub async fn roll_back(&self, name: &str, version: u64) -> Result<SecretMetadata, ClientError> {
        self.post_action(name, "/rollback", &json!(RollbackRequest { version })).await
    }

    /// Like [`Client::roll_back`], for one key of a map. The key is removed if that version did not have it.
    pub async fn roll_back_key(
        &self,
        name: &str,
        key: &str,
        version: u64,
    ) -> Result<SecretMetadata, ClientError> {
        let body = RollbackBody { version, key: Some(key.to_owned()) };
        self.post_action(name, "/rollback", &json!(body)).await
    }

    /// Like [`Client::history`], with the changed keys of a map that the token may read. An older server names none.
    pub async fn history_with_keys(&self, name: &str) -> Result<Vec<VersionEntry>, ClientError> {
        let at = self.locate(name).await?;
        let path = Path::versions(at.name())?.with(&[("past", "true"), ("keys", "true")]);
        let result = at.client.execute(ApiRequest::read(path)).await;
        if result.as_ref().is_err_and(|error| error.has_code(ErrorCode::UnknownParameter)) {
            return self.history(name).await;
        }
        read_list(result?).await
    }

    /// `DELETE /v1/secrets/{name}?recoverable=true`.
    pub async fn delete_recoverably(&self, name: &str) -> Result<(), ClientError> {
        let at = self.locate(name).await?;
        let path = at.secret()?.with(&[("recoverable", "true")]);
        at.client.execute(ApiRequest::keyed(Method::DELETE, path)).await.map(drop)
    }

    /// `DELETE /v1/secrets/{name}?version=`: permanently destroys one past version.
    pub async fn delete_version(&self, name: &str, version: u64) -> Result<(), ClientError> {
        let at = self.locate(name).await?;
        let path = at.secret()?.with(&[("version", &version.to_string())]);
        at.client.execute(ApiRequest::keyed(Method::DELETE, path)).await.map(drop)
    }

    /// `POST /v1/secrets/{name}/undelete`. `id` comes from [`Client::deleted_secrets`] and defaults to the most
    /// recently deleted secret.
    pub async fn undelete(&self, name: &str, id: Option<&str>) -> Result<SecretMetadata, ClientError> {
        let request = UndeleteRequest { id: id.map(str::to_owned) };
        self.post_action(name, "/undelete", &json!(request)).await
    }

    /// `GET /v1/deleted`: lists recoverable secrets by prefix.
    pub async fn deleted_secrets(&self, prefix: &str) -> Result<Vec<DeletedSecret>, ClientError> {
        self.locate(prefix).await?.list("/v1/deleted", "").await
    }

    /// `GET /v1/secrets?contains=`: lists secrets whose names contain `part`.
    pub async fn find_secrets(&self, part: &str) -> Result<Vec<SecretMetadata>, ClientError> {
        self.read_pages("/v1/secrets", &[("contains", part)]).await
    }

    /// `GET /v1/secrets`: lists secrets by prefix and substring, including custom metadata.
    pub async fn describe_secrets(
        &self,
        prefix: &str,
        part: &str,
    ) -> Result<Vec<DescribedSecret>, ClientError> {
        self.locate(prefix).await?.list("/v1/secrets", part).await
    }

    /// `POST /v1/secrets/{name}/move`, with its history.
    pub async fn move_secret(&self, name: &str, to: &str) -> Result<SecretMetadata, ClientError> {
        self.relocate(name, "/move", to, |to| json!(RelocateRequest { to })).await
    }

    /// `POST /v1/secrets/{name}/copy`, without its past versions.
    pub async fn copy_current_version(&self, name: &str, to: &str) -> Result<SecretMetadata, ClientError> {
        self.relocate(name, "/copy", to, |to| json!(CopyRequest { to, history: false })).await
    }

    /// `POST /v1/secrets/{name}/copy`, with its past versions. Whoever can read the copy can read them.
    pub async fn copy_secret(&self, name: &str, to: &str) -> Result<SecretMetadata, ClientError> {
        self.relocate(name, "/copy", to, |to| json!(CopyRequest { to, history: true })).await
    }

    /// `POST /v1/shares`: creates a one-time code for the value.
    pub async fn share(
        &self,
        value: &SecretText,
        expires_in_secs: Option<u64>,
    ) -> Result<ShareAnswer, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/shares"));
        read_json(self.execute(call.with(write::share(value, expires_in_secs))).await?).await
    }

    /// `POST /v1/shares/open`: returns the value and consumes the share.
    pub async fn open_share(&self, code: &SecretText) -> Result<SecretText, ClientError> {
        #[derive(Deserialize)]
        struct ShareResponse {
            value: SecretText,
        }
        let call = ApiRequest::once(Method::POST, Path::new("/v1/shares/open")).with(write::open_share(code));
        Ok(read_json::<ShareResponse>(self.execute(call).await?).await?.value)
    }

    /// `POST /v1/secrets/{name}/undelete?version=`: restores one version of an existing secret.
    pub async fn undelete_version(&self, name: &str, version: u64) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let path = at.secret()?.then("/undelete").with(&[("version", &version.to_string())]);
        let body = write::plain(&json!(UndeleteRequest::default()));
        at.request(ApiRequest::keyed(Method::POST, path).with(body)).await
    }

    /// Re-encrypting a long history can take longer than other changes.
    async fn relocate(
        &self,
        name: &str,
        action: &'static str,
        to: &str,
        body: fn(String) -> serde_json::Value,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        // The server would look for a bare destination in the mount of the source.
        let is_ambiguous = FullPath::is_full(name) && !FullPath::is_full(to);
        let destination =
            if is_ambiguous { FullPath::of(self.mount(), to).to_string() } else { to.to_owned() };
        let call = action_request(at.name(), action, &body(destination))?;
        Ok(SecretMetadata { name: to.to_owned(), ..at.request(call.allow_long()).await? })
    }

    async fn post_action(
        &self,
        name: &str,
        action: &'static str,
        body: &serde_json::Value,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        at.request(action_request(at.name(), action, body)?).await
    }
}

fn action_request(
    name: &str,
    action: &'static str,
    body: &serde_json::Value,
) -> Result<ApiRequest, ClientError> {
    Ok(ApiRequest::keyed(Method::POST, Path::secret(name)?.then(action)).with(write::plain(body)))
}
