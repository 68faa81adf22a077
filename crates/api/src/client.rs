//! The typed client: asks the nodes of a cluster in turn until one answers, and remembers how far the answers were.
//!
//! A request that was certainly not carried out is asked again of the next node: one whose connection was refused, and
//! one that was answered with 503, after as long as that says. One whose connection broke may have been carried out,
//! and so may one whose 503 says so (`X-Vault-Unconfirmed`), and one that a node took and said nothing to; it is asked again
//! only where that makes no difference. Each answer's `X-Vault-Index` is sent along from then on, so that what one node
//! acknowledged is there whichever node is asked next. Where no node has come so far, the cluster began anew, as after a
//! restore on empty disks: then the state is asked for as the cluster has it now, and the index begins anew too.
//!
//! Secret writes carry an idempotency key if the cluster supports that, and are then retried in all these cases.
//!
//! What an answer says of secrets is read into memory that is wiped. The buffers of the connection are not.

mod config;
mod consistency;
mod endpoints;
mod error;
mod history;
mod idempotency;
mod login;
mod path;
mod refusal;
mod retry;
mod session;
mod stream;
mod write;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, IF_MATCH, RETRY_AFTER};
use reqwest::{Body, Method, Response, StatusCode};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use zeroize::Zeroizing;

pub use config::{ClientConfig, ConfigError};
pub use error::{ClientError, Unreached};
pub use login::{Credentials, GivenToken, SignOn, TokenLife};
pub use session::Login;
pub use stream::{Download, RestoreOptions, Upload};

use crate::backup::{RestoreEffects, RestorePlan, RestorePreview};
use crate::json;
use crate::material::MERGE_PATCH_MEDIA_TYPE;
use crate::wiped::Wiped;
use idempotency::{IDEMPOTENCY_KEY, KeySupport, KeyedWrite, is_gateway_failure};
use path::Path;
use refusal::refusal;
use retry::{AnswerTime, RetryPolicy, RetryState};
use session::Session;

const JSON_MEDIA_TYPE: &str = "application/json";
const X_VAULT_INDEX: &str = "x-vault-index";
/// Of a 503: the change may still be made.
const X_VAULT_UNCONFIRMED: &str = "x-vault-unconfirmed";
/// Asks for all that was acknowledged by now.
const CONSISTENCY_NOW: (&str, &str) = ("consistency", "linearizable");
const X_REQUEST_ID: &str = "x-request-id";

/// A cluster, as somebody with a token sees it. Cheap to clone; clones share what they know.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    retry_policy: RetryPolicy,
    /// The token that was given.
    authorization: Option<HeaderValue>,
    /// Of a client that logs in by itself.
    session: Option<Arc<Session>>,
    /// The `If-Match` header for writes to a secret.
    if_match: Option<String>,
    is_linearizable: bool,
}

struct Shared {
    http: reqwest::Client,
    addresses: Vec<String>,
    /// The address that is asked first: the last that answered.
    preferred: AtomicUsize,
    /// The highest `X-Vault-Index` seen.
    index: AtomicU64,
    key_support: KeySupport,
}

/// A request with a body of JSON, or none.
struct ApiRequest {
    method: Method,
    path: Path,
    is_repeatable: bool,
    takes_key: bool,
    takes_consistency: bool,
    answer_time: AnswerTime,
    body: Option<Zeroizing<Vec<u8>>>,
}

impl ApiRequest {
    /// What concerns one node.
    fn get(path: Path) -> ApiRequest {
        ApiRequest { takes_consistency: false, ..ApiRequest::read(path) }
    }

    /// What is replicated.
    fn read(path: Path) -> ApiRequest {
        let (method, answer_time) = (Method::GET, AnswerTime::Read);
        ApiRequest {
            method,
            path,
            is_repeatable: true,
            takes_key: false,
            takes_consistency: true,
            answer_time,
            body: None,
        }
    }

    /// Not asked again where it may have been carried out.
    fn once(method: Method, path: Path) -> ApiRequest {
        let answer_time = AnswerTime::Change;
        ApiRequest {
            method,
            path,
            is_repeatable: false,
            takes_key: false,
            takes_consistency: false,
            answer_time,
            body: None,
        }
    }

    /// A write whose endpoint honours idempotency keys.
    fn keyed(method: Method, path: Path) -> ApiRequest {
        ApiRequest { takes_key: true, ..ApiRequest::once(method, path) }
    }

    fn allow_long(self) -> ApiRequest {
        ApiRequest { answer_time: AnswerTime::Long, ..self }
    }

    fn with(self, body: Zeroizing<Vec<u8>>) -> ApiRequest {
        ApiRequest { body: Some(body), ..self }
    }
}

/// A body that is wiped once it is sent.
fn wiped(bytes: &Zeroizing<Vec<u8>>) -> Body {
    struct Owner(Zeroizing<Vec<u8>>);
    impl AsRef<[u8]> for Owner {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Body::from(Bytes::from_owner(Owner(bytes.clone())))
}

/// A request that can be made more than once.
struct RetryableRequest<'a> {
    method: Method,
    path: Path,
    /// Asking twice is as good as once.
    is_repeatable: bool,
    keyed: Option<&'a KeyedWrite>,
    /// `?consistency=` may be asked for, and isn't yet.
    takes_consistency: bool,
    answer_time: AnswerTime,
    body: &'a (dyn Fn() -> Option<(&'static str, Body)> + Send + Sync),
}

/// How current a state is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freshness {
    /// At least as the client has seen it.
    Seen,
    /// As the cluster has it now, however far that is.
    Now,
}

/// What came of asking every node once.
enum Round {
    /// By one of them.
    Answered(Response),
    Failed(Failed),
}

/// Why no node answered.
#[derive(Default)]
struct Failed {
    /// Their own words; the last ones.
    said: Option<Box<ClientError>>,
    retry_after_secs: Option<u64>,
    unreached: Vec<Unreached>,
    /// There is a node at one address at least.
    is_reached: bool,
    is_behind: bool,
}

/// What became of one attempt.
enum AttemptOutcome {
    Answered(Response),
    /// Not carried out.
    Refused(String),
    /// 503; with the message, once it was read.
    Unavailable(Box<ClientError>, Option<u64>),
    /// 412: not carried out, for the node hasn't come as far as the client has seen.
    Behind(Box<ClientError>),
    /// Nobody knows.
    Broken(String),
}

impl Client {
    /// # Errors
    /// [`ConfigError`] says which part of the configuration can't be used.
    pub fn new(config: ClientConfig) -> Result<Client, ConfigError> {
        let retry_policy = RetryPolicy::new(config.try_for);
        let (http, addresses, authorization) = config.build()?;
        let (preferred, index) = (AtomicUsize::new(0), AtomicU64::new(0));
        Ok(Client {
            shared: Arc::new(Shared {
                http,
                addresses,
                preferred,
                index,
                key_support: KeySupport::default(),
            }),
            retry_policy,
            authorization,
            session: None,
            if_match: None,
            is_linearizable: false,
        })
    }

    /// The same, but it logs in by itself, and again before its token ends.
    #[must_use]
    pub fn logging_in(self, login: Login) -> Client {
        Client { session: Some(Arc::new(Session::new(login, None))), ..self }
    }

    /// The same, but it shows the token that it was given until that is refused.
    #[must_use]
    pub fn logging_in_once_refused(self, login: Login) -> Client {
        let session = Session::new(login, self.authorization.clone());
        Client { session: Some(Arc::new(session)), ..self }
    }

    /// Who logs in shows no token.
    fn without_token(&self) -> Client {
        Client { session: None, authorization: None, ..self.clone() }
    }

    /// The token that the next request shows.
    async fn authorization(&self) -> Result<Option<HeaderValue>, ClientError> {
        match &self.session {
            Some(session) => session.authorization(self).await.map(Some),
            None => Ok(self.authorization.clone()),
        }
    }

    /// The same, but where there is no node at any address, it is tried for so long at most: for people, who have mistyped one.
    #[must_use]
    pub fn reaching_within(self, limit: Duration) -> Client {
        Client { retry_policy: self.retry_policy.reaching_within(limit), ..self }
    }

    /// Begins to download a backup: of all that was acknowledged by now or, `local`, of what the node has that answers,
    /// which takes no leader and no majority.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn backup(&self, local: bool) -> Result<Download, ClientError> {
        let query: &[_] = if local { &[("consistency", "local")] } else { &[] };
        let request = ApiRequest::get(Path::of("/v1/backup").with(query));
        Ok(Download::new(self.ask(request.allow_long()).await?))
    }

    /// What restoring a backup would change. `open` opens its bytes anew for each attempt.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn plan_restore(
        &self,
        options: &RestoreOptions,
        open: &(dyn Fn() -> Upload + Send + Sync),
    ) -> Result<RestorePlan, ClientError> {
        read_json(self.send(&restore_call(options, true, &stream::body_of(open))).await?).await
    }

    /// The same, and what becomes of the rotations of what is restored.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn preview_restore(
        &self,
        options: &RestoreOptions,
        open: &(dyn Fn() -> Upload + Send + Sync),
    ) -> Result<RestorePreview, ClientError> {
        read_json(self.send(&restore_call(options, true, &stream::body_of(open))).await?).await
    }

    /// All that restoring a backup would change.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn effects_of_restore(
        &self,
        options: &RestoreOptions,
        open: &(dyn Fn() -> Upload + Send + Sync),
    ) -> Result<RestoreEffects, ClientError> {
        read_json(self.send(&restore_call(options, true, &stream::body_of(open))).await?).await
    }

    /// Restores a backup; answers which master keys its values need. `open` as for [`Client::plan_restore`].
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn restore(
        &self,
        options: &RestoreOptions,
        open: &(dyn Fn() -> Upload + Send + Sync),
    ) -> Result<Vec<String>, ClientError> {
        let answer = self.send(&restore_call(options, false, &stream::body_of(open))).await?;
        Ok(stream::kms_key_ids(answer.headers()))
    }

    async fn ask(&self, request: ApiRequest) -> Result<Response, ClientError> {
        let ApiRequest { method, path, is_repeatable, takes_key, takes_consistency, answer_time, body } =
            request;
        let keyed = if takes_key { self.keyed_write().await } else { None };
        let media_type = if method == Method::PATCH { MERGE_PATCH_MEDIA_TYPE } else { JSON_MEDIA_TYPE };
        let body = || body.as_ref().map(|bytes| (media_type, wiped(bytes)));
        self.send(&RetryableRequest {
            method,
            path,
            is_repeatable,
            keyed: keyed.as_ref(),
            takes_consistency,
            answer_time,
            body: &body,
        })
        .await
        .map_err(|error| match &keyed {
            Some(keyed) => keyed.final_error(error),
            None => error,
        })
    }

    /// Asks node after node until one answers, or it has been tried for too long.
    async fn send(&self, call: &RetryableRequest<'_>) -> Result<Response, ClientError> {
        let (mut retries, mut said, mut freshness) = (self.retry_policy.begin(), None, Freshness::Seen);
        let (mut authorization, mut is_renewed) = (self.authorization().await?, false);
        loop {
            let failed = match self.round(call, freshness, &retries, authorization.as_ref()).await? {
                // It was revoked, or the vault is another one: one login more may do. Nothing was carried out.
                Round::Answered(answer) if !is_renewed && answer.status() == StatusCode::UNAUTHORIZED => {
                    let (Some(session), Some(refused)) = (&self.session, &authorization) else {
                        return accepted(answer).await;
                    };
                    session.forget(refused).await;
                    // Keys are scoped to the token, so a new token would apply the write again.
                    if call.keyed.is_some_and(KeyedWrite::may_be_applied) {
                        return accepted(answer).await;
                    }
                    (authorization, is_renewed) = (self.authorization().await?, true);
                    continue;
                }
                Round::Answered(answer) => return accepted(answer).await,
                Round::Failed(failed) => failed,
            };
            if failed.is_behind {
                // At once: the nodes have waited before they said so.
                freshness = Freshness::Now;
                continue;
            }
            said = failed.said.or(said);
            if !retries.pause(failed.retry_after_secs, failed.is_reached).await {
                return Err(said.map_or(ClientError::Unreachable(failed.unreached), |said| *said));
            }
        }
    }

    /// Asks each node until one answers.
    async fn round(
        &self,
        call: &RetryableRequest<'_>,
        freshness: Freshness,
        retries: &RetryState,
        authorization: Option<&HeaderValue>,
    ) -> Result<Round, ClientError> {
        let (addresses, mut failed) = (&self.shared.addresses, Failed::default());
        let first = self.shared.preferred.load(Ordering::Relaxed);
        for turn in 0..addresses.len() {
            let at = (first + turn) % addresses.len();
            let Some(address) = addresses.get(at) else { continue };
            if call.keyed.is_some_and(KeyedWrite::is_expired) {
                return Err(ClientError::Unreachable(failed.unreached));
            }
            let within = retries.answer_within(call.answer_time);
            let attempt = self.attempt(address, call, freshness, (within, authorization)).await;
            failed.is_reached |= !matches!(attempt, AttemptOutcome::Refused(_));
            if let (AttemptOutcome::Broken(why), Some(keyed)) = (&attempt, call.keyed) {
                keyed.note_unconfirmed(address, why);
            }
            match attempt {
                AttemptOutcome::Answered(answer) => {
                    self.shared.preferred.store(at, Ordering::Relaxed);
                    return Ok(Round::Answered(answer));
                }
                AttemptOutcome::Broken(why) if !call.is_repeatable && call.keyed.is_none() => {
                    return Err(ClientError::Unconfirmed { address: address.clone(), why });
                }
                AttemptOutcome::Refused(why) | AttemptOutcome::Broken(why) => {
                    failed.unreached.push(Unreached { address: address.clone(), why });
                }
                AttemptOutcome::Unavailable(error, secs) => {
                    failed.said = Some(error);
                    failed.retry_after_secs = failed.retry_after_secs.or(secs);
                }
                AttemptOutcome::Behind(error) => {
                    failed.said = Some(error);
                    failed.is_behind = true;
                }
            }
        }
        Ok(Round::Failed(failed))
    }

    async fn attempt(
        &self,
        address: &str,
        call: &RetryableRequest<'_>,
        freshness: Freshness,
        (within, authorization): (Duration, Option<&HeaderValue>),
    ) -> AttemptOutcome {
        let needs_barrier = call.takes_consistency && (self.is_linearizable || freshness == Freshness::Now);
        let path = call.path.clone().with(needs_barrier.then_some(CONSISTENCY_NOW).as_slice());
        let mut request =
            self.shared.http.request(call.method.clone(), format!("{address}{}", path.as_str()));
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization.clone());
        }
        if let Some(keyed) = call.keyed {
            request = request.header(IDEMPOTENCY_KEY, &keyed.key);
        }
        let if_match = self.if_match.as_ref().filter(|_| !call.is_repeatable && call.path.is_secret());
        if let Some(tag) = if_match {
            request = request.header(IF_MATCH, tag);
        }
        if let Some((media_type, body)) = (call.body)() {
            request = request.header(CONTENT_TYPE, media_type).body(body);
        }
        let index = self.shared.index.load(Ordering::Relaxed);
        let is_held_to_index = freshness == Freshness::Seen && index > 0;
        if is_held_to_index {
            request = request.header(X_VAULT_INDEX, index);
        }
        let Ok(answer) = timeout(within, request.send()).await else {
            return AttemptOutcome::Broken(format!("no answer within {} s", within.as_secs()));
        };
        match answer {
            Ok(answer) if is_held_to_index && consistency::is_behind(&answer, index, if_match.is_some()) => {
                AttemptOutcome::Behind(Box::new(refusal(answer).await))
            }
            Ok(answer) if call.keyed.is_some() && is_gateway_failure(answer.status()) => {
                AttemptOutcome::Broken(refusal(answer).await.to_string())
            }
            Ok(answer) => {
                self.shared.key_support.note(&answer);
                self.note_index(&answer, freshness);
                judge(answer, call.is_repeatable).await
            }
            Err(error) if error.is_connect() || error::was_never_read(&error) => {
                AttemptOutcome::Refused(error::describe(&error))
            }
            Err(error) => AttemptOutcome::Broken(error::describe(&error)),
        }
    }

    fn note_index(&self, answer: &Response, freshness: Freshness) {
        let Some(index) = header(answer, X_VAULT_INDEX).and_then(|index| index.parse().ok()) else { return };
        // A client that is locked out, or asks a node without a state, is answered before the node looks how far that is.
        let is_of_the_state =
            !matches!(answer.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        match freshness {
            Freshness::Now if is_of_the_state => self.shared.index.store(index, Ordering::Relaxed),
            _ => {
                self.shared.index.fetch_max(index, Ordering::Relaxed);
            }
        }
    }
}

async fn judge(answer: Response, is_repeatable: bool) -> AttemptOutcome {
    if answer.status() != StatusCode::SERVICE_UNAVAILABLE {
        return AttemptOutcome::Answered(answer);
    }
    if !is_repeatable && header(&answer, X_VAULT_UNCONFIRMED).is_some() {
        return AttemptOutcome::Broken(refusal(answer).await.to_string());
    }
    let secs = header(&answer, RETRY_AFTER.as_str()).and_then(|secs| secs.parse().ok());
    AttemptOutcome::Unavailable(Box::new(refusal(answer).await), secs)
}

fn restore_call<'a>(
    options: &RestoreOptions,
    dry_run: bool,
    body: &'a (dyn Fn() -> Option<(&'static str, Body)> + Send + Sync),
) -> RetryableRequest<'a> {
    let (method, path) = (Method::POST, Path::of("/v1/restore").with(&options.query(dry_run)));
    let answer_time = AnswerTime::Upload;
    RetryableRequest {
        method,
        path,
        is_repeatable: dry_run,
        keyed: None,
        takes_consistency: false,
        answer_time,
        body,
    }
}

fn header<'a>(answer: &'a Response, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

async fn accepted(answer: Response) -> Result<Response, ClientError> {
    if answer.status().is_success() { Ok(answer) } else { Err(refusal(answer).await) }
}

async fn read_json<T: DeserializeOwned>(answer: Response) -> Result<T, ClientError> {
    let bytes = read(answer).await?;
    json::parse(&bytes).map_err(|_| ClientError::Unreadable)
}

async fn read_list<T: DeserializeOwned>(answer: Response) -> Result<Vec<T>, ClientError> {
    let bytes = read(answer).await?;
    serde_json::from_slice(&bytes).map_err(|_| ClientError::Unreadable)
}

/// Longest answer that is read at once, in bytes.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// No answer takes longer between two of its parts.
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The next bytes of an answer; none after the last.
async fn next_chunk(answer: &mut Response) -> Result<Option<Bytes>, ClientError> {
    let broken = |why| ClientError::BrokeOff { why };
    let next = timeout(SILENCE_MAX, answer.chunk()).await;
    next.map_err(|_| broken("nothing more came".to_owned()))?.map_err(|error| broken(error::describe(&error)))
}

async fn read(mut answer: Response) -> Result<Zeroizing<Vec<u8>>, ClientError> {
    let mut whole = Wiped::default();
    while let Some(chunk) = next_chunk(&mut answer).await? {
        if whole.len() + chunk.len() > ANSWER_BYTES_MAX {
            return Err(ClientError::Unreadable);
        }
        whole.take(chunk);
    }
    Ok(whole.into_bytes())
}
