//! Sends requests with a token, and replaces the token once the server rejects it.

use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::client::Client;
use super::credential::{TransitCredential, TransitLogin};
use crate::provider::KmsError;

pub(super) const LOOKUP_PATH: &str = "auth/token/lookup-self";
/// How long to wait after a login that did not help, unless the credential changes. Each one can use up a secret ID or
/// count towards a lockout.
const LOGIN_PAUSE: Duration = Duration::from_secs(60);

pub(super) type Token = Arc<Zeroizing<String>>;

pub(super) struct Session {
    client: Client,
    login: TransitLogin,
    state: Mutex<State>,
}

struct State {
    credential: TransitCredential,
    token: Option<Token>,
    /// The latest login that the server refused.
    refusal: Option<(Instant, KmsError)>,
    /// When a new token was last denied the same request as the one before it.
    denied_at: Option<Instant>,
}

#[derive(Deserialize)]
struct Data<T> {
    data: T,
}

#[derive(Deserialize)]
struct LoggedIn {
    auth: Issued,
}

#[derive(Deserialize)]
struct Issued {
    client_token: String,
}

impl Session {
    pub(super) fn new(client: Client, login: TransitLogin, credential: TransitCredential) -> Session {
        Session {
            client,
            login,
            state: Mutex::new(State { credential, token: None, refusal: None, denied_at: None }),
        }
    }

    pub(super) fn logs_in(&self) -> bool {
        !matches!(self.login, TransitLogin::Token)
    }

    /// Returns the `data` field of the response.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, KmsError> {
        self.send::<Data<T>>(Method::GET, path, None).await.map(|response| response.data)
    }

    /// Returns the `data` field of the response.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        fields: &[(&str, &str)],
    ) -> Result<T, KmsError> {
        self.send::<Data<T>>(Method::POST, path, Some(fields)).await.map(|response| response.data)
    }

    /// Returns the whole response.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        fields: Option<&[(&str, &str)]>,
    ) -> Result<T, KmsError> {
        let token = self.token().await?;
        let mut reply = self.client.send(method.clone(), path, Some(&token), fields).await?;
        if reply.is_denied() && self.discard(&token).await? {
            reply = self.client.send(method, path, Some(&self.token().await?), fields).await?;
            if reply.is_denied() {
                self.state.lock().await.denied_at = Some(Instant::now());
            }
        }
        reply.parse()
    }

    /// Needs no token. Returns `None` if the server does not tell.
    pub(super) async fn cluster_id(&self) -> Result<Option<String>, KmsError> {
        #[derive(Deserialize)]
        struct SealStatus {
            cluster_id: Option<String>,
        }
        match self.client.send(Method::GET, "sys/seal-status", None, None).await?.parse::<SealStatus>() {
            Err(error @ KmsError::Unavailable { .. }) => Err(error),
            status => Ok(status.ok().and_then(|status| status.cluster_id)),
        }
    }

    /// Picks up changed files, and returns the token in use.
    pub(super) async fn reload(&self) -> Option<Token> {
        self.client.reload();
        let mut state = self.state.lock().await;
        if !self.logs_in() && matches!(state.credential.reload(), Ok(true)) {
            tracing::info!("reloaded VAULT_TRANSIT_TOKEN_FILE");
            state.token = Some(Arc::new(state.credential.value.clone()));
        }
        state.token.clone()
    }

    /// Returns whether another token is worth trying. The server gives the same answer for an invalid token as for a
    /// missing permission.
    async fn discard(&self, denied: &Token) -> Result<bool, KmsError> {
        if self.reload().await.as_ref() != Some(denied) {
            return Ok(true);
        }
        if !self.logs_in()
            || !self.client.send(Method::GET, LOOKUP_PATH, Some(denied), None).await?.is_denied()
        {
            return Ok(false);
        }
        let mut state = self.state.lock().await;
        if state.denied_at.is_some_and(|at| at.elapsed() < LOGIN_PAUSE) {
            return Ok(false);
        }
        state.token.take_if(|token| token == denied);
        Ok(true)
    }

    /// Concurrent callers share one login.
    async fn token(&self) -> Result<Token, KmsError> {
        let mut state = self.state.lock().await;
        if let Some(token) = &state.token {
            return Ok(Arc::clone(token));
        }
        let is_new = state.credential.reload()?;
        if let Some((_, error)) =
            state.refusal.as_ref().filter(|(at, _)| !is_new && at.elapsed() < LOGIN_PAUSE)
        {
            return Err(error.clone());
        }
        state.refusal = None;
        let result = self.log_in(&state.credential.value).await;
        if let Err(error @ KmsError::Misconfigured { .. }) = &result {
            state.refusal = Some((Instant::now(), error.clone()));
        }
        Ok(Arc::clone(state.token.insert(Arc::new(result?))))
    }

    async fn log_in(&self, credential: &str) -> Result<Zeroizing<String>, KmsError> {
        let (mount, fields) = match &self.login {
            TransitLogin::Token => return Ok(Zeroizing::new(credential.to_owned())),
            TransitLogin::AppRole { mount, role_id } => {
                (mount, [("role_id", role_id.as_str()), ("secret_id", credential)])
            }
            TransitLogin::Kubernetes { mount, role } => {
                (mount, [("role", role.as_str()), ("jwt", credential)])
            }
        };
        let path = format!("auth/{}/login", mount.trim_matches('/'));
        let reply = self.client.send(Method::POST, &path, None, Some(&fields)).await?;
        Ok(Zeroizing::new(reply.without(credential).parse::<LoggedIn>()?.auth.client_token))
    }
}
