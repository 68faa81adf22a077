//! Application requests between nodes. The payload is opaque to this crate.

use minicbor::{Decode, Encode};

use super::frame::impl_wire_message;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AppRequest {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) bytes: Vec<u8>,
}

/// `bytes` is `None` if the peer doesn't support the request or can't serve it now.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AppResponse {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) bytes: Option<Vec<u8>>,
}

impl_wire_message!(AppRequest, AppResponse);
