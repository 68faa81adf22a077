//! Paces a scan for tokens that have ended, so that an idle vault does not keep checking those that end much later.

use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::time::Timestamp;

/// How far ahead a pass checks each token, which is the longest time between passes.
const LOOKAHEAD_MS: u64 = 120_000;

/// A scan in passes, each of which may take several rounds.
pub(crate) struct TokenScan<P> {
    /// The last position that was checked, or `None` between passes.
    pub last: Option<P>,
    /// The applied index at the start of the latest pass.
    applied: u64,
    /// Unless something is written, the tokens that this pass has checked stay valid until then.
    valid_until: Option<Timestamp>,
}

impl<P> Default for TokenScan<P> {
    fn default() -> TokenScan<P> {
        TokenScan { last: None, applied: 0, valid_until: None }
    }
}

impl<P> TokenScan<P> {
    /// Continues the current pass, or starts one. Returns `false` if no token can have ended since the last pass.
    pub(crate) fn proceed(&mut self, applied: u64, now: Timestamp) -> bool {
        if self.last.is_some() {
            return true;
        }
        if applied == self.applied && self.valid_until.is_some_and(|until| now < until) {
            return false;
        }
        self.applied = applied;
        self.valid_until = Some(now.plus_ms(LOOKAHEAD_MS));
        true
    }

    /// Prevents a pause after a pass that failed, and so did not check every token.
    pub(crate) fn forget_result(&mut self) {
        self.valid_until = None;
    }

    /// Checks one token. If it has ended or soon will, the next pass follows without a pause.
    pub(crate) fn has_ended(
        &mut self,
        now: Timestamp,
        is_valid_at: impl Fn(Timestamp) -> Result<bool, StateFault>,
    ) -> Result<bool, StateFault> {
        if let Some(until) = self.valid_until.take().filter(|until| now < *until)
            && is_valid_at(until)?
        {
            self.valid_until = Some(until);
            return Ok(false);
        }
        Ok(!is_valid_at(now)?)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const EXPIRY_MS: u64 = LOOKAHEAD_MS * 3 / 2;

    /// Regression test: an idle leader checked up to 1,280 tokens every two seconds.
    #[test]
    fn pauses_until_a_write_or_shortly_before_an_expiry() {
        let mut scan = TokenScan::<()>::default();
        for (applied, now_ms, has_ended) in [
            (1, 0, Some(false)),
            (1, 1, None),
            (2, 1, Some(false)),
            (2, LOOKAHEAD_MS, None),
            (2, LOOKAHEAD_MS + 1, Some(false)),
            (2, EXPIRY_MS - 1, Some(false)),
            (2, EXPIRY_MS, Some(true)),
            (2, EXPIRY_MS, Some(true)),
        ] {
            let now = Timestamp::from_unix_ms(now_ms);
            let is_valid_at = |at: Timestamp| Ok(at.as_unix_ms() < EXPIRY_MS);
            let found = scan.proceed(applied, now).then(|| scan.has_ended(now, is_valid_at).unwrap());
            assert_eq!(found, has_ended, "index {applied} at {now_ms}");
        }
    }
}
