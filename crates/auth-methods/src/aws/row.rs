//! Encodes the payloads of the method's rows. The host encrypts them.

use hyperion_vault_auth::{AuthError, Host, Request, Response, name};
use hyperion_vault_core::auth::{GuardedBytes, MethodData};
use minicbor::{Decode, Encode};

pub(super) trait Row: Encode<()> + for<'a> Decode<'a, ()> + Default {}

impl<T: Encode<()> + for<'a> Decode<'a, ()> + Default> Row for T {}

pub(super) fn encode(row: &impl Row) -> Result<GuardedBytes, AuthError> {
    minicbor::to_vec(row).map(GuardedBytes::new).map_err(AuthError::internal)
}

pub(super) fn decode<T: Row>(data: &GuardedBytes) -> Result<T, AuthError> {
    minicbor::decode(data.as_bytes()).map_err(AuthError::internal)
}

pub(super) fn load<T: Row>(host: &dyn Host, path: &str) -> Result<Option<T>, AuthError> {
    payload(host.setting(&name("the path", path)?)?)
}

pub(super) fn payload<T: Row>(row: Option<MethodData>) -> Result<Option<T>, AuthError> {
    row.map(|row| decode(&row.data)).transpose()
}

/// Changes the addressed row, which starts from its default.
pub(super) async fn update<T: Row>(
    request: &mut Request<'_>,
    change: impl Fn(T) -> Result<T, AuthError> + Sync,
) -> Result<Response, AuthError> {
    request.change(|old| Ok(MethodData { data: encode(&change(payload(old)?.unwrap_or_default())?)? })).await
}
