//! Authorizations and their challenges. The node that receives a response validates it before it answers.

use hyperion_vault_engine::{EngineError, Header, Response, Transaction};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::account::Account;
use super::directory::Directory;
use super::jws::Jws;
use super::order::{Authorization, Order, State};
use super::problem::{Failure, Kind, document};
use super::store::{self, rfc3339};
use super::validation::{Claim, Method, Validator};

/// Further failures of an order get a short message, so that it fits in its row.
const DETAILED_PROBLEMS_MAX: usize = 10;

/// The ID of an order and the position of an authorization in it, as a URL has them.
type Address<'a> = (&'a str, &'a str);

fn select<'a>(order: &'a mut Order, (_, index): Address<'_>) -> Result<&'a mut Authorization, EngineError> {
    index
        .parse()
        .ok()
        .and_then(|index: usize| order.authorizations.get_mut(index))
        .ok_or(EngineError::NotFound)
}

pub(super) async fn authorization(
    directory: &Directory<'_>,
    account: &Account,
    address: Address<'_>,
    jws: &Jws,
) -> Result<Response, Failure> {
    #[derive(Deserialize)]
    struct Submitted {
        status: String,
    }
    let mut order = match jws.is_read() {
        true => Order::require(directory.host, account, address.0)?.0,
        false if jws.payload::<Submitted>()?.status == "deactivated" => {
            advance(directory, account, address, State::Deactivated).await?
        }
        false => return Err(Kind::Malformed.because("status must be deactivated")),
    };
    let expires = rfc3339(order.expires_at);
    let authorization = &*select(&mut order, address)?;
    let offered = Method::offered_for(&authorization.identifier);
    let (status, methods) = match &authorization.state {
        State::Pending => ("pending", offered),
        State::Valid { method, .. } => ("valid", std::slice::from_ref(method)),
        State::Invalid { method, .. } => ("invalid", std::slice::from_ref(method)),
        State::Deactivated => ("deactivated", offered),
    };
    let challenges: Vec<_> =
        methods.iter().map(|method| describe(directory, address, authorization, *method)).collect();
    Ok(document(json!({
        "status": status,
        "expires": expires,
        "identifier": authorization.identifier.without_wildcard(),
        "wildcard": authorization.identifier.is_wildcard().then_some(true),
        "challenges": challenges,
    })))
}

pub(super) async fn respond(
    directory: &Directory<'_>,
    validator: &Validator,
    account: &Account,
    address: Address<'_>,
    kind: &str,
    jws: &Jws,
) -> Result<Response, Failure> {
    let (mut order, _) = Order::require(directory.host, account, address.0)?;
    let Authorization { identifier, token, state } = &*select(&mut order, address)?;
    let method = *Method::offered_for(identifier)
        .iter()
        .find(|method| method.as_str() == kind)
        .ok_or(EngineError::NotFound)?;
    if !jws.is_read() && matches!(state, State::Pending) {
        jws.payload::<IgnoredAny>()?;
        let claim =
            Claim { owner: &account.owner, method, identifier, token, thumbprint: &account.key.thumbprint() };
        let outcome = match validator.find_fault(&directory.config.settings, claim).await? {
            Some(problem) => State::Invalid { method, problem },
            None => State::Valid { method, at: store::now(directory.host) },
        };
        order = advance(directory, account, address, outcome).await?;
    }
    let parent = directory.link(&format!("authorization/{}/{}", address.0, address.1), "up");
    Ok(document(describe(directory, address, select(&mut order, address)?, method))
        .with_header(Header::Link, parent))
}

/// Moves an authorization to `next`, unless another request has settled it.
async fn advance(
    directory: &Directory<'_>,
    account: &Account,
    address: Address<'_>,
    next: State,
) -> Result<Order, EngineError> {
    let plan = || {
        let (mut order, revision) = Order::require(directory.host, account, address.0)?;
        let is_brief = order.problems().count() >= DETAILED_PROBLEMS_MAX;
        let authorization = select(&mut order, address)?;
        authorization.state = match (&authorization.state, &next) {
            (State::Pending, State::Invalid { method, .. }) if is_brief => State::Invalid {
                method: *method,
                problem: Kind::Unauthorized.problem("this challenge also failed"),
            },
            (State::Pending, _) | (State::Valid { .. }, State::Deactivated) => next.clone(),
            _ => return Ok((Transaction::default(), order)),
        };
        Ok((order.put(Transaction::default(), Some(revision))?, order))
    };
    directory.writer.change(directory.host, plan).await
}

fn describe(
    directory: &Directory<'_>,
    (order, index): Address<'_>,
    authorization: &Authorization,
    described: Method,
) -> Value {
    let (status, validated, error) = match &authorization.state {
        State::Valid { method, at } if *method == described => ("valid", Some(rfc3339(*at)), None),
        State::Invalid { method, problem } if *method == described => {
            ("invalid", None, Some(problem.describe()))
        }
        _ => ("pending", None, None),
    };
    json!({
        "type": described.as_str(),
        "url": directory.url(&format!("challenge/{order}/{index}/{}", described.as_str())),
        "token": authorization.token,
        "status": status,
        "validated": validated,
        "error": error,
    })
}
