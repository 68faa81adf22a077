//! Orders certificates from an ACME service (RFC 8555), with HTTP-01 challenges.
//!
//! The nodes share one account, so the CA may give two of them the same authorization or even the same order.

mod account;
mod transport;

use std::time::Duration;

pub use account::{AccountKey, AccountSettings, ExternalAccount};
use futures::future::BoxFuture;
use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::time::Timestamp;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeType, Error, Identifier, NewOrder, Order,
    OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rustls::pki_types::CertificateDer;
use serde_json::Value;
pub use transport::{Service, parse_url};
use transport::{Session, retry_after};

use super::{IssueError, Issuer, Request, Window};

const ORDER_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// How many orders in a row other nodes may take over.
const SHARED_ORDERS_MAX: usize = 5;

pub struct Acme {
    pub service: Service,
    pub account: AccountSettings,
}

impl Issuer for Acme {
    fn id(&self) -> String {
        self.service.url.clone()
    }

    fn issue<'a>(&'a self, request: &'a Request<'_>) -> BoxFuture<'a, Result<String, IssueError>> {
        Box::pin(async move {
            let mut session = self.service.session(request.now);
            let account = tokio::time::timeout(ORDER_TIMEOUT, self.account.open(&mut session)).await;
            let account =
                account.unwrap_or(Err(Error::Timeout(None))).map_err(|error| session.explain(error))?;
            let chain = tokio::time::timeout(ORDER_TIMEOUT, obtain(&session, &account, request)).await;
            chain.unwrap_or(Err(Error::Timeout(None))).map_err(|error| session.explain(error).counted())
        })
    }

    fn window<'a>(
        &'a self,
        leaf: &'a CertificateDer<'_>,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Option<Window>, IssueError>> {
        Box::pin(async move {
            let session = self.service.session(now);
            let directory = session.directory().await.map_err(|error| session.explain(error))?;
            let Some(url) = directory.renewal_info else { return Ok(None) };
            let id = CertificateIdentifier::try_from(leaf).map_err(IssueError::new)?;
            let url = format!("{}/{id}", url.trim_end_matches('/'));
            let reply = session.get(&url).await.map_err(|error| session.explain(error))?;
            let body: Value = serde_json::from_slice(&reply.body).map_err(IssueError::new)?;
            let time = |name: &str| parse_rfc3339(body.get("suggestedWindow")?.get(name)?.as_str()?).ok();
            let window = time("start").zip(time("end")).filter(|(start, end)| start < end);
            let (start, end) = window.ok_or_else(|| IssueError::new("the CA suggested no valid period"))?;
            Ok(Some(Window { start, end, ask_again_after: retry_after(&reply, now) }))
        })
    }
}

async fn obtain(session: &Session, account: &Account, request: &Request<'_>) -> Result<String, Error> {
    let mut params = CertificateParams::new(request.names).map_err(other)?;
    params.distinguished_name = DistinguishedName::new();
    let csr = params.serialize_request(request.key).map_err(other)?;
    for _ in 0..SHARED_ORDERS_MAX {
        let mut order = place(session, account, request).await?;
        if validate(&mut order).await? != OrderStatus::Ready {
            continue;
        }
        let is_accepted = match order.finalize_csr(csr.der()).await {
            // Another node has finalized the order, or this one has and the answer was lost.
            Err(error) if is_problem(&error, "orderNotReady") => false,
            finalized => finalized.map(|()| true)?,
        };
        let chain = order.poll_certificate(&RetryPolicy::new().timeout(ORDER_TIMEOUT)).await?;
        if is_accepted || certifies(&chain, request.key) {
            return Ok(chain);
        }
    }
    Err(other("other nodes with the same names completed each order first"))
}

fn certifies(chain: &str, key: &KeyPair) -> bool {
    let Ok((_, leaf)) = x509_parser::pem::parse_x509_pem(chain.as_bytes()) else { return false };
    leaf.parse_x509().is_ok_and(|leaf| *leaf.public_key().subject_public_key.data == *key.public_key_raw())
}

/// Naming the replaced certificate exempts an order from rate limits. A CA refuses that if the account has changed.
async fn place(session: &Session, account: &Account, request: &Request<'_>) -> Result<Order, Error> {
    let identifier =
        |name: &String| name.parse().map_or_else(|_| Identifier::Dns(name.clone()), Identifier::Ip);
    let identifiers: Vec<_> = request.names.iter().map(identifier).collect();
    if let Some(Ok(replaced)) = request.replaces.map(CertificateIdentifier::try_from) {
        match account.new_order(&NewOrder::new(&identifiers).replaces(replaced)).await {
            Err(error) if !session.must_wait() => tracing::debug!(%error, "ordering without a predecessor"),
            result => return result,
        }
    }
    account.new_order(&NewOrder::new(&identifiers)).await
}

/// Starts the challenges, and returns the status of the order once they have passed.
async fn validate(order: &mut Order) -> Result<OrderStatus, Error> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let challenge = authorization.challenge(ChallengeType::Http01);
        let mut challenge = challenge.ok_or_else(|| other("the CA offers no HTTP-01 challenge"))?;
        match challenge.set_ready().await {
            // Another node has started it, or this one has and the answer was lost.
            Err(error) if is_problem(&error, "malformed") || is_problem(&error, "conflict") => {}
            started => started?,
        }
    }
    let mut polls = 0;
    while order.state().status == OrderStatus::Pending {
        polls += 1;
        tokio::time::sleep(POLL_BACKOFF.pause(polls)).await;
        order.refresh().await?;
    }
    match order.state().status {
        OrderStatus::Invalid => Err(refusal(order).await?),
        status => Ok(status),
    }
}

/// Let's Encrypt gives the reason only in the challenge.
async fn refusal(order: &mut Order) -> Result<Error, Error> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        if let Some(problem) = authorization?.challenges.iter().find_map(|challenge| challenge.error.clone())
        {
            return Ok(Error::Api(problem));
        }
    }
    Ok(order
        .state()
        .error
        .clone()
        .map_or_else(|| other("the CA rejected the order without a reason"), Error::Api))
}

fn is_problem(error: &Error, kind: &str) -> bool {
    let Error::Api(problem) = error else { return false };
    problem.r#type.as_deref().and_then(|urn| urn.strip_prefix("urn:ietf:params:acme:error:")) == Some(kind)
}

fn other(cause: impl ToString) -> Error {
    Error::Other(cause.to_string().into())
}
