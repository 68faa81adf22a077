//! Client methods for secrets, access control and administration.

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, KvVersion};
use percent_encoding::percent_decode_str;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::locate::Named;
use super::{ApiRequest, Client, ClientError, Path, X_REQUEST_ID, header, read_json, read_list, write};
use crate::audit::{AuditHeads, AuditMatches, AuditPage, AuditStatus};
use crate::audit_discard::{AuditDiscard, AuditDiscardRequest};
use crate::audit_export::{AuditLines, AuditRange};
use crate::cluster::{
    ClusterHealth, ClusterInfo, ClusterReport, MemberAnswer, StepDownAnswer, TimeRewind, WARNING_HEADER,
};
use crate::kms::{KeyVerification, KmsStatus, RewrapAnswer, RewrapDetails, RewrapStatus};
use crate::lockouts::{LockoutDetails, LockoutInfo};
use crate::roles::{Permission, RoleInfo};
use crate::secrets::{
    CreateSecretRequest, SecretMetadata, SecretValue, UpdateSecretRequest, VerifyAnswer, VerifyRequest,
    VersionInfo,
};
use crate::tokens::{GivenTokenInfo, IssueTokenRequest, IssuedToken, TokenInfo};
use crate::written::WrittenVersion;

/// Response header with the percent-encoded cursor for the next page.
const X_NEXT_AFTER: &str = "x-next-after";

/// Page size for [`Client::some_given_tokens`].
const SAMPLE_LIMIT: &str = "100";

/// Secrets.
#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `POST /v1/secrets`, for a caller who may also read the secret. Any other gets [`ClientError::Unreadable`] although
    /// the secret was created, and should use [`Client::create_secret_without_value`].
    pub async fn create_secret(&self, request: &CreateSecretRequest) -> Result<SecretValue, ClientError> {
        self.create_as(request).await
    }

    /// `POST /v1/secrets`. Ignores the value in the response, so the caller need not be able to read.
    pub async fn create_secret_without_value(
        &self,
        request: &CreateSecretRequest,
    ) -> Result<WrittenVersion, ClientError> {
        self.create_as(request).await
    }

    async fn create_as<T: Named + DeserializeOwned>(
        &self,
        request: &CreateSecretRequest,
    ) -> Result<T, ClientError> {
        let at = self.locate(&request.name).await?;
        let call = ApiRequest::keyed(Method::POST, Path::new("/v1/secrets"))
            .with(write::create_secret(at.name(), request));
        at.request(call).await
    }

    /// `GET /v1/secrets/{name}`. Reads the current version unless `version` is given.
    pub async fn read_secret(&self, name: &str, version: Option<u64>) -> Result<SecretValue, ClientError> {
        let at = self.locate(name).await?;
        let version = version.map(|version| version.to_string());
        let query: Vec<_> = version.iter().map(|version| ("version", version.as_str())).collect();
        at.request(ApiRequest::read(at.secret()?.with(&query))).await
    }

    /// `PUT /v1/secrets/{name}`. Set `is_applied` if the database already has the password (`?apply=false`).
    pub async fn update_secret(
        &self,
        name: &str,
        request: &UpdateSecretRequest,
        is_applied: bool,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let query: &[_] = if is_applied { &[("apply", "false")] } else { &[] };
        let call = ApiRequest::keyed(Method::PUT, at.secret()?.with(query));
        at.request(call.with(write::update_secret(request))).await
    }

    /// `DELETE /v1/secrets/{name}`.
    pub async fn delete_secret(&self, name: &str) -> Result<(), ClientError> {
        let at = self.locate(name).await?;
        at.client.execute(ApiRequest::keyed(Method::DELETE, at.secret()?)).await.map(drop)
    }

    /// `POST /v1/secrets/{name}/rotate`, for a caller who may also read the secret. Any other gets
    /// [`ClientError::Unreadable`] although the secret was rotated, and should use [`Client::rotate_secret_without_value`].
    pub async fn rotate_secret(&self, name: &str) -> Result<SecretValue, ClientError> {
        self.rotate_as(name).await
    }

    /// `POST /v1/secrets/{name}/rotate`. Ignores the value in the response, so the caller need not be able to read.
    pub async fn rotate_secret_without_value(&self, name: &str) -> Result<WrittenVersion, ClientError> {
        self.rotate_as(name).await
    }

    async fn rotate_as<T: Named + DeserializeOwned>(&self, name: &str) -> Result<T, ClientError> {
        let at = self.locate(name).await?;
        let path = at.secret()?.then("/rotate");
        at.request(ApiRequest::once(Method::POST, path)).await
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

    /// `GET /v1/secrets`: lists secrets by prefix, fetching all pages.
    pub async fn list_secrets(&self, prefix: &str) -> Result<Vec<SecretMetadata>, ClientError> {
        self.locate(prefix).await?.list("/v1/secrets", "").await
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
    /// `POST /v1/roles`.
    pub async fn create_role(
        &self,
        name: &str,
        description: Option<&str>,
        is_admin: bool,
        permissions: &[Permission],
    ) -> Result<RoleInfo, ClientError> {
        let body = json!({"name": name, "description": description, "is_admin": is_admin, "permissions": permissions});
        let call = ApiRequest::once(Method::POST, Path::new("/v1/roles")).with(write::plain(&body));
        read_json(self.execute(call).await?).await
    }

    /// `GET /v1/roles`.
    pub async fn list_roles(&self) -> Result<Vec<RoleInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/roles"))).await?).await
    }

    /// `GET /v1/roles/{name}`.
    pub async fn read_role(&self, name: &str) -> Result<RoleInfo, ClientError> {
        read_json(self.execute(ApiRequest::read(Path::role(name)?)).await?).await
    }

    /// `PUT /v1/roles/{name}/permissions`.
    pub async fn set_permissions(
        &self,
        name: &str,
        permissions: &[Permission],
    ) -> Result<RoleInfo, ClientError> {
        let path = Path::role(name)?.then("/permissions");
        let call = ApiRequest { is_idempotent: true, ..ApiRequest::once(Method::PUT, path) };
        read_json(self.execute(call.with(write::plain(&json!({"permissions": permissions})))).await?).await
    }

    /// `DELETE /v1/roles/{name}`.
    pub async fn delete_role(&self, name: &str) -> Result<(), ClientError> {
        self.execute(ApiRequest::once(Method::DELETE, Path::role(name)?)).await.map(drop)
    }

    /// `POST /v1/tokens`.
    pub async fn issue_token(&self, request: &IssueTokenRequest) -> Result<IssuedToken, ClientError> {
        let body = json!({"name": request.name, "role": request.role,
            "expires_in_secs": request.expires_in_secs, "allowed_ips": request.allowed_ips});
        let call = ApiRequest::once(Method::POST, Path::new("/v1/tokens")).with(write::plain(&body));
        read_json(self.execute(call).await?).await
    }

    /// `GET /v1/tokens`.
    pub async fn list_tokens(&self) -> Result<Vec<TokenInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/tokens"))).await?).await
    }

    /// `GET /v1/tokens?given=true`: lists service tokens, fetching all pages.
    pub async fn list_given_tokens(&self) -> Result<Vec<GivenTokenInfo>, ClientError> {
        self.read_pages("/v1/tokens", &[("given", "true")]).await
    }

    /// Like [`Client::list_given_tokens`], for those whose identity contains `text` in any case. An older server answers 400.
    pub async fn find_given_tokens(&self, text: &str) -> Result<Vec<GivenTokenInfo>, ClientError> {
        self.read_pages("/v1/tokens", &[("given", "true"), ("identity", text)]).await
    }

    /// Lists up to 100 service tokens, as a cheap check for whether any exist.
    pub async fn some_given_tokens(&self) -> Result<Vec<GivenTokenInfo>, ClientError> {
        let path = Path::new("/v1/tokens").with(&[("given", "true"), ("limit", SAMPLE_LIMIT)]);
        read_list(self.execute(ApiRequest::read(path)).await?).await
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
    pub async fn cluster(&self) -> Result<ClusterInfo, ClientError> {
        Ok(self.cluster_with_warnings().await?.0)
    }

    /// `GET /v1/admin/cluster`, with whether commits succeed and the round trip to each member.
    pub async fn cluster_report(&self) -> Result<ClusterReport, ClientError> {
        Ok(self.cluster_health().await?.report)
    }

    /// `GET /v1/admin/cluster`, with everything that the node reports.
    pub async fn cluster_health(&self) -> Result<ClusterHealth, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/cluster"))).await?).await
    }

    /// `GET /v1/admin/cluster`, with the warnings about the responding node's configuration.
    pub async fn cluster_with_warnings(&self) -> Result<(ClusterInfo, Vec<String>), ClientError> {
        self.cluster_with_warnings_as().await
    }

    /// Like [`Client::cluster_with_warnings`], for a type with fields that [`ClusterInfo`] lacks.
    pub async fn cluster_with_warnings_as<T: DeserializeOwned>(
        &self,
    ) -> Result<(T, Vec<String>), ClientError> {
        let response = self.execute(ApiRequest::get(Path::new("/v1/admin/cluster"))).await?;
        let warnings = response
            .headers()
            .get_all(WARNING_HEADER)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .map(str::to_owned)
            .collect();
        Ok((read_json(response).await?, warnings))
    }

    /// `POST /v1/admin/cluster/nodes`.
    pub async fn add_node(&self, id: u64, address: &str) -> Result<MemberAnswer, ClientError> {
        let body = write::plain(&json!({"id": id, "address": address}));
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/cluster/nodes")).with(body);
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `POST /v1/admin/cluster/nodes?expected=true`. The node need not be running, and votes once it has caught up.
    pub async fn add_expected_node(&self, id: u64, address: &str) -> Result<MemberAnswer, ClientError> {
        let body = write::plain(&json!({"id": id, "address": address}));
        let path = Path::new("/v1/admin/cluster/nodes").with(&[("expected", "true")]);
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
        Ok(self.rewrap_details().await?.status)
    }

    /// Like [`Client::rewrap_status`], and says if the pending work is unknown.
    pub async fn rewrap_details(&self) -> Result<RewrapDetails, ClientError> {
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

    /// Like [`Client::list_lockouts`], with what each lockout blocks.
    pub async fn list_lockout_details(&self) -> Result<Vec<LockoutDetails>, ClientError> {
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

    /// `POST /v1/admin/audit/discard`. Older servers respond with 404.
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
