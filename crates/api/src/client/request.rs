//! Describes a request, and whether it may be repeated.

use reqwest::Method;
use zeroize::Zeroizing;

use super::path::Path;
use super::retry::TimeoutClass;

/// A request with an optional JSON body.
pub(super) struct ApiRequest {
    pub(super) method: Method,
    pub(super) path: Path,
    pub(super) is_idempotent: bool,
    pub(super) takes_key: bool,
    pub(super) takes_consistency: bool,
    pub(super) timeout_class: TimeoutClass,
    pub(super) body: Option<Zeroizing<Vec<u8>>>,
}

impl ApiRequest {
    /// A GET request that does not take `?consistency=`.
    pub(super) fn get(path: Path) -> ApiRequest {
        ApiRequest { takes_consistency: false, ..ApiRequest::read(path) }
    }

    /// A read of replicated state.
    pub(super) fn read(path: Path) -> ApiRequest {
        let method = Method::GET;
        let timeout_class = TimeoutClass::Read;
        ApiRequest {
            method,
            path,
            is_idempotent: true,
            takes_key: false,
            takes_consistency: true,
            timeout_class,
            body: None,
        }
    }

    /// A request that is not retried if it may have been applied.
    pub(super) fn once(method: Method, path: Path) -> ApiRequest {
        let timeout_class = TimeoutClass::Change;
        ApiRequest {
            method,
            path,
            is_idempotent: false,
            takes_key: false,
            takes_consistency: false,
            timeout_class,
            body: None,
        }
    }

    /// A write whose endpoint honours idempotency keys.
    pub(super) fn keyed(method: Method, path: Path) -> ApiRequest {
        ApiRequest { takes_key: true, ..ApiRequest::once(method, path) }
    }

    /// Allows retries of a write that is harmless to repeat.
    pub(super) fn repeatable_if(self, is_idempotent: bool) -> ApiRequest {
        ApiRequest { is_idempotent, ..self }
    }

    pub(super) fn allow_long(self) -> ApiRequest {
        ApiRequest { timeout_class: TimeoutClass::Long, ..self }
    }

    pub(super) fn with(self, body: Zeroizing<Vec<u8>>) -> ApiRequest {
        ApiRequest { body: Some(body), ..self }
    }
}
