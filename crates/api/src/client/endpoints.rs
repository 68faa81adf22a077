//! Client methods for secrets, access control and administration.

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, KvVersion};
use percent_encoding::percent_decode_str;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{ApiRequest, Client, ClientError, Path, X_REQUEST_ID, header, read_json, read_list, write};
use crate::audit::{AuditHeads, AuditMatches, AuditPage, AuditStatus};
use crate::audit_discard::{AuditDiscard, AuditDiscardRequest};
use crate::audit_export::{AuditLines, AuditRange};
use crate::cluster::{
    ClusterInfo, MemberAnswer, NodeNotes, StepDownAnswer, TOKENLESS_READS_HEADER, TimeRewind, WARNING_HEADER,
};
use crate::kms::{KeyVerification, KmsStatus, RewrapAnswer, RewrapStatus};
use crate::lockouts::LockoutInfo;
use crate::secrets::{
    CreateSecretRequest, SecretMetadata, UpdateSecretRequest, VerifyAnswer, VerifyRequest, VersionInfo,
};
use crate::tokens::{GivenTokenInfo, TokenInfo};
use crate::written::WrittenVersion;

/// Response header with the percent-encoded cursor for the next page.
const X_NEXT_AFTER: &str = "x-next-after";

/// What [`Client::delete_secret`] deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deletion {
    /// The secret, which can be undeleted during the retention period.
    Recoverable,
    /// The secret and all its versions, for good.
    Permanent,
    /// The value of one past version, for good.
    Version(u64),
}

/// Secrets.
#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `POST /v1/secrets`. The caller need not be able to read the secret. [`Client::read_secret`] gets a generated value.
    pub async fn create_secret(&self, request: &CreateSecretRequest) -> Result<WrittenVersion, ClientError> {
        let at = self.locate(&request.name).await?;
        let body = write::create_secret(at.name(), request)?;
        at.request(ApiRequest::keyed(Method::POST, Path::new("/v1/secrets")).with(body)).await
    }

    /// `PUT /v1/secrets/{name}`: updates the value, the settings or both. The format cannot change.
    pub async fn update_secret(
        &self,
        name: &str,
        request: &UpdateSecretRequest,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let query: &[_] = if request.is_applied { &[("apply", "false")] } else { &[] };
        let mut path = at.secret()?.with(query);
        for source in &request.sources {
            path = path.with(&[("source", &self.beside(name, source))]);
        }
        at.request(ApiRequest::keyed(Method::PUT, path).with(write::update_secret(request)?)).await
    }

    /// `DELETE /v1/secrets/{name}`.
    pub async fn delete_secret(&self, name: &str, deletion: Deletion) -> Result<(), ClientError> {
        let at = self.locate(name).await?;
        let path = match deletion {
            Deletion::Recoverable => at.secret()?.with(&[("recoverable", "true")]),
            Deletion::Permanent => at.secret()?,
            Deletion::Version(version) => at.secret()?.with(&[("version", &version.to_string())]),
        };
        at.client.execute(ApiRequest::keyed(Method::DELETE, path)).await.map(drop)
    }

    /// `POST /v1/secrets/{name}/rotate`. The caller need not be able to read the secret.
    pub async fn rotate_secret(&self, name: &str) -> Result<WrittenVersion, ClientError> {
        let at = self.locate(name).await?;
        at.request(ApiRequest::once(Method::POST, at.secret()?.then("/rotate"))).await
    }

    /// `POST /v1/secrets/{name}/verify`.
    pub async fn verify_secret(
        &self,
        name: &str,
        request: &VerifyRequest,
    ) -> Result<VerifyAnswer, ClientError> {
        let at = self.locate(name).await?;
        let path = at.secret()?.then("/verify");
        let call = ApiRequest { method: Method::POST, ..ApiRequest::read(path) };
        read_json(at.client.execute(call.with(write::verify(request))).await?).await
    }

    /// `GET /v1/secrets`: lists the secrets whose names start with `prefix` and contain `part`, fetching all pages.
    pub async fn list_secrets(&self, prefix: &str, part: &str) -> Result<Vec<SecretMetadata>, ClientError> {
        self.locate(prefix).await?.list("/v1/secrets", part).await
    }

    /// `LIST /v1/secret/metadata/{folder}` of the Vault-compatible API. Returns the direct children, including those that
    /// the token cannot access. Subfolders end in `/`.
    pub async fn list_folder(&self, folder: &str) -> Result<Vec<String>, ClientError> {
        #[derive(Deserialize)]
        struct ListResponse {
            data: Keys,
        }
        #[derive(Deserialize)]
        struct Keys {
            keys: Vec<String>,
        }
        let at = self.locate(folder).await?;
        let path = Path::kv_folder(at.client.mount(), at.client.kv_version().await?, at.name())?;
        Ok(read_json::<ListResponse>(self.execute(ApiRequest::get(path)).await?).await?.data.keys)
    }

    pub(super) async fn kv_version(&self) -> Result<KvVersion, ClientError> {
        match self.mount_entry(&FullPath::of(self.mount(), "")).await {
            // The request that follows is refused too, and names the cause.
            Err(error) if self.mount() == BUILT_IN_MOUNT && matches!(error.status(), Some(403 | 404)) => {
                Ok(KvVersion::V2)
            }
            found => Ok(found?.version()),
        }
    }

    pub(super) async fn read_pages<T: DeserializeOwned>(
        &self,
        path: &'static str,
        query: &[(&str, &str)],
    ) -> Result<Vec<T>, ClientError> {
        let mut all = Vec::new();
        let mut after = None::<String>;
        loop {
            let mut query = query.to_vec();
            query.extend(after.as_deref().map(|after| ("after", after)));
            let response = self.execute(ApiRequest::read(Path::new(path).with(&query))).await?;
            after = header(&response, X_NEXT_AFTER).map(decode);
            all.append(&mut read_list(response).await?);
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    /// `GET /v1/versions/{name}`.
    pub async fn versions(&self, name: &str) -> Result<Vec<VersionInfo>, ClientError> {
        let at = self.locate(name).await?;
        read_list(at.client.execute(ApiRequest::read(Path::versions(at.name())?)).await?).await
    }
}

fn decode(name: &str) -> String {
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}

/// Roles and tokens.
#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `DELETE /v1/roles/{name}`.
    pub async fn delete_role(&self, name: &str) -> Result<(), ClientError> {
        self.execute(ApiRequest::once(Method::DELETE, Path::role(name)?)).await.map(drop)
    }

    /// `GET /v1/tokens`.
    pub async fn list_tokens(&self) -> Result<Vec<TokenInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/tokens"))).await?).await
    }

    /// `GET /v1/tokens?given=true`: the service tokens, or those whose identity contains `identity` in any case.
    pub async fn list_given_tokens(
        &self,
        identity: Option<&str>,
    ) -> Result<Vec<GivenTokenInfo>, ClientError> {
        let mut query = vec![("given", "true")];
        query.extend(identity.map(|text| ("identity", text)));
        self.read_pages("/v1/tokens", &query).await
    }

    /// `DELETE /v1/tokens/{name}`. Service tokens are identified by accessor.
    pub async fn revoke_token(&self, name: &str) -> Result<(), ClientError> {
        self.execute(ApiRequest::once(Method::DELETE, Path::token(name)?)).await.map(drop)
    }
}

/// Administration.
#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/cluster`.
    pub async fn cluster(&self) -> Result<(ClusterInfo, NodeNotes), ClientError> {
        let response = self.execute(ApiRequest::get(Path::new("/v1/admin/cluster"))).await?;
        let warnings = response.headers().get_all(WARNING_HEADER).iter();
        let notes = NodeNotes {
            warnings: warnings.filter_map(|value| value.to_str().ok()).map(str::to_owned).collect(),
            tokenless_reads: header(&response, TOKENLESS_READS_HEADER).and_then(|flag| flag.parse().ok()),
        };
        Ok((read_json(response).await?, notes))
    }

    /// `POST /v1/admin/cluster/nodes`. A node that `is_expected` need not be running, and votes once it has caught up.
    pub async fn add_node(
        &self,
        id: u64,
        address: &str,
        is_expected: bool,
    ) -> Result<MemberAnswer, ClientError> {
        let body = write::plain(&json!({"id": id, "address": address}));
        let query: &[_] = if is_expected { &[("expected", "true")] } else { &[] };
        let path = Path::new("/v1/admin/cluster/nodes").with(query);
        read_json(self.execute(ApiRequest::once(Method::POST, path).with(body).allow_long()).await?).await
    }

    /// `POST /v1/admin/cluster/nodes/{id}/promote`.
    pub async fn promote_node(&self, id: u64) -> Result<MemberAnswer, ClientError> {
        let path = Path::node(id).then("/promote");
        let call = ApiRequest { is_idempotent: true, ..ApiRequest::once(Method::POST, path) };
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `DELETE /v1/admin/cluster/nodes/{id}`. `force` removes the node even if the remaining nodes lack a quorum.
    pub async fn remove_node(&self, id: u64, force: bool) -> Result<(), ClientError> {
        let query: &[_] = if force { &[("force", "true")] } else { &[] };
        self.execute(ApiRequest::once(Method::DELETE, Path::node(id).with(query)).allow_long())
            .await
            .map(drop)
    }

    /// `POST /v1/admin/cluster/step-down`.
    pub async fn step_down(&self) -> Result<StepDownAnswer, ClientError> {
        read_json(
            self.execute(ApiRequest::once(Method::POST, Path::new("/v1/admin/cluster/step-down"))).await?,
        )
        .await
    }

    /// `GET /v1/admin/cluster/time`.
    pub async fn preview_time_rewind(&self) -> Result<TimeRewind, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/cluster/time")).allow_long()).await?)
            .await
    }

    /// `POST /v1/admin/cluster/time/rewind`.
    pub async fn rewind_time(&self) -> Result<TimeRewind, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/cluster/time/rewind"));
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `POST /v1/admin/kms/rewrap`.
    pub async fn rewrap(&self) -> Result<RewrapAnswer, ClientError> {
        read_json(
            self.execute(ApiRequest::once(Method::POST, Path::new("/v1/admin/kms/rewrap")).allow_long())
                .await?,
        )
        .await
    }

    /// `GET /v1/admin/kms/rewrap/status`.
    pub async fn rewrap_status(&self) -> Result<RewrapStatus, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/kms/rewrap/status"))).await?).await
    }

    /// `POST /v1/admin/kms/verify`. With `compact`, every member also erases replaced data from its files.
    pub async fn start_key_verification(&self, compact: bool) -> Result<KeyVerification, ClientError> {
        let query: &[_] = if compact { &[("compact", "true")] } else { &[] };
        let path = Path::new("/v1/admin/kms/verify").with(query);
        read_json(self.execute(ApiRequest::once(Method::POST, path).allow_long()).await?).await
    }

    /// `GET /v1/admin/kms/verify`.
    pub async fn key_verification(&self) -> Result<KeyVerification, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/kms/verify"))).await?).await
    }

    /// `GET /v1/admin/kms/status`.
    pub async fn kms_status(&self) -> Result<KmsStatus, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/kms/status"))).await?).await
    }

    /// `GET /v1/admin/lockouts`.
    pub async fn list_lockouts(&self) -> Result<Vec<LockoutInfo>, ClientError> {
        read_list(self.execute(ApiRequest::get(Path::new("/v1/admin/lockouts"))).await?).await
    }

    /// `DELETE /v1/admin/lockouts/{address}`.
    pub async fn lift_lockout(&self, address: &str) -> Result<(), ClientError> {
        self.execute(ApiRequest::once(Method::DELETE, Path::lockout(address)?)).await.map(drop)
    }

    /// `GET /v1/admin/audit` on the responding node. Also returns the request ID, which identifies this call's own
    /// audit record.
    pub async fn audit(&self, query: &[(&str, &str)]) -> Result<(AuditPage, Option<String>), ClientError> {
        let response = self.execute(ApiRequest::get(Path::new("/v1/admin/audit").with(query))).await?;
        let request_id = header(&response, X_REQUEST_ID).map(str::to_owned);
        Ok((read_json(response).await?, request_id))
    }

    /// `GET /v1/admin/audit/search`.
    pub async fn search_audit(&self, query: &[(&str, &str)]) -> Result<AuditMatches, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/audit/search").with(query))).await?).await
    }

    /// `GET /v1/admin/audit/status`.
    pub async fn audit_status(&self) -> Result<AuditStatus, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/audit/status"))).await?).await
    }

    /// `POST /v1/admin/audit/discard`.
    pub async fn discard_audit(&self, request: &AuditDiscardRequest) -> Result<AuditDiscard, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/audit/discard"));
        read_json(self.execute(call.with(write::plain(&json!(request))).allow_long()).await?).await
    }

    /// `GET /v1/admin/audit/heads`.
    pub async fn audit_heads(&self) -> Result<AuditHeads, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/audit/heads"))).await?).await
    }

    /// `GET /v1/admin/audit/range`. The query takes `node`, `from` and `to`.
    pub async fn audit_range(&self, query: &[(&str, &str)]) -> Result<AuditRange, ClientError> {
        let call = ApiRequest::get(Path::new("/v1/admin/audit/range").with(query));
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `GET /v1/admin/audit/lines`: the first page of a node's records from `first` through `last`.
    pub async fn audit_lines(&self, node: u64, first: u64, last: u64) -> Result<AuditLines, ClientError> {
        let [node, first, last] = [node, first, last].map(|number| number.to_string());
        let query = [("node", node.as_str()), ("first", first.as_str()), ("last", last.as_str())];
        let call = ApiRequest::get(Path::new("/v1/admin/audit/lines").with(&query));
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `GET /readyz`. The error explains why the node is not ready.
    pub async fn ready(&self) -> Result<(), ClientError> {
        self.execute(ApiRequest::get(Path::new("/readyz"))).await.map(drop)
    }
}
