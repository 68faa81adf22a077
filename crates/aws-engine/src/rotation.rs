//! Crash-safe replacement of a mount's access key.
//!
//! AWS chooses the new secret and returns it only once, so it cannot be committed in advance. Instead each step is
//! committed before the next one begins, and the stored key works throughout:
//!
//! ```text
//! creating ──▶ testing ──▶ deleting the old key
//!     └─ the response was lost ──▶ deleting the new key
//! ```
//!
//! The first commit sets a deadline, at which the leader continues an interrupted rotation. A key is deleted only after a
//! commit has named it, so an attempt that has been overtaken deletes nothing.

use std::time::Duration;

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{EngineError, Host, Response, Stored, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use crate::client::{Call, Client, WORK_MAX, parse_time};
use crate::config::{self, AccessKey, Config};
use crate::failure::{Failure, UNKNOWN_KEY};
use crate::store::{CONFIG, ROOT};
use crate::{Context, user};

/// Includes time for IAM to list a key that was created at the end of an attempt.
const ATTEMPT_MAX: Seconds = Seconds::new(WORK_MAX.get() + 10);
/// AWS accepts requests from a clock that is this far off.
const CLOCK_SKEW_MAX: Seconds = Seconds::new(300);
/// IAM does not tell who created a key, so one from this long after the start of an unanswered attempt counts as its result.
const LOST_KEY_WINDOW: Seconds = Seconds::new(ATTEMPT_MAX.get() + CLOCK_SKEW_MAX.get());
const DELETED_KEYS_MAX: usize = 64;
/// Only a key in the node's variables or profile can be that of a mount, and those load at once.
const NODE_KEY_TIMEOUT: Duration = Duration::from_secs(2);

/// An unfinished rotation. Times are Unix milliseconds.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Rotation {
    /// The request that began it may be running until then.
    resumes_ms: u64,
    step: Step,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    /// The user had no other key at this present time.
    Creating {
        began_ms: u64,
    },
    /// The new key is not known to work yet.
    Testing(AccessKey),
    Deleting {
        id: String,
        is_supplied: bool,
    },
}

/// How far an attempt got.
enum Progress {
    Finished,
    /// AWS does not accept this new key yet.
    Waiting(String),
}

impl Rotation {
    pub(crate) fn resumes_at(&self) -> Timestamp {
        Timestamp::from_unix_ms(self.resumes_ms)
    }

    pub(crate) fn deletes(&self, key: &str) -> bool {
        matches!(&self.step, Step::Deleting { id, .. } if id == key)
    }

    /// Fails if a request may be rotating the key.
    pub(crate) fn check_idle(config: &Config, now: Timestamp) -> Result<(), EngineError> {
        match config.rotation.as_ref().filter(|rotation| rotation.resumes_at() > now) {
            None => Ok(()),
            Some(rotation) => Err(EngineError::External(format!(
                "a rotation of the access key is in progress; try again in at most {} s",
                rotation.resumes_at().since(now).get() + 1
            ))),
        }
    }
}

pub(crate) async fn rotate(context: Context<'_>) -> Result<Response, EngineError> {
    let (client, mut stored, mut progress) = finish_earlier(context).await?;
    if matches!(progress, Progress::Finished) {
        create(&client, &mut stored).await?;
        progress = resume(&client, &mut stored).await?;
    }
    match progress {
        Progress::Finished => Response::json(&json!({"access_key": key_of(&stored.value)?.id})),
        Progress::Waiting(id) => Ok(Response::json(&json!({"access_key": id}))?.with_warning(
            "AWS does not accept the new key yet, so the old one still works; the vault finishes the rotation in the \
             background, and `hyperion-vault status` reports it if that fails",
        )),
    }
}

/// Waits for a running rotation, or continues an interrupted one.
async fn finish_earlier(context: Context<'_>) -> Result<(Client<'_>, Stored<Config>, Progress), EngineError> {
    let host = context.host;
    loop {
        let mut stored = config::load_idle(host).await?;
        check_unshared(context, &key_of(&stored.value)?.id).await?;
        let client = Client::new(context, &stored.value).await?;
        host.audit_name(ROOT).await;
        let progress = resume(&client, &mut stored).await;
        // The leader takes the same steps, and may commit one of them first.
        if !matches!(progress, Err(EngineError::Conflict)) || !host.wait().await? {
            return Ok((client, stored, progress?));
        }
    }
}

pub(crate) async fn handle_deadline(context: Context<'_>) -> Result<(), EngineError> {
    let host = context.host;
    let mut stored = config::load(host)?;
    // A restore can pair the index row with a newer version.
    if stored.value.rotation.as_ref().is_none_or(|rotation| rotation.resumes_at() > host.now()) {
        return stored.save(host, Transaction::default()).await;
    }
    match resume(&Client::new(context, &stored.value).await?, &mut stored).await? {
        Progress::Finished => Ok(()),
        Progress::Waiting(id) => {
            Err(EngineError::External(format!("AWS does not accept the new access key {id}")))
        }
    }
}

/// Shortens a wait that began before a rewind.
pub(crate) async fn correct_deadline(host: &dyn Host) -> Result<(), EngineError> {
    let mut stored = config::load(host)?;
    let latest = host.now().plus(ATTEMPT_MAX).as_unix_ms();
    let Some(rotation) = stored.value.rotation.as_mut().filter(|rotation| rotation.resumes_ms > latest)
    else {
        return Ok(());
    };
    rotation.resumes_ms = latest;
    stored.save(host, Transaction::default()).await
}

fn key_of(config: &Config) -> Result<&AccessKey, EngineError> {
    config.key.as_ref().ok_or_else(|| EngineError::invalid("config/root has no access_key to rotate"))
}

/// Fails if the node or another mount would lose its key.
async fn check_unshared(context: Context<'_>, id: &str) -> Result<(), EngineError> {
    let shared = |user: &str| {
        EngineError::Invalid(format!(
            "{user} uses the same access key and would lose it; give this mount its own IAM user"
        ))
    };
    let of_node = timeout(NODE_KEY_TIMEOUT, context.api()?.own_credentials()).await;
    if of_node.is_ok_and(|found| found.is_ok_and(|found| found.access_key == id)) {
        return Err(shared("the node itself"));
    }
    let mounts = context.host.mounts()?;
    for found in mounts.with_row(&CONFIG, ROOT)?.iter().filter(|found| found.mount != context.host.mount().id)
    {
        let Some(other) = mounts.open_unless_lost(&found.mount).await? else { continue };
        let has_key = config::load(&*other)?.value.key.is_some_and(|key| key.id == id);
        if has_key && (found.is_mount_enabled || other.is_leased(user::RESOURCE)?) {
            return Err(shared("another mount"));
        }
    }
    Ok(())
}

/// Creates and commits a second key.
async fn create(client: &Client<'_>, stored: &mut Stored<Config>) -> Result<(), EngineError> {
    let host = client.host;
    let client = &mut client.with_key(key_of(&stored.value)?);
    if let Some([id, _]) = other_key(client, &stored.value).await? {
        return Err(EngineError::Invalid(format!(
            "the IAM user also has the access key {id}, and AWS allows only two; delete that key first"
        )));
    }
    let step = Step::Creating { began_ms: host.present_time().as_unix_ms() };
    stored.value.rotation = Some(Rotation { resumes_ms: host.now().plus(ATTEMPT_MAX).as_unix_ms(), step });
    stored.save(host, Transaction::default()).await?;
    match user::create_key(client, Call::iam("CreateAccessKey").at_most_once()).await {
        Ok(key) => advance(host, stored, Some(Step::Testing(key))).await,
        Err(failure) if client.is_in_doubt => Err(EngineError::External(format!(
            "{}; the access key is unchanged. AWS may have created a second key, which the vault will delete, so \
             create no key for this IAM user in the next {} minutes",
            EngineError::from(failure),
            LOST_KEY_WINDOW.get().div_ceil(60)
        ))),
        Err(failure) => {
            advance(host, stored, None).await?;
            Err(EngineError::External(format!("{}; the access key is unchanged", EngineError::from(failure))))
        }
    }
}

/// Takes the remaining steps of an unfinished rotation, if there is one.
async fn resume(client: &Client<'_>, stored: &mut Stored<Config>) -> Result<Progress, EngineError> {
    let host = client.host;
    while let Some(Rotation { step, .. }) = stored.value.rotation.clone() {
        let config = &mut stored.value;
        let client = &mut client.with_key(key_of(config)?);
        let next = match step {
            Step::Creating { began_ms } => {
                let latest = Timestamp::from_unix_ms(began_ms).plus(LOST_KEY_WINDOW);
                let other = other_key(client, config).await?;
                let lost = other.filter(|[_, created]| parse_time(created).is_some_and(|at| at <= latest));
                lost.map(|[id, _]| {
                    tracing::warn!(
                        access_key = id,
                        "deleting an access key that appeared during an interrupted rotation"
                    );
                    Step::Deleting { id, is_supplied: false }
                })
            }
            Step::Testing(key) => match test(&mut client.with_key(&key)).await {
                Ok(()) => {
                    let old = config.set_key(Some(key), host.now());
                    old.map(|old| Step::Deleting { id: old.id, is_supplied: !old.is_generated })
                }
                Err(failure) if !failure.is(UNKNOWN_KEY) => return Err(unfinished(failure)),
                Err(_) if Rotation::check_idle(config, host.now()).is_err() => {
                    return Ok(Progress::Waiting(key.id));
                }
                Err(_) => match other_key(client, config).await? {
                    Some([id, _]) if id == key.id => return Ok(Progress::Waiting(id)),
                    // Someone has deleted the new key.
                    _ => None,
                },
            },
            Step::Deleting { id, is_supplied } => {
                client
                    .remove(Call::iam("DeleteAccessKey").with("AccessKeyId", &id))
                    .await
                    .map_err(unfinished)?;
                config.deleted_keys.splice(..0, is_supplied.then(|| id.clone()));
                config.deleted_keys.truncate(DELETED_KEYS_MAX);
                config.last_deleted_key = Some(id);
                None
            }
        };
        advance(host, stored, next).await?;
    }
    Ok(Progress::Finished)
}

/// Waits until IAM and STS accept the client's key. An outage of STS does not hold up the replacement of a leaked key.
async fn test(client: &mut Client<'_>) -> Result<(), Failure> {
    client.await_spread(list_keys(), UNKNOWN_KEY).await?;
    client.await_key().await.or_else(|failure| if failure.is(UNKNOWN_KEY) { Err(failure) } else { Ok(()) })
}

/// Commits the next step, or the end of the rotation.
async fn advance(
    host: &dyn Host,
    stored: &mut Stored<Config>,
    next: Option<Step>,
) -> Result<(), EngineError> {
    let rotation = stored.value.rotation.take();
    stored.value.rotation = rotation.zip(next).map(|(rotation, step)| Rotation { step, ..rotation });
    stored.save(host, Transaction::default()).await
}

/// Without a name, IAM takes the user whose key signed the request.
fn list_keys() -> Call {
    Call::iam("ListAccessKeys")
}

/// Returns the ID and creation time of the user's other key.
async fn other_key(client: &mut Client<'_>, config: &Config) -> Result<Option<[String; 2]>, EngineError> {
    let own = &key_of(config)?.id;
    let keys = client.list(list_keys(), "AccessKeyMetadata", ["AccessKeyId", "CreateDate"]).await?;
    Ok(keys.into_iter().find(|[id, _]| id != own && Some(id) != config.last_deleted_key.as_ref()))
}

fn unfinished(failure: Failure) -> EngineError {
    EngineError::External(format!(
        "{}; the IAM user has two keys, and the vault keeps trying",
        EngineError::from(failure)
    ))
}
