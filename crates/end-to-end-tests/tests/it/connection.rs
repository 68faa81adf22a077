//! A minimal HTTP/1.1 client that gives tests control over request order and framing.

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A keep-alive connection.
pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
}

/// A parsed HTTP response.
#[derive(Debug)]
pub(crate) struct RawResponse {
    pub(crate) status: u16,
    /// Header names are lowercase.
    headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl RawResponse {
    /// Returns the first header called `name`, which must be lowercase.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Whether this is a watch. Its body is not read, so the connection cannot be reused.
    pub(crate) fn is_endless(&self) -> bool {
        self.header("x-accel-buffering").is_some()
    }

    pub(crate) fn request_id(&self) -> &str {
        self.header("x-request-id").unwrap()
    }
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Connection {
        Connection { stream: BufReader::new(TcpStream::connect(address).await.unwrap()) }
    }

    /// Sends a request, adding `Content-Length` for a body, and reads the response.
    pub(crate) async fn exchange(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> RawResponse {
        let length = body.len().to_string();
        let mut all = headers.to_vec();
        if !body.is_empty() {
            all.push(("content-length", &length));
        }
        self.send(method, path, &all, body).await;
        self.response().await
    }

    /// Sends the headers and body verbatim, even if they are inconsistent.
    pub(crate) async fn send(&mut self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) {
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n{body}");
        self.stream.write_all(request.as_bytes()).await.unwrap();
    }

    /// Sends the rest of a body.
    pub(crate) async fn finish(&mut self, rest: &str) {
        self.stream.write_all(rest.as_bytes()).await.unwrap();
    }

    pub(crate) async fn response(&mut self) -> RawResponse {
        let status = self.line().await;
        let status = status.split(' ').nth(1).unwrap().parse().unwrap();
        let mut headers = Vec::new();
        loop {
            let line = self.line().await;
            let Some((name, value)) = line.split_once(':') else { break };
            headers.push((name.to_lowercase(), value.trim().to_owned()));
        }
        let mut response = RawResponse { status, headers, body: String::new() };
        response.body = match response.header("content-length") {
            Some(length) => self.text(length.parse().unwrap()).await,
            None if response.is_endless() => String::new(),
            None if response.header("transfer-encoding") == Some("chunked") => self.chunks().await,
            None => String::new(),
        };
        response
    }

    async fn chunks(&mut self) -> String {
        let mut body = String::new();
        loop {
            let length = usize::from_str_radix(&self.line().await, 16).unwrap();
            body += &self.text(length).await;
            self.line().await;
            if length == 0 {
                return body;
            }
        }
    }

    async fn text(&mut self, length: usize) -> String {
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes).await.unwrap();
        String::from_utf8(bytes).unwrap()
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        let read = self.stream.read_line(&mut line).await.unwrap();
        assert!(read > 0, "the vault closed the connection");
        line.trim_end().to_owned()
    }
}
