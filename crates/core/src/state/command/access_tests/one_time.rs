//! Tests for one-time responses.

use super::*;
use crate::limits::{ONE_TIME_BYTES_MAX, ONE_TIME_RESPONSES_BYTES_MAX, ONE_TIME_RESPONSES_MAX};
use crate::state::table::one_time::{self, OneTimeResponse};
use crate::time::Seconds;

impl Vault {
    pub(super) fn wrap(&mut self, response: OneTimeResponse) -> Result<Effect, Refusal> {
        self.run(Command::PutOneTime(PutOneTime { response, replaces: None }))
    }

    fn take(&mut self, code: u8) -> Result<OneTimeResponse, Refusal> {
        match self.run(Command::TakeOneTime(TakeOneTime { fingerprint: fingerprint(code) }))? {
            Effect::OneTime(response) => Ok(*response),
            other => panic!("{other:?}"),
        }
    }
}

pub(super) fn response(code: u8) -> OneTimeResponse {
    let created_at = Timestamp::from_unix_ms(1_000_000);
    OneTimeResponse {
        fingerprint: fingerprint(code),
        accessor: accessor(code),
        sealed: vec![code; 40],
        created_at,
        expires_at: created_at.plus(Seconds::new(60)),
        path: text("secret/data/db"),
        created_by: text("ops"),
        wrapped_accessor: None,
        owner: None,
        makers: None,
        secret: None,
    }
}

#[test]
fn response_is_single_use() {
    let mut vault = Vault::new();
    let before = vault.rows.clone();
    vault.wrap(response(1)).unwrap();
    assert_eq!(vault.wrap(response(1)), Err(Refusal::OneTimeExists));
    assert_eq!(
        one_time::get(&vault.rows, &fingerprint(1)),
        Ok(Some(response(1))),
        "a lookup must not consume the response"
    );
    assert_eq!(vault.take(1), Ok(response(1)));
    assert_eq!(vault.take(1), Err(Refusal::OneTimeGone));
    assert_eq!(vault.rows, before);
}

#[test]
fn rejects_expired_response() {
    let mut vault = Vault::new();
    vault.wrap(response(1)).unwrap();
    vault.wrap(response(2)).unwrap();
    vault.now_ms += 60_000;
    assert_eq!(vault.take(1), Err(Refusal::OneTimeGone));
    let again = PutOneTime { response: response(3), replaces: Some(fingerprint(2)) };
    assert_eq!(vault.run(Command::PutOneTime(again)), Err(Refusal::OneTimeGone));
    vault.sweep();
    assert_eq!(one_time::totals(&vault.rows), Ok(one_time::OneTimeTotals::default()));
    assert_eq!(vault.access_rows(), Table::new());
}

/// Taking the response and storing it again in separate steps could lose it.
#[test]
fn rewraps_response_atomically() {
    let mut vault = Vault::new();
    vault.wrap(response(1)).unwrap();
    let again = PutOneTime { response: response(2), replaces: Some(fingerprint(1)) };
    vault.run(Command::PutOneTime(again.clone())).unwrap();
    assert_eq!(vault.take(1), Err(Refusal::OneTimeGone));
    assert_eq!(vault.take(2), Ok(response(2)));
    assert_eq!(vault.run(Command::PutOneTime(again)), Err(Refusal::OneTimeGone));
}

#[test]
fn enforces_count_and_size_limits() {
    let mut vault = Vault::new();
    let large = OneTimeResponse { sealed: vec![0; ONE_TIME_BYTES_MAX + 1], ..response(1) };
    assert_eq!(vault.wrap(large), Err(Refusal::TooManyOneTime));
    let full = [(ONE_TIME_RESPONSES_MAX, 0), (1, ONE_TIME_RESPONSES_BYTES_MAX - 39)];
    for (responses, bytes) in full {
        one_time::put_totals(&mut vault.rows, one_time::OneTimeTotals { responses, bytes }).unwrap();
        assert_eq!(vault.wrap(response(1)), Err(Refusal::TooManyOneTime));
    }
}
