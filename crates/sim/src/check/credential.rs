//! Checks the history of one token or one-time value.

use super::Span;

#[derive(Debug, Clone)]
pub(crate) struct CredentialHistory {
    pub(crate) issued: Span,
    pub(crate) is_single_use: bool,
    pub(crate) events: Vec<(Span, Event)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    Used,
    Rejected,
    Revoked,
}

impl CredentialHistory {
    /// `restores` may remove a credential, but must never revive one.
    pub(crate) fn check(&self, restores: &[Span]) -> Result<(), &'static str> {
        let spans = |kind| self.events.iter().filter(move |(_, event)| *event == kind).map(|(span, _)| *span);
        let accepted = || spans(Event::Used).filter(|span| span.end.is_some());
        let is_accepted_after = |kind| spans(kind).any(|end| accepted().any(|used| end.precedes(used)));
        if is_accepted_after(Event::Revoked) {
            return Err("accepted after its revocation");
        }
        if self.is_single_use && accepted().count() > 1 {
            return Err("used twice");
        }
        let mut causes: Vec<Span> = spans(Event::Revoked).collect();
        causes.extend(spans(Event::Used).filter(|_| self.is_single_use));
        causes.extend(restores.iter().filter(|restore| !restore.precedes(self.issued)));
        if spans(Event::Rejected).any(|rejected| causes.iter().all(|cause| rejected.precedes(*cause))) {
            return Err("rejected although it was valid");
        }
        if is_accepted_after(Event::Rejected) { Err("accepted after a rejection") } else { Ok(()) }
    }
}

mod tests {
    use super::Event::{Rejected, Revoked, Used};
    use super::*;

    const FIRST: Span = Span { start: 10, end: Some(20) };
    const SECOND: Span = Span { start: 30, end: Some(40) };

    fn history(is_single_use: bool, events: &[(Span, Event)]) -> CredentialHistory {
        CredentialHistory { issued: Span::between(3, 4), is_single_use, events: events.to_vec() }
    }

    #[test]
    fn revoked_stays_revoked() {
        let revived = history(false, &[(FIRST, Revoked), (SECOND, Used)]);
        assert_eq!(revived.check(&[Span::between(21, 22)]), Err("accepted after its revocation"));
        assert_eq!(history(false, &[(FIRST, Revoked), (FIRST, Used), (SECOND, Rejected)]).check(&[]), Ok(()));
    }

    #[test]
    fn unknown_revocation_counts_once_it_is_observed() {
        let after = |first, second| {
            history(false, &[(Span::since(5), Revoked), (FIRST, first), (SECOND, second)]).check(&[])
        };
        assert_eq!(after(Used, Rejected), Ok(()));
        assert_eq!(after(Rejected, Used), Err("accepted after a rejection"));
    }

    #[test]
    fn single_use_credential_is_accepted_once() {
        assert_eq!(history(true, &[(FIRST, Used), (FIRST, Used)]).check(&[]), Err("used twice"));
        assert_eq!(
            history(true, &[(Span::since(5), Used), (FIRST, Used), (SECOND, Rejected)]).check(&[]),
            Ok(())
        );
    }

    #[test]
    fn rejection_needs_earlier_cause() {
        let lost = history(false, &[(FIRST, Used), (FIRST, Rejected), (SECOND, Revoked)]);
        assert_eq!(lost.check(&[Span::between(1, 2)]), Err("rejected although it was valid"));
        assert_eq!(lost.check(&[Span::since(1)]), Ok(()));
    }
}
