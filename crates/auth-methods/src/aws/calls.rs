//! The server's calls to STS and IAM.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_auth::{AuthError, Host};
use hyperion_vault_aws::{
    AwsApi, CallError, CredentialError, Credentials, IAM_VERSION, Region, Reply, Request, STS_VERSION,
    Service, authority,
};
use parking_lot::Mutex;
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

enum LookupError {
    /// IAM has no such principal.
    Unknown(String),
    /// The server's own credentials are missing, refused or for another account.
    NoAccess(String),
    Other(AuthError),
}

impl From<AuthError> for LookupError {
    fn from(error: AuthError) -> LookupError {
        LookupError::Other(error)
    }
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

    pub(super) async fn caller(
        &self,
        config: &ClientConfig,
        mut signed: StsRequest,
    ) -> Result<Caller, AuthError> {
        if config.sts_policy().endpoint.is_none() {
            let endpoint = self.endpoint(Service::Sts, signed.region()).await?;
            if signed.region().sts_endpoint().is_ok_and(|standard| standard != endpoint) {
                signed.send_to(&endpoint);
            }
        }
        let reply = self.send(signed.request()).await;
        let result = reply.and_then(|reply| reply.result("GetCallerIdentity", ["Arn", "UserId", "Account"]));
        let advice = self.advice(Service::Sts, config.sts_policy().endpoint);
        let [arn, user_id, account] = result.map_err(|error| match error {
            CallError::Refused(code) => AuthError::not_admitted(
                "refused by AWS STS",
                format!("AWS STS refused the signed request with {code}; check the client's credentials, clock and region{advice}"),
            ),
            CallError::Unavailable(cause) => outage("STS", signed.request(), &(cause + &advice)),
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

    /// Sends an unsigned request, which a working STS refuses.
    pub(super) async fn probe(&self, config: &ClientConfig) -> Result<(), AuthError> {
        let endpoint = match (config.sts_policy().endpoint, Region::parse(&config.sts_region)) {
            (Some(endpoint), _) => endpoint.to_owned(),
            (None, Some(region)) => self.endpoint(Service::Sts, &region).await?,
            (None, None) => self.endpoint(Service::Sts, &self.api.region().await).await?,
        };
        let request = Request::query(&endpoint, &[("Action", "GetCallerIdentity"), ("Version", STS_VERSION)]);
        match self.send(&request).await.and_then(|reply| reply.check("GetCallerIdentity")) {
            Ok(()) | Err(CallError::Refused(_)) => Ok(()),
            Err(CallError::Unavailable(cause)) => Err(outage("STS", &request, &cause)),
        }
    }

    pub(super) async fn unique_id(
        &self,
        host: &dyn Host,
        principal: &Principal,
    ) -> Result<String, AuthError> {
        let found = self.look_up(host, &ClientConfig::load(host)?, principal).await;
        found.map(|[_, id]| id).map_err(|error| match error {
            LookupError::Unknown(cause) | LookupError::NoAccess(cause) => AuthError::Invalid(format!(
                "cannot look up the unique ID of {principal}: {cause}; to bind by name alone, create the role with resolve_aws_unique_ids=false"
            )),
            LookupError::Other(other) => other,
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
        let cached = self.full_arns.lock().get(&key).cloned();
        if let Some(arn) = cached {
            return Ok(arn);
        }
        let cause = match self.look_up(host, &config, role).await {
            Ok([arn, id]) if id == unique_id => {
                let mut cache = self.full_arns.lock();
                if cache.len() >= CACHED_ARNS_MAX {
                    cache.clear();
                }
                cache.insert(key, arn.clone());
                return Ok(arn);
            }
            Ok(_) => "it has been recreated".to_owned(),
            Err(LookupError::Unknown(cause)) => cause,
            // This says nothing about the caller.
            Err(LookupError::NoAccess(cause)) => {
                self.api.count_refusal();
                let message = format!(
                    "the vault has no access to IAM, where it must look up the path of {role}: {cause}"
                );
                return Err(AuthError::unavailable(message.clone(), message));
            }
            Err(LookupError::Other(other)) => return Err(other),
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
    ) -> Result<[String; 2], LookupError> {
        let (action, parameter, paths) = match principal.is_role() {
            true => ("GetRole", "RoleName", ["Role/Arn", "Role/RoleId"]),
            false => ("GetUser", "UserName", ["User/Arn", "User/UserId"]),
        };
        let credentials = self.credentials_for(host, config, principal).await?;
        let endpoint = match config.iam_endpoint() {
            Some(endpoint) => endpoint.to_owned(),
            None => self.endpoint(Service::Iam, principal.home()).await?,
        };
        let request = Request::query(
            &endpoint,
            &[("Action", action), ("Version", IAM_VERSION), (parameter, principal.name())],
        )
        .signed(&credentials, ("iam", principal.home()), host.now()?)
        .map_err(unsigned)?;
        let result = self.send(&request).await.and_then(|reply| reply.result(action, paths));
        let advice = self.advice(Service::Iam, config.iam_endpoint());
        let [arn, id] = result.map_err(|error| failure("IAM", &request, error, &advice))?;
        // IAM looks in the account of the credentials, which may have a principal of the same name.
        if !Principal::parse(&arn).is_some_and(|found| found.is_same(principal)) {
            let account = principal.account();
            return Err(LookupError::NoAccess(format!(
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
    ) -> Result<Credentials, LookupError> {
        let Some(access) = AccountAccess::load(host, principal.account())? else {
            return self.credentials(config).await;
        };
        let region = Region::parse(&config.sts_region).unwrap_or_else(|| principal.home().clone());
        let endpoint = match config.sts_policy().endpoint {
            // Otherwise the mount's manager could capture the request, and assume any role that trusts the server.
            Some(endpoint) if config.access_key.is_empty() && !region.has_sts_host(authority(endpoint)) => {
                return Err(LookupError::NoAccess(
                    "assuming a role needs an access_key, unless sts_endpoint is AWS's endpoint for sts_region".to_owned(),
                ));
            }
            Some(endpoint) => endpoint.to_owned(),
            None => self.endpoint(Service::Sts, &region).await?,
        };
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
        let request = Request::query(&endpoint, &parameters)
            .signed(&credentials, ("sts", &region), host.now()?)
            .map_err(unsigned)?;
        let result = self.send(&request).await.and_then(|reply| reply.credentials("AssumeRole"));
        let advice = self.advice(Service::Sts, config.sts_policy().endpoint);
        result.map_err(|error| failure("STS", &request, error, &advice))
    }

    async fn credentials(&self, config: &ClientConfig) -> Result<Credentials, LookupError> {
        if config.access_key.is_empty() {
            let found = timeout(CALL_TIMEOUT, self.api.own_credentials()).await;
            let timed_out = |_| Err(CredentialError::Unavailable("the request timed out".to_owned()));
            return found.unwrap_or_else(timed_out).map_err(no_credentials);
        }
        let secret = config
            .secret_key
            .as_ref()
            .ok_or_else(|| LookupError::NoAccess("config/client has no secret_key".to_owned()))?;
        let secret_key = String::from_utf8_lossy(secret.as_bytes()).trim().to_owned().into();
        Ok(Credentials { access_key: config.access_key.trim().to_owned(), secret_key, session_token: None })
    }

    async fn endpoint(&self, service: Service, region: &Region) -> Result<String, AuthError> {
        let found = self.api.endpoint(service, region).await;
        found.map_err(|error| AuthError::unavailable("the server's AWS configuration is unusable", error))
    }

    async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        self.api.look_up_host(request).await;
        let slots = self.slots_of(authority(&request.url));
        let call = async {
            let _slot = slots.acquire().await;
            self.api.send(request).await
        };
        timeout(CALL_TIMEOUT, call)
            .await
            .unwrap_or_else(|_| Err(CallError::Unavailable("the request timed out".to_owned())))
    }

    /// Returns a suffix for an error message. It is empty if the mount has an endpoint of its own.
    fn advice(&self, service: Service, of_mount: Option<&str>) -> String {
        let advice = self.api.endpoint_advice(service).filter(|_| of_mount.is_none());
        advice.map(|advice| format!("; {advice}")).unwrap_or_default()
    }

    fn slots_of(&self, endpoint: &str) -> Arc<Semaphore> {
        let mut all = self.slots.lock();
        all.retain(|_, slots| Arc::strong_count(slots) > 1);
        Arc::clone(
            all.entry(endpoint.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(CONCURRENT_CALLS_MAX))),
        )
    }
}

/// Classifies the failure of a request that the server has signed.
fn failure(service: &str, request: &Request, error: CallError, advice: &str) -> LookupError {
    match error {
        CallError::Refused(code) => {
            let cause = format!("AWS {service} responded with {code}{advice}");
            if code == "NoSuchEntity" { LookupError::Unknown(cause) } else { LookupError::NoAccess(cause) }
        }
        CallError::Unavailable(cause) => outage(service, request, &(cause + advice)).into(),
    }
}

fn outage(service: &str, request: &Request, cause: &str) -> AuthError {
    AuthError::unavailable(
        format!("AWS {service} is unavailable: {cause}"),
        format!("{}: {cause}", authority(&request.url)),
    )
}

/// The cause may name the server's files, so it is only logged.
fn no_credentials(error: CredentialError) -> LookupError {
    let cause = match error {
        CredentialError::Unavailable(_) => {
            return AuthError::unavailable(
                "the source of the server's AWS credentials is unavailable",
                error,
            )
            .into();
        }
        CredentialError::Refused(_) => "AWS refuses the server its role",
        CredentialError::NotFound(_)
        | CredentialError::NoMetadataService(_)
        | CredentialError::Invalid(_)
        | CredentialError::Failed(_) => "the server found no AWS credentials",
    };
    tracing::warn!(cause = %error, "the AWS auth method has no credentials");
    LookupError::NoAccess(format!("{cause}, and config/client has no access_key"))
}

fn unsigned(error: impl ToString) -> LookupError {
    LookupError::NoAccess(error.to_string())
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    struct OneHungEndpoint;

    impl AwsApi for OneHungEndpoint {
        fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Reply, CallError>> {
            Box::pin(async move {
                if request.url.contains("hung") {
                    std::future::pending::<()>().await;
                }
                Ok(Reply { status: 200, body: Vec::new().into() })
            })
        }

        fn own_credentials(&self) -> BoxFuture<'_, Result<Credentials, CredentialError>> {
            Box::pin(async { Err(CredentialError::NotFound("none".to_owned())) })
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
