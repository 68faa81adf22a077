//! Streams changes as JSON Lines or server-sent events.

use std::sync::Arc;

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use futures::{StreamExt, stream};
use hyperion_vault_api::watch::{EVENT_STREAM_MEDIA_TYPE, JSON_LINES_MEDIA_TYPE, WatchEvent, WatchProgress};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::watch::{Notice, Watch, WatchQuery, Watches};
use hyperion_vault_core::watch::Cursor;
use hyperion_vault_pipeline::Call;

use crate::HandlerResult;

/// Sent by an `EventSource` that reconnects. It repeats its first URL, so this overrides `?after=`.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Stops nginx from buffering the stream.
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

pub(crate) async fn watch(
    watches: &Arc<Watches>,
    mounts: &Arc<SecretMounts>,
    call: &mut Call,
) -> HandlerResult {
    let authenticate = call.watcher(mounts)?;
    let query = parse_query(call)?;
    if let [prefix] = query.prefixes.as_slice()
        && !prefix.is_empty()
        && !prefix.contains(char::is_control)
    {
        call.audit.set_name(prefix);
    }
    let watch = watches.open(call.client, query, authenticate).await?;
    let format = Format::requested(&call.headers);
    let first = stream::iter([vec![watch.progress()]]);
    let chunks = first.chain(stream::unfold(watch, next)).map(move |notices| format.encode(&notices));
    let mut response = Response::new(Body::from_stream(chunks));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(format.media_type()));
    response.headers_mut().insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    Ok(response)
}

/// An error ends the stream normally. The client learns the reason from the status of its next request.
async fn next(mut watch: Watch) -> Option<(Vec<Notice>, Watch)> {
    match watch.next().await {
        Ok(notices) => return Some((notices, watch)),
        Err(AppError::Internal { detail }) => tracing::error!(detail, "watch failed"),
        Err(error) => tracing::debug!(%error, "watch ended"),
    }
    None
}

fn parse_query(call: &Call) -> Result<WatchQuery, AppError> {
    let (prefixes, [after]) = call.query_with_repeated("prefix", ["after"])?;
    let last_event = call.headers.get(LAST_EVENT_ID).map(|id| String::from_utf8_lossy(id.as_bytes()));
    let after = last_event.as_deref().into_iter().chain(after.as_deref()).find(|text| !text.is_empty());
    let after = after.map(Cursor::parse).transpose().map_err(|error| AppError::Invalid(error.to_string()))?;
    Ok(WatchQuery { mount: call.mount().clone(), prefixes, after })
}

#[derive(Clone, Copy)]
enum Format {
    JsonLines,
    EventStream,
}

impl Format {
    fn requested(headers: &HeaderMap) -> Format {
        let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let mut types = values.flat_map(|value| value.split(',')).filter_map(|range| range.split(';').next());
        match types.any(|kind| kind.trim().eq_ignore_ascii_case(EVENT_STREAM_MEDIA_TYPE)) {
            true => Format::EventStream,
            false => Format::JsonLines,
        }
    }

    fn media_type(self) -> &'static str {
        match self {
            Format::JsonLines => JSON_LINES_MEDIA_TYPE,
            Format::EventStream => EVENT_STREAM_MEDIA_TYPE,
        }
    }

    fn encode(self, notices: &[Notice]) -> Result<String, serde_json::Error> {
        let line = |notice: &Notice| {
            let cursor = notice.cursor.to_string();
            let json = match (&notice.change, notice.inherited_by.clone()) {
                (Some(change), Some(name)) => {
                    serde_json::to_string(&WatchEvent::new(cursor, change).inherited_by(name))?
                }
                (Some(change), None) => serde_json::to_string(&WatchEvent::new(cursor, change))?,
                (None, _) => serde_json::to_string(&WatchProgress { cursor })?,
            };
            Ok(match self {
                Format::JsonLines => json + "\n",
                Format::EventStream => format!("id: {}\ndata: {json}\n\n", notice.cursor),
            })
        };
        notices.iter().map(line).collect()
    }
}
