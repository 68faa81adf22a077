//! Parses the wrapping limits of a rule.

use super::{Parser, error_at};
use crate::duration::{self, NANOS_PER_SECOND};
use crate::policy::document::{PolicyError, PolicyFault};
use crate::policy::lexer::Token;
use crate::time::Seconds;

impl Parser<'_> {
    /// Parses `= DURATION`. Zero sets no limit. Requests have whole seconds, so `divide` rounds to those that satisfy
    /// the limit.
    pub(super) fn wrapping_limit(
        &mut self,
        divide: fn(u128, u128) -> u128,
    ) -> Result<Option<Seconds>, PolicyError> {
        self.assignment()?;
        let invalid = error_at(self.line, PolicyFault::Expected("seconds or a duration such as \"90s\""));
        let nanos = match self.advance()? {
            Token::Word(word) if self.is_json && word == "null" => 0,
            Token::Text(text) | Token::Word(text) => duration::stored_nanos(&text).map_err(|_| invalid)?,
            Token::Punctuation(_) | Token::End => return Err(invalid),
        };
        let seconds = u64::try_from(divide(nanos, NANOS_PER_SECOND)).map_err(|_| invalid)?;
        Ok((nanos > 0).then_some(Seconds::new(seconds)))
    }
}
