//! The HTTP status codes that commands act on.

pub(crate) const INVALID: u16 = 400;
pub(crate) const UNAUTHENTICATED: u16 = 401;
pub(crate) const DENIED: u16 = 403;
pub(crate) const NOT_FOUND: u16 = 404;
pub(crate) const CONFLICT: u16 = 409;
pub(crate) const GONE: u16 = 410;
pub(crate) const PRECONDITION_FAILED: u16 = 412;
pub(crate) const TOO_MANY_REQUESTS: u16 = 429;
pub(crate) const UNAVAILABLE: u16 = 503;
