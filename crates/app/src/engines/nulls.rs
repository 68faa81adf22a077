//! Tells the writer of an engine's record which values its `null` fields have left in place or removed.

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{Effect, Request, Response, Route, Verb, nulls};
use zeroize::Zeroizing;

use super::Engines;
use super::host::MountHost;
use crate::error::AppError;
use crate::state::replica::request::notify;

impl Engines {
    /// Like [`Engines::handle`], with those warnings.
    pub(super) async fn handle_with_nulls(
        &self,
        host: &MountHost<'_>,
        request: &Request<'_>,
        can_read: bool,
    ) -> Result<Response, AppError> {
        let before = record(host, request).await;
        let mut response = self.handle(host, request).await?;
        let Some(before) = before else { return Ok(response) };
        host.advance();
        if let Some(after) = record(host, request).await {
            let records = [before.as_slice(), after.as_slice()];
            response.warnings.extend(nulls::kept_warnings(request.fields, request.route.fields, records));
            nulls::removal_warnings(request.fields, records, can_read).into_iter().for_each(notify);
        }
        Ok(response)
    }
}

/// Returns what a read shows of the record that `write` addresses. An unreadable record must not prevent its replacement.
async fn record(host: &MountHost<'_>, write: &Request<'_>) -> Option<Zeroizing<Vec<u8>>> {
    let route = host.engine.routes().iter().find(|read| shows(read, write.route))?;
    let fields = &Fields::parse(&[]).ok()?;
    let parameters = write.parameters;
    let read = Request { route, parameters, fields, raw_body: &[], display_name: "", client: None };
    host.engine.handle(host, &read).await.ok()?.data
}

/// Transit changes the settings of a key below the key's own path.
fn shows(read: &Route, write: &Route) -> bool {
    (read.verb, read.effect) == (Verb::Read, Effect::Inspect)
        && !read.discloses()
        && matches!(write.pattern.strip_prefix(read.pattern), Some("" | "/config"))
}
