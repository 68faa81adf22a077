//! Finds the code of a refusal.
//!
//! Released programs construct [`ClientError::Refused`] and match it exhaustively, so it cannot gain a field. The codes of
//! recent responses are kept here instead, under their request IDs (ADR 0063).

use std::collections::VecDeque;

use parking_lot::Mutex;

use super::{ClientError, uncoded};
use crate::error::ErrorCode;

const REFUSALS_MAX: usize = 4_096;
const REQUEST_ID_BYTES_MAX: usize = 128;

static RECENT: RecentCodes = RecentCodes::new();

#[derive(Clone)]
struct Entry {
    request_id: String,
    /// `None` if the code is newer than this client.
    code: Option<ErrorCode>,
}

/// The newest entry comes first.
struct RecentCodes(Mutex<VecDeque<Entry>>);

impl RecentCodes {
    const fn new() -> RecentCodes {
        RecentCodes(Mutex::new(VecDeque::new()))
    }

    fn insert(&self, request_id: &str, code: Option<ErrorCode>) {
        if request_id.len() <= REQUEST_ID_BYTES_MAX {
            let mut entries = self.0.lock();
            entries.truncate(REFUSALS_MAX - 1);
            entries.push_front(Entry { request_id: request_id.to_owned(), code });
        }
    }

    fn find(&self, request_id: &str) -> Option<Entry> {
        let entries = self.0.lock();
        entries.iter().find(|entry| entry.request_id == request_id).cloned()
    }
}

pub(super) fn record(request_id: &str, code: &str) {
    RECENT.insert(request_id, ErrorCode::parse(code));
}

impl ClientError {
    /// Returns why the request was refused, or `None` if it was not refused or this client does not know the reason.
    ///
    /// Vault, OpenBao and older servers send no code, so their common messages are recognized instead. The same applies
    /// once the process has received 4,096 later refusals: if you keep an error for long, keep its code with it.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Refused { status, message, request_id } => {
                let sent = request_id.as_deref().and_then(|id| RECENT.find(id));
                sent.map_or_else(|| uncoded::infer_code(*status, message), |entry| entry.code)
            }
            ClientError::Unconfirmed { .. } => Some(ErrorCode::Unconfirmed),
            ClientError::Unreachable(_) | ClientError::BrokeOff { .. } | ClientError::Unreadable => None,
        }
    }

    /// Whether [`ClientError::code`] returns `code`.
    #[must_use]
    pub fn has_code(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_ignored_if_server_sent_code() {
        let code = |id: &str| {
            let message = "no such mount".to_owned();
            ClientError::Refused { status: 404, message, request_id: Some(id.to_owned()) }.code()
        };
        record("current", "unsupported_path");
        record("newer", "not_invented_yet");
        assert_eq!(code("current"), Some(ErrorCode::UnsupportedPath));
        assert_eq!(code("newer"), None);
        assert_eq!(code("older"), Some(ErrorCode::MountNotFound));
    }

    #[test]
    fn memory_is_bounded() {
        let recent = RecentCodes::new();
        for number in 0..=REFUSALS_MAX {
            recent.insert(&number.to_string(), None);
        }
        let long = "x".repeat(REQUEST_ID_BYTES_MAX + 1);
        recent.insert(&long, None);
        assert_eq!(["0", "1", &long].map(|id| recent.find(id).is_some()), [false, true, false]);
    }
}
