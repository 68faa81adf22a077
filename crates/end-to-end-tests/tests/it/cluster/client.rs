//! A test client that fails over between nodes.

use std::time::Duration;

use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Method, Response};
use serde_json::Value;
use tokio::time::Instant;

use super::RESPONSE_TIME_MAX;
use crate::vault::ADMIN;

/// Total time limit for all attempts of a request.
const TRY_FOR: Duration = Duration::from_secs(30);
/// The pause after every node has been tried. `Retry-After` is ignored to keep the tests fast.
const ROUND_PAUSE: Duration = Duration::from_millis(20);

/// The result of sending a request to one node.
#[derive(Debug)]
pub(super) enum Attempt {
    Completed {
        status: u16,
        headers: HeaderMap,
        body: Value,
    },
    /// The connection failed, so the request was not applied.
    Refused,
    /// A 503 response with `Retry-After`. The request may still be applied.
    Unavailable,
    /// The connection broke or timed out. The request may have been applied.
    Broken(String),
}

/// The final response after any retries.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: Value,
    /// An earlier attempt may have been applied.
    pub(super) may_be_duplicate: bool,
}

#[derive(Clone)]
pub(super) struct Client {
    http: reqwest::Client,
    urls: Vec<String>,
    /// Index of the URL to try next.
    next: usize,
    pub(super) stats: ClientStats,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ClientStats {
    pub(super) refused: usize,
    pub(super) unavailable: usize,
    /// Failures that a client would report if it retried only on 503 and refused connections.
    pub(super) broken: Vec<String>,
    /// The highest request latency, including retries.
    pub(super) longest: Duration,
}

impl ClientStats {
    pub(super) fn merge(mut self, other: ClientStats) -> ClientStats {
        self.refused += other.refused;
        self.unavailable += other.unavailable;
        self.broken.extend(other.broken);
        self.longest = self.longest.max(other.longest);
        self
    }
}

impl Client {
    pub(super) fn new(http: reqwest::Client, urls: Vec<String>) -> Client {
        Client { http, urls, next: 0, stats: ClientStats::default() }
    }

    /// Returns a copy that tries the node at index `node` first.
    pub(super) fn beginning_with(&self, node: usize) -> Client {
        Client { next: node % self.urls.len(), ..self.clone() }
    }

    /// Tries each node in turn until one responds. Returns `None` on timeout.
    pub(super) async fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&'static str, &str)],
        body: &Value,
    ) -> Option<Reply> {
        let (started, mut may_be_duplicate) = (Instant::now(), false);
        while started.elapsed() < TRY_FOR {
            match self.attempt(method.clone(), path, headers, body).await {
                Attempt::Completed { status, headers, body } => {
                    self.stats.longest = self.stats.longest.max(started.elapsed());
                    return Some(Reply { status, headers, body, may_be_duplicate });
                }
                Attempt::Refused => self.stats.refused += 1,
                Attempt::Unavailable => {
                    self.stats.unavailable += 1;
                    may_be_duplicate = true;
                }
                Attempt::Broken(how) => {
                    self.stats.broken.push(format!("{method} {path}: {how}"));
                    may_be_duplicate = true;
                }
            }
            self.next = (self.next + 1) % self.urls.len();
            if self.next == 0 {
                tokio::time::sleep(ROUND_PAUSE).await;
            }
        }
        None
    }

    /// Sends the request once, without retrying.
    pub(super) async fn attempt(
        &self,
        method: Method,
        path: &str,
        headers: &[(&'static str, &str)],
        body: &Value,
    ) -> Attempt {
        let mut request = self.http.request(method, self.urls[self.next].clone() + path).bearer_auth(ADMIN);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if !body.is_null() {
            request = request.json(body);
        }
        match request.timeout(RESPONSE_TIME_MAX).send().await {
            Ok(response) => read(response).await,
            Err(error) if error.is_connect() => Attempt::Refused,
            Err(error) => Attempt::Broken(format!("{error:?}")),
        }
    }
}

async fn read(response: Response) -> Attempt {
    let (status, headers) = (response.status().as_u16(), response.headers().clone());
    if status == 503 {
        assert!(headers.contains_key(RETRY_AFTER), "a 503 without Retry-After");
        return Attempt::Unavailable;
    }
    match response.text().await {
        Ok(text) => {
            let body = serde_json::from_str(&text).unwrap_or(Value::Null);
            Attempt::Completed { status, headers, body }
        }
        Err(error) => Attempt::Broken(format!("{error:?}")),
    }
}
