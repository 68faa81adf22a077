//! Reads the response of a watch line by line.

use std::time::Duration;

use reqwest::{RequestBuilder, Response};
use serde_json::Value;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Stream {
    response: Response,
    buffer: String,
    /// From the last line.
    pub(crate) cursor: String,
}

/// Returns the whole body, or only its start if it is an endless watch.
pub(crate) async fn available_text(mut response: Response) -> String {
    if response.url().path() == "/v1/watch" && response.status() == 200 {
        return String::from_utf8(response.chunk().await.unwrap().unwrap().to_vec()).unwrap();
    }
    response.text().await.unwrap()
}

impl Stream {
    pub(crate) fn from(response: Response, media_type: &str) -> Stream {
        assert_eq!(response.status(), 200, "{}", response.url());
        assert_eq!(response.headers()["content-type"], media_type);
        Stream { response, buffer: String::new(), cursor: String::new() }
    }

    /// Also reads the first line, which must have only a cursor.
    pub(crate) async fn open(request: RequestBuilder) -> Stream {
        let response = request.timeout(4 * TIMEOUT).send().await.unwrap();
        let mut stream = Stream::from(response, "application/x-ndjson");
        assert_eq!(stream.line().await.unwrap().as_object().unwrap().len(), 1);
        stream
    }

    /// Returns `None` after a clean end.
    pub(crate) async fn text(&mut self) -> Option<String> {
        while !self.buffer.contains('\n') {
            let chunk =
                timeout(TIMEOUT, self.response.chunk()).await.expect("the stream is silent").unwrap()?;
            self.buffer += std::str::from_utf8(&chunk).unwrap();
        }
        let line: String = self.buffer.drain(..=self.buffer.find('\n').unwrap()).collect();
        Some(line.trim_end().to_owned())
    }

    pub(crate) async fn line(&mut self) -> Option<Value> {
        let line: Value = serde_json::from_str(&self.text().await?).unwrap();
        line["cursor"].as_str().unwrap().clone_into(&mut self.cursor);
        Some(line)
    }

    /// Returns up to `count` events as `EVENT NAME VERSION`, and fewer only if the stream ends.
    pub(crate) async fn events(&mut self, count: usize) -> Vec<String> {
        let mut events = Vec::new();
        let read = async {
            while events.len() < count
                && let Some(line) = self.line().await
            {
                if let (Some(event), Some(name)) = (line["event"].as_str(), line["name"].as_str()) {
                    events.push(format!("{event} {name} {}", line["version"]));
                }
            }
        };
        assert!(timeout(TIMEOUT, read).await.is_ok(), "the stream is still open after {events:?}");
        events
    }

    /// Waits for the end of the stream.
    pub(crate) async fn rest(&mut self) -> Vec<String> {
        self.events(usize::MAX).await
    }
}
