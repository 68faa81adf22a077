//! An engine whose calls to AWS can fail or be interrupted.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_aws::{AwsApi, CallError, CredentialError, Credentials, Reply, Request};
use hyperion_vault_aws_engine::Aws;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{EngineError, Response, Verb};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_fixtures::iam::{self, Call, GROUP, Iam, ROOT_KEY, ROOT_SECRET};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::sync::Notify;

const START: Timestamp = Timestamp::from_unix_ms(1_800_000_000_000);
pub(crate) const NODE_KEY: &str = "AKIANODE";
pub(crate) const POLICY: &str = r#"{"Statement":[{"Action":"own","Sid":"same"}]}"#;
pub(crate) const ROLE_ARN: &str = "arn:aws:iam::123456789012:role/deploy";

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    CrashBefore,
    CrashAfter,
    LostResponse,
    Throttling,
}

#[derive(Default)]
pub(crate) struct Cloud {
    iam: Mutex<Iam>,
    /// The URL of every request, and the scope of its signature.
    pub(crate) requests: Mutex<Vec<(String, String)>>,
    /// By the position in `requests`.
    faults: Mutex<BTreeMap<usize, Fault>>,
    crashed: Notify,
}

impl AwsApi for Cloud {
    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Reply, CallError>> {
        Box::pin(async move {
            let authorization = &request.headers["authorization"];
            let call = Call::parse(authorization, &request.headers["x-amz-date"], &request.body);
            let fault = self.faults.lock().remove(&self.requests.lock().len());
            let scope = Vec::from_iter(authorization.split('/').skip(2).take(2)).join("/");
            self.requests.lock().push((request.url.to_string(), scope));
            let (status, body) = match fault {
                _ if request.url.contains("down") => iam::error(503, "ServiceUnavailable"),
                Some(Fault::CrashBefore | Fault::Throttling) => iam::error(400, "Throttling"),
                _ => self.iam.lock().handle(&call),
            };
            match fault {
                Some(Fault::CrashBefore | Fault::CrashAfter) => {
                    self.crashed.notify_one();
                    std::future::pending().await
                }
                Some(Fault::LostResponse) => {
                    Err(CallError::Unavailable("the connection was reset".to_owned()))
                }
                Some(Fault::Throttling) | None => Ok(Reply { status, body: body.into_bytes().into() }),
            }
        })
    }

    fn own_credentials(&self) -> BoxFuture<'_, Result<Credentials, CredentialError>> {
        Box::pin(async {
            Ok(Credentials {
                access_key: NODE_KEY.to_owned(),
                secret_key: "node".to_owned().into(),
                session_token: None,
            })
        })
    }
}

pub(crate) struct Fixture {
    pub(crate) host: MemoryHost,
    pub(crate) engine: Aws,
    pub(crate) cloud: Arc<Cloud>,
}

impl Fixture {
    pub(crate) fn empty() -> Fixture {
        let cloud = Arc::new(Cloud::default());
        Fixture {
            host: MemoryHost::new(Arc::new(TestEntropy), START),
            engine: Aws::new(cloud.clone()),
            cloud,
        }
    }

    /// Has a key, and the roles `user` and `session`.
    pub(crate) async fn new() -> Fixture {
        let fixture = Fixture::empty();
        fixture.write("config/root", json!({"access_key": ROOT_KEY, "secret_key": ROOT_SECRET})).await;
        let user = json!({"credential_type": "iam_user", "policy_document": POLICY, "iam_groups": GROUP,
            "policy_arns": "arn:a,arn:b,arn:c"});
        fixture.write("roles/user", user).await;
        fixture
            .write("roles/session", json!({"credential_type": "assumed_role", "role_arns": ROLE_ARN}))
            .await;
        fixture
    }

    pub(crate) fn iam(&self) -> MutexGuard<'_, Iam> {
        self.cloud.iam.lock()
    }

    pub(crate) async fn call(&self, verb: Verb, path: &str, body: Value) -> Result<Response, EngineError> {
        self.host.call(&self.engine, verb, path, &body.to_string()).await
    }

    /// Returns the warnings.
    pub(crate) async fn write(&self, path: &str, body: Value) -> String {
        self.call(Verb::Write, path, body).await.unwrap().warnings.join("\n")
    }

    pub(crate) async fn read(&self, path: &str, query: Value) -> Value {
        serde_json::from_slice(&self.call(Verb::Read, path, query).await.unwrap().data.unwrap()).unwrap()
    }

    pub(crate) async fn refuses(&self, verb: Verb, path: &str, body: Value, cause: &str) {
        let error =
            self.call(verb, path, body.clone()).await.err().unwrap_or_else(|| panic!("accepted {body}"));
        assert!(error.to_string().contains(cause), "{path} {body}: {error}");
    }

    /// Applies to the call that follows `after` others.
    pub(crate) fn inject(&self, after: usize, fault: Fault) {
        self.cloud.faults.lock().insert(self.cloud.requests.lock().len() + after, fault);
    }

    /// Runs `work` with one fault, and drops it at a crash. Returns whether it made enough calls to meet the fault.
    pub(crate) async fn interrupt<T>(
        &self,
        after: usize,
        fault: Fault,
        work: impl Future<Output = T>,
    ) -> bool {
        self.inject(after, fault);
        tokio::select! {
            _ = work => {}
            () = self.cloud.crashed.notified() => {}
        }
        std::mem::take(&mut *self.cloud.faults.lock()).is_empty()
    }

    pub(crate) async fn wait_a_minute(&self) -> Result<(), EngineError> {
        self.host.advance(&self.engine, Seconds::new(60)).await
    }

    pub(crate) async fn revoke_all(&self) -> Result<(), EngineError> {
        for lease in self.host.leases() {
            self.host.revoke(&self.engine, &lease).await?;
        }
        Ok(())
    }
}
