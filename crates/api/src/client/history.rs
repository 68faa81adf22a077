//! One method an endpoint of [`history`](crate::history): versions, deletion that can be taken back, maps, copies and values
//! that are handed over once.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::time::Timestamp;
use reqwest::header::ETAG;
use reqwest::{Method, Response};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use zeroize::Zeroizing;

use super::{ApiRequest, Client, ClientError, Path, header, read_json, read_list, write};
use crate::history::{
    DeletedSecret, DescribedSecret, Material, PutOptions, RelocateRequest, RollbackRequest, SecretMaterial,
    ShareAnswer, UndeleteRequest, VersionEntry,
};
use crate::secrets::{Kind, SecretMetadata};
use crate::text::SecretText;
use crate::time::parse_rfc3339;

/// A secret with its material, as an answer has it. Older clients read a map and bytes as the text in `value`.
#[derive(Deserialize)]
struct MaterialAnswer {
    name: String,
    kind: Kind,
    version: u64,
    value: Option<SecretText>,
    username: Option<SecretText>,
    password: Option<SecretText>,
    /// `base64` where the value is no text.
    encoding: Option<String>,
    /// The members of a map, which `value` has as text.
    data: Option<IgnoredAny>,
    created_at: String,
}

impl MaterialAnswer {
    fn into_material(self, etag: Option<String>) -> Result<SecretMaterial, ClientError> {
        let created_at: Timestamp = parse_rfc3339(&self.created_at).map_err(|_| ClientError::Unreadable)?;
        let material = match (self.value, self.username, self.password) {
            (Some(json), None, None) if self.data.is_some() => Material::Map(json),
            (Some(value), None, None) if self.encoding.is_some() => Material::Bytes(decoded(&value)?),
            (Some(value), None, None) => Material::Text(value),
            (None, Some(username), Some(password)) => Material::UserPass { username, password },
            _ => return Err(ClientError::Unreadable),
        };
        let MaterialAnswer { name, kind, version, .. } = self;
        Ok(SecretMaterial { name, kind, version, material, created_at, etag })
    }
}

async fn parse_secret(response: Response) -> Result<SecretMaterial, ClientError> {
    let etag = header(&response, ETAG.as_str()).map(str::to_owned);
    read_json::<MaterialAnswer>(response).await?.into_material(etag)
}

fn decoded(base64: &SecretText) -> Result<Zeroizing<Vec<u8>>, ClientError> {
    STANDARD.decode(base64.expose()).map(Zeroizing::new).map_err(|_| ClientError::Unreadable)
}

impl SecretMaterial {
    /// The bytes of the answer that it came in, wiped when dropped.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        write::material_answer(self)
    }
}

/// Errors are [`ClientError`]s all.
#[allow(clippy::missing_errors_doc, reason = "each one's is ClientError")]
impl Client {
    /// `GET /v1/secrets/{name}` with material of any kind; `version` also for a past one, which takes a token.
    pub async fn read_material(
        &self,
        name: &str,
        version: Option<u64>,
    ) -> Result<SecretMaterial, ClientError> {
        let version = version.map(|version| version.to_string());
        let query: Vec<_> = version.iter().map(|version| ("version", version.as_str())).collect();
        let answer = self.ask(ApiRequest::read(Path::secret(name)?.with(&query))).await?;
        parse_secret(answer).await
    }

    /// `POST /v1/secrets`: a manual secret with material of any kind.
    pub async fn create_material(
        &self,
        name: &str,
        material: &Material,
        options: &PutOptions,
    ) -> Result<SecretMaterial, ClientError> {
        let body = write::create_material(name, material, options)?;
        let call = ApiRequest::keyed(Method::POST, Path::of("/v1/secrets")).with(body);
        parse_secret(self.ask(call).await?).await
    }

    /// `PUT /v1/secrets/{name}`: new material of the secret's own format, other settings, or both.
    pub async fn update_material(
        &self,
        name: &str,
        material: Option<&Material>,
        options: &PutOptions,
    ) -> Result<SecretMetadata, ClientError> {
        let body = write::update_material(material, options)?;
        read_json(self.ask(ApiRequest::keyed(Method::PUT, Path::secret(name)?).with(body)).await?).await
    }

    /// `PATCH /v1/secrets/{name}`: `patch` is an object with the members of a map that get another value.
    pub async fn patch_map(&self, name: &str, patch: &SecretText) -> Result<SecretMetadata, ClientError> {
        let body = Zeroizing::new(patch.expose().as_bytes().to_vec());
        read_json(self.ask(ApiRequest::keyed(Method::PATCH, Path::secret(name)?).with(body)).await?).await
    }

    /// `GET /v1/versions/{name}?past=true`: all that is known of its versions.
    pub async fn history(&self, name: &str) -> Result<Vec<VersionEntry>, ClientError> {
        read_list(self.ask(ApiRequest::read(Path::versions(name)?.with(&[("past", "true")]))).await?).await
    }

    /// `POST /v1/secrets/{name}/rollback`: the value of an older version becomes the next one.
    pub async fn roll_back(&self, name: &str, version: u64) -> Result<SecretMetadata, ClientError> {
        self.do_to_secret(name, "/rollback", &json!(RollbackRequest { version })).await
    }

    /// `DELETE /v1/secrets/{name}?recoverable=true`.
    pub async fn delete_recoverably(&self, name: &str) -> Result<(), ClientError> {
        let path = Path::secret(name)?.with(&[("recoverable", "true")]);
        self.ask(ApiRequest::keyed(Method::DELETE, path)).await.map(drop)
    }

    /// `DELETE /v1/secrets/{name}?version=`: removes one past version for good.
    pub async fn delete_version(&self, name: &str, version: u64) -> Result<(), ClientError> {
        let path = Path::secret(name)?.with(&[("version", &version.to_string())]);
        self.ask(ApiRequest::keyed(Method::DELETE, path)).await.map(drop)
    }

    /// `POST /v1/secrets/{name}/undelete`; `id` as [`Client::deleted_secrets`] tells it, else the one that was deleted last.
    pub async fn undelete(&self, name: &str, id: Option<&str>) -> Result<SecretMetadata, ClientError> {
        let request = UndeleteRequest { id: id.map(str::to_owned) };
        self.do_to_secret(name, "/undelete", &json!(request)).await
    }

    /// `GET /v1/deleted`: what can be brought back, of all names that begin with `prefix`.
    pub async fn deleted_secrets(&self, prefix: &str) -> Result<Vec<DeletedSecret>, ClientError> {
        self.read_pages("/v1/deleted", &[("prefix", prefix)]).await
    }

    /// `GET /v1/secrets?contains=`: all whose names hold `part`, page by page.
    pub async fn find_secrets(&self, part: &str) -> Result<Vec<SecretMetadata>, ClientError> {
        self.read_pages("/v1/secrets", &[("contains", part)]).await
    }

    /// `GET /v1/secrets`: all whose names begin with `prefix` and hold `part`, with what their owners say of them.
    pub async fn describe_secrets(
        &self,
        prefix: &str,
        part: &str,
    ) -> Result<Vec<DescribedSecret>, ClientError> {
        let mut query = vec![("prefix", prefix), ("contains", part)];
        // Vaults of earlier versions refuse what they don't know.
        query.retain(|(_, text)| !text.is_empty());
        self.read_pages("/v1/secrets", &query).await
    }

    /// `POST /v1/secrets/{name}/move`, with its history.
    pub async fn move_secret(&self, name: &str, to: &str) -> Result<SecretMetadata, ClientError> {
        self.do_to_secret(name, "/move", &json!(RelocateRequest { to: to.to_owned() })).await
    }

    /// `POST /v1/secrets/{name}/copy`, with its history.
    pub async fn copy_secret(&self, name: &str, to: &str) -> Result<SecretMetadata, ClientError> {
        self.do_to_secret(name, "/copy", &json!(RelocateRequest { to: to.to_owned() })).await
    }

    /// `POST /v1/shares`: a code that shows the value once.
    pub async fn share(
        &self,
        value: &SecretText,
        expires_in_secs: Option<u64>,
    ) -> Result<ShareAnswer, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::of("/v1/shares"));
        read_json(self.ask(call.with(write::share(value, expires_in_secs))).await?).await
    }

    /// `POST /v1/shares/open`: the value, which is gone with the answer.
    pub async fn open_share(&self, code: &SecretText) -> Result<SecretText, ClientError> {
        #[derive(Deserialize)]
        struct Opened {
            value: SecretText,
        }
        let call = ApiRequest::once(Method::POST, Path::of("/v1/shares/open")).with(write::open_share(code));
        Ok(read_json::<Opened>(self.ask(call).await?).await?.value)
    }

    /// `POST /v1/secrets/{name}/undelete?version=`: one version of a secret that is there.
    pub async fn undelete_version(&self, name: &str, version: u64) -> Result<SecretMetadata, ClientError> {
        let path = Path::secret(name)?.then("/undelete").with(&[("version", &version.to_string())]);
        let body = write::open(&json!(UndeleteRequest::default()));
        read_json(self.ask(ApiRequest::keyed(Method::POST, path).with(body)).await?).await
    }

    async fn do_to_secret(
        &self,
        name: &str,
        verb: &'static str,
        body: &serde_json::Value,
    ) -> Result<SecretMetadata, ClientError> {
        let call = ApiRequest::keyed(Method::POST, Path::secret(name)?.then(verb)).with(write::open(body));
        read_json(self.ask(call).await?).await
    }
}
