//! Adds the current request ID to log lines, and masks credentials in them.

use std::fmt;

use hyperion_vault_core::redact::mask_in_place;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::request_id::write_current;

/// An event formatter that appends the request ID to text lines, or inserts it as the first field of JSON lines.
#[derive(Debug)]
pub struct WithRequestId<E>(pub E);

impl<S, N, E> FormatEvent<S, N> for WithRequestId<E>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    N: for<'writer> FormatFields<'writer> + 'static,
    E: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        mask_in_place(&mut line);
        if let Some(fields) = line.strip_prefix('{') {
            writer.write_char('{')?;
            write_current(|id| write!(writer, r#""request_id":"{id}","#))?;
            return writer.write_str(fields);
        }
        writer.write_str(line.trim_end_matches('\n'))?;
        write_current(|id| write!(writer, " request_id={id}"))?;
        writer.write_char('\n')
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tracing_subscriber::Layer;
    use tracing_subscriber::layer::SubscriberExt;
    use tracing_subscriber::registry::Registry;

    use super::*;
    use crate::request_id::in_request;

    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Logs one event outside a request and one inside, and returns the output.
    async fn lines(layer: impl FnOnce(Log) -> Box<dyn Layer<Registry> + Send + Sync>) -> Vec<String> {
        let log = Log::default();
        let _guard = tracing::subscriber::set_default(Registry::default().with(layer(log.clone())));
        tracing::warn!(count = 1, "hvt_{} outside", "aB3".repeat(14));
        in_request("0123".to_owned(), async { tracing::warn!(count = 2, "inside") }).await;
        let bytes = log.0.lock().clone();
        String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
    }

    #[tokio::test]
    async fn log_lines_include_request_id_and_no_credential() {
        let text = |log: Log| {
            let layer = tracing_subscriber::fmt::layer().with_ansi(false).map_event_format(WithRequestId);
            layer.with_writer(move || log.clone()).boxed()
        };
        let text_lines = lines(text).await;
        assert!(text_lines[0].ends_with("] outside count=1"), "{text_lines:?}");
        assert!(text_lines[0].contains(" [masked:") && !text_lines[0].contains("aB3"), "{text_lines:?}");
        assert!(text_lines[1].ends_with("inside count=2 request_id=0123"), "{text_lines:?}");

        let json = |log: Log| {
            let layer = tracing_subscriber::fmt::layer().json().map_event_format(WithRequestId);
            layer.with_writer(move || log.clone()).boxed()
        };
        let objects = lines(json).await;
        let objects: Vec<serde_json::Value> =
            objects.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!((objects[0].get("request_id"), &objects[0]["fields"]["count"]), (None, &1.into()));
        assert_eq!((&objects[1]["request_id"], &objects[1]["fields"]["count"]), (&"0123".into(), &2.into()));
    }
}
