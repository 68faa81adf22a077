//! The server's calls to STS and IAM.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_auth::{AuthError, Host};
use hyperion_vault_aws::{CallError, Credentials, Region, Reply, Request, STS_VERSION, authority};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::StsRequest;
use super::arn::Principal;
use super::config::{AccountAccess, ClientConfig};

/// Per endpoint, so that an outage in one region delays no login in another.
const CONCURRENT_CALLS_MAX: usize = 64;
/// Includes the wait for a free slot.
const CALL_TIMEOUT: Duration = Duration::from_secs(4);
const CACHED_ARNS_MAX: usize = 4_096;

/// The port through which the method reaches AWS.
#[async_trait]
pub trait AwsApi: Send + Sync + 'static {
    /// Must follow no redirect, and limit the size of the response.
    async fn send(&self, request: &Request) -> Result<Reply, CallError>;

    /// Returns the server's ambient credentials, or why it has none.
    async fn own_credentials(&self) -> Result<Credentials, String>;
}

/// Who signed a request, according to STS.
pub(super) struct Caller {
    /// Includes the session of a role.
    pub arn: String,
    pub unique_id: String,
    pub principal: Principal,
}

pub(super) struct Calls {
    api: Arc<dyn AwsApi>,
    /// For the endpoints that have calls in progress.
    slots: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    /// By IAM endpoint, canonical ARN and unique ID. A role's path never changes, and IAM has low rate limits.
    full_arns: Mutex<BTreeMap<[String; 3], String>>,
}

impl Calls {
    pub(super) fn new(api: Arc<dyn AwsApi>) -> Calls {
        Calls { api, slots: Mutex::default(), full_arns: Mutex::default() }
    }

    pub(super) async fn caller(&self, signed: &StsRequest) -> Result<Caller, AuthError> {
        let reply = self.send(signed.request()).await;
        let result = reply.and_then(|reply| reply.result("GetCallerIdentity", ["Arn", "UserId", "Account"]));
        let [arn, user_id, account] = result.map_err(|error| match error {
            CallError::Refused(code) => AuthError::not_admitted(
                "refused by AWS STS",
                format!("AWS STS refused the signed request with {code}; check the client's credentials, clock and region"),
            ),
            CallError::Unavailable(_) => failure("STS", signed.request(), error),
        })?;
        // One partition cannot vouch for the principals of another.
        let principal = Principal::of_caller(&arn)
            .filter(|principal| {
                principal.account() == account && principal.home().partition() == signed.region().partition()
            })
            .ok_or_else(|| {
                AuthError::not_admitted(
                    "unsupported AWS principal",
                    "only the IAM roles and users of the signing region's partition can log in",
                )
            })?;
        Ok(Caller { arn, unique_id: user_id.split(':').next().unwrap_or_default().to_owned(), principal })
    }

    pub(super) async fn unique_id(
        &self,
        host: &dyn Host,
        principal: &Principal,
    ) -> Result<String, AuthError> {
        let found = self.look_up(host, &ClientConfig::load(host)?, principal).await;
        found.map(|[_, id]| id).map_err(|error| match error {
            AuthError::Invalid(cause) => AuthError::Invalid(format!(
                "cannot look up the unique ID of {principal}: {cause}; to bind by name alone, create the role with resolve_aws_unique_ids=false"
            )),
            other => other,
        })
    }

    /// Returns a role's ARN with its path.
    pub(super) async fn full_arn(
        &self,
        host: &dyn Host,
        role: &Principal,
        unique_id: &str,
    ) -> Result<String, AuthError> {
        let config = ClientConfig::load(host)?;
        let key =
            [config.iam_endpoint().unwrap_or_default().to_owned(), role.canonical(), unique_id.to_owned()];
        let cached = self.full_arns.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        if let Some(arn) = cached {
            return Ok(arn);
        }
        let cause = match self.look_up(host, &config, role).await {
            Ok([arn, id]) if id == unique_id => {
                let mut cache = self.full_arns.lock().unwrap_or_else(PoisonError::into_inner);
                if cache.len() >= CACHED_ARNS_MAX {
                    cache.clear();
                }
                cache.insert(key, arn.clone());
                return Ok(arn);
            }
            Ok(_) => "it has been recreated".to_owned(),
            Err(AuthError::Invalid(cause)) => cause,
            Err(other) => return Err(other),
        };
        Err(AuthError::not_admitted(
            "IAM lookup failed",
            format!("cannot look up the path of {role} to match a wildcard: {cause}"),
        ))
    }

    /// Returns the full ARN and the unique ID.
    async fn look_up(
        &self,
        host: &dyn Host,
        config: &ClientConfig,
        principal: &Principal,
    ) -> Result<[String; 2], AuthError> {
        let (action, parameter, paths) = match principal.is_role() {
            true => ("GetRole", "RoleName", ["Role/Arn", "Role/RoleId"]),
            false => ("GetUser", "UserName", ["User/Arn", "User/UserId"]),
        };
        let credentials = self.credentials_for(host, config, principal).await?;
        let endpoint = config.iam_endpoint().map_or_else(|| principal.home().iam_endpoint(), str::to_owned);
        let request = Request::query(
            &endpoint,
            &[("Action", action), ("Version", "2010-05-08"), (parameter, principal.name())],
        )
        .signed(&credentials, ("iam", principal.home()), host.now()?);
        let result = self.send(&request).await.and_then(|reply| reply.result(action, paths));
        let [arn, id] = result.map_err(|error| failure("IAM", &request, error))?;
        // IAM looks in the account of the credentials, which may have a principal of the same name.
        if !Principal::parse(&arn).is_some_and(|found| found.is_same(principal)) {
            let account = principal.account();
            return Err(AuthError::Invalid(format!(
                "the vault's credentials belong to another account, so it needs config/sts/{account}"
            )));
        }
        Ok([arn, id])
    }

    /// Returns credentials for the principal's account.
    async fn credentials_for(
        &self,
        host: &dyn Host,
        config: &ClientConfig,
        principal: &Principal,
    ) -> Result<Credentials, AuthError> {
        let Some(access) = AccountAccess::load(host, principal.account())? else {
            return self.credentials(config).await;
        };
        let region = Region::parse(&config.sts_region).unwrap_or_else(|| principal.home().clone());
        let endpoint = config.sts_policy().endpoint.map_or_else(|| region.sts_endpoint(), str::to_owned);
        // Otherwise the mount's manager could capture the request, and assume any role that trusts the server.
        if config.access_key.is_empty() && !region.has_sts_host(authority(&endpoint)) {
            return Err(AuthError::invalid(
                "assuming a role needs an access_key, unless sts_endpoint is AWS's endpoint for sts_region",
            ));
        }
        let mut parameters = vec![
            ("Action", "AssumeRole"),
            ("Version", STS_VERSION),
            ("RoleArn", access.role.as_str()),
            ("RoleSessionName", "hyperion-vault"),
            ("DurationSeconds", "900"),
            ("ExternalId", access.external_id.as_str()),
        ];
        parameters.retain(|(_, value)| !value.is_empty());
        let credentials = self.credentials(config).await?;
        let request =
            Request::query(&endpoint, &parameters).signed(&credentials, ("sts", &region), host.now()?);
        let result = self.send(&request).await.and_then(|reply| reply.credentials("AssumeRole"));
        result.map_err(|error| failure("STS", &request, error))
    }

    async fn credentials(&self, config: &ClientConfig) -> Result<Credentials, AuthError> {
        if config.access_key.is_empty() {
            let found = timeout(CALL_TIMEOUT, self.api.own_credentials()).await;
            return found.unwrap_or_else(|elapsed| Err(elapsed.to_string())).map_err(|cause| {
                tracing::warn!(cause, "the AWS auth method found no credentials");
                AuthError::invalid("the server found no AWS credentials, and config/client has no access_key")
            });
        }
        let secret = config
            .secret_key
            .as_ref()
            .ok_or_else(|| AuthError::invalid("config/client has no secret_key"))?;
        let secret_key = String::from_utf8_lossy(secret.as_bytes()).trim().to_owned().into();
        Ok(Credentials { access_key: config.access_key.trim().to_owned(), secret_key, session_token: None })
    }

    async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        let slots = self.slots_of(authority(&request.url));
        let call = async {
            let _slot = slots.acquire().await;
            self.api.send(request).await
        };
        timeout(CALL_TIMEOUT, call)
            .await
            .unwrap_or_else(|_| Err(CallError::Unavailable("the request timed out".to_owned())))
    }

    fn slots_of(&self, endpoint: &str) -> Arc<Semaphore> {
        let mut all = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, slots| Arc::strong_count(slots) > 1);
        Arc::clone(
            all.entry(endpoint.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(CONCURRENT_CALLS_MAX))),
        )
    }
}

fn failure(service: &str, request: &Request, error: CallError) -> AuthError {
    match error {
        CallError::Refused(code) => AuthError::Invalid(format!("AWS {service} responded with {code}")),
        CallError::Unavailable(cause) => AuthError::unavailable(
            format!("AWS {service} is unavailable: {cause}"),
            format!("{}: {cause}", authority(&request.url)),
        ),
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    struct OneHungEndpoint;

    #[async_trait]
    impl AwsApi for OneHungEndpoint {
        async fn send(&self, request: &Request) -> Result<Reply, CallError> {
            if request.url.contains("hung") {
                std::future::pending::<()>().await;
            }
            Ok(Reply { status: 200, body: Vec::new().into() })
        }

        async fn own_credentials(&self) -> Result<Credentials, String> {
            Err("none".to_owned())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_endpoint_fails_promptly_and_delays_no_other() {
        let (calls, start) = (Arc::new(Calls::new(Arc::new(OneHungEndpoint))), Instant::now());
        let call = |endpoint: &'static str| {
            let calls = Arc::clone(&calls);
            async move { (calls.send(&Request::query(endpoint, &[])).await.is_ok(), start.elapsed().as_secs()) }
        };
        let hung: JoinSet<_> = (0..3 * CONCURRENT_CALLS_MAX).map(|_| call("https://hung.example")).collect();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(call("https://other.example").await, (true, 1));
        assert_eq!(hung.join_all().await, [(false, CALL_TIMEOUT.as_secs()); 3 * CONCURRENT_CALLS_MAX]);
    }
}
