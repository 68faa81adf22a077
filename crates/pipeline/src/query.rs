//! Parsers for headers and query parameters.

use axum::http::{HeaderMap, HeaderName};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::urlencoded;

/// Returns the header's value, unless it is repeated with a different one.
#[must_use]
pub fn single<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a [u8]> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?;
    values.all(|value| value == first).then_some(first.as_bytes())
}

/// Parses a decimal number without a sign or whitespace.
#[must_use]
pub fn parse_number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

/// Parses a boolean parameter, which defaults to `false`.
///
/// # Errors
/// [`AppError::Invalid`].
pub fn parse_flag(name: &str, text: Option<&str>) -> Result<bool, AppError> {
    match text {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(_) => Err(AppError::Invalid(format!("{name} must be true or false"))),
    }
}

/// Parses `?limit=`, which must be between 1 and `max`.
///
/// # Errors
/// [`AppError::Invalid`].
pub fn parse_limit(text: Option<&str>, default: usize, max: usize) -> Result<usize, AppError> {
    let Some(text) = text else { return Ok(default) };
    parse_number(text)
        .and_then(|number| usize::try_from(number).ok())
        .filter(|number| (1..=max).contains(number))
        .ok_or_else(|| AppError::Invalid(format!("limit must be from 1 to {max}")))
}

pub(crate) fn parameter_name(pair: &str) -> &str {
    pair.split_once('=').map_or(pair, |(name, _)| name)
}

pub(crate) fn duplicate_parameter() -> AppError {
    AppError::Invalid("duplicate query parameter".to_owned())
}

pub(crate) fn decode(value: &str) -> Result<String, AppError> {
    let mut decoded = urlencoded::decode(value)
        .map_err(|_| AppError::Invalid("a query parameter is not UTF-8".to_owned()))?;
    Ok(std::mem::take(&mut *decoded))
}
