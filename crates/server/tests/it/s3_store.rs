//! A minimal S3 server with fault injection. It has one path-style bucket named `bucket`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use http_body_util::BodyExt;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep_until};

const ROOT: &str = "/bucket/";
const OTHER_REGION: &str = "eu-west-1";

/// Requests to reject, with a status that clients do not retry.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Faults {
    /// Receives the first part of an upload over this time.
    pub(crate) slow_upload: Duration,
    pub(crate) reads: bool,
    pub(crate) removals: bool,
    /// Rejects the upload part with this number, starting at 1.
    pub(crate) part: Option<u32>,
    /// Rejects uploads without a checksum, like a bucket with Object Lock.
    pub(crate) no_checksum: bool,
    /// Rejects uploads with a checksum, like a store that does not support them.
    pub(crate) checksum: bool,
    /// Rejects requests that are not signed for [`OTHER_REGION`].
    pub(crate) other_region: Option<WrongRegion>,
}

/// How S3 rejects a request for a bucket in another region.
#[derive(Debug, Clone, Copy)]
pub(crate) enum WrongRegion {
    Redirect,
    /// Only the response to `HEAD` names the region.
    BadRequest,
}

#[derive(Default)]
pub(crate) struct Content {
    pub(crate) objects: BTreeMap<String, Vec<u8>>,
    /// Parts of unfinished multipart uploads, by upload ID.
    pub(crate) open_uploads: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    /// The access key ID of each request.
    pub(crate) access_keys: Vec<String>,
    pub(crate) misdirected: usize,
    faults: Faults,
    uploads: u32,
}

/// Runs until the test's runtime shuts down.
pub(crate) struct S3Store {
    pub(crate) url: String,
    content: Arc<Mutex<Content>>,
}

impl S3Store {
    pub(crate) async fn start(faults: Faults) -> S3Store {
        let content = Arc::new(Mutex::new(Content { faults, ..Content::default() }));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let service = Router::new()
            .fallback(handle)
            .layer(DefaultBodyLimit::disable())
            .with_state(Arc::clone(&content));
        tokio::spawn(async move { axum::serve(listener, service).await });
        S3Store { url, content }
    }

    pub(crate) fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap()
    }

    pub(crate) fn faults(&self, faults: Faults) {
        self.content().faults = faults;
    }
}

async fn handle(State(content): State<Arc<Mutex<Content>>>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let is_first_part = head.uri.query().is_some_and(|query| query.contains("partNumber=1"));
    let duration = content.lock().unwrap().faults.slow_upload;
    let body = receive(body, if is_first_part { duration } else { Duration::ZERO }).await;
    let query: BTreeMap<_, _> = head
        .uri
        .query()
        .unwrap_or_default()
        .split('&')
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .collect();
    let key = head.uri.path().strip_prefix(ROOT).unwrap_or_default();
    let mut content = content.lock().unwrap();
    content.access_keys.extend(access_key(&head.headers));
    if let Some(rejection) = content.faults.other_region.filter(|_| !is_for_other_region(&head.headers)) {
        content.misdirected += 1;
        let response = match rejection {
            WrongRegion::BadRequest if head.method != Method::HEAD => Response::builder().status(400),
            _ => Response::builder().status(301).header("x-amz-bucket-region", OTHER_REGION),
        };
        return response.body(Body::empty()).unwrap();
    }
    let (status, response) = content.handle(&head.method, key, &query, &head.headers, &body);
    Response::builder()
        .status(status)
        .header("ETag", "\"tag\"")
        .header("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        .body(Body::from(response))
        .unwrap()
}

async fn receive(mut body: Body, duration: Duration) -> Vec<u8> {
    let started = Instant::now();
    let total = body.size_hint().lower().max(1);
    let mut received = Vec::new();
    while let Some(frame) = body.frame().await {
        received.extend_from_slice(frame.unwrap().data_ref().unwrap());
        let percent = u32::try_from(received.len() as u64 * 100 / total).unwrap();
        sleep_until(started + duration * percent / 100).await;
    }
    received
}

fn is_for_other_region(headers: &HeaderMap) -> bool {
    let scope = format!("/{OTHER_REGION}/s3/");
    headers.get("authorization").is_some_and(|value| value.to_str().unwrap().contains(&scope))
}

fn access_key(headers: &HeaderMap) -> Option<String> {
    let authorization = headers.get("authorization")?.to_str().unwrap();
    Some(authorization.split_once("Credential=")?.1.split('/').next()?.to_owned())
}

impl Content {
    fn handle(
        &mut self,
        method: &Method,
        key: &str,
        query: &BTreeMap<&str, &str>,
        headers: &HeaderMap,
        body: &[u8],
    ) -> (StatusCode, Vec<u8>) {
        let (forbidden, done) = ((StatusCode::FORBIDDEN, Vec::new()), (StatusCode::OK, Vec::new()));
        let upload = query.get("uploadId").map(|id| (*id).to_owned());
        match (method.as_str(), upload) {
            ("PUT", _) if self.fails_checksum_policy(headers) => (StatusCode::BAD_REQUEST, Vec::new()),
            ("PUT", None) => {
                self.objects.insert(key.to_owned(), body.to_vec());
                done
            }
            ("PUT", Some(upload)) => {
                let part = query["partNumber"].parse().unwrap();
                if self.faults.part == Some(part) {
                    return forbidden;
                }
                // A part may arrive after its upload was aborted.
                let Some(parts) = self.open_uploads.get_mut(&upload) else {
                    return (StatusCode::NOT_FOUND, xml("Error", "<Code>NoSuchUpload</Code>"));
                };
                parts.insert(part, body.to_vec());
                done
            }
            ("POST", None) if query.contains_key("uploads") => {
                self.uploads += 1;
                let id = self.uploads.to_string();
                self.open_uploads.insert(id.clone(), BTreeMap::new());
                (StatusCode::OK, xml("InitiateMultipartUploadResult", &format!("<UploadId>{id}</UploadId>")))
            }
            ("POST", Some(upload)) => {
                let parts = self.open_uploads.remove(&upload).unwrap();
                self.objects.insert(key.to_owned(), Vec::from_iter(parts.into_values()).concat());
                (StatusCode::OK, xml("CompleteMultipartUploadResult", "<ETag>\"tag\"</ETag>"))
            }
            ("DELETE", Some(upload)) => {
                self.open_uploads.remove(&upload);
                done
            }
            ("DELETE", None) if !self.faults.removals => {
                self.objects.remove(key);
                done
            }
            ("GET", _) if query.contains_key("list-type") => (StatusCode::OK, self.list(query["prefix"])),
            ("GET", _) if !self.faults.reads => match self.objects.get(key) {
                Some(object) => (StatusCode::OK, object.clone()),
                None => (StatusCode::NOT_FOUND, Vec::new()),
            },
            ("GET" | "DELETE", _) => forbidden,
            // For example, bulk deletion.
            _ => (StatusCode::NOT_IMPLEMENTED, Vec::new()),
        }
    }

    fn fails_checksum_policy(&self, headers: &HeaderMap) -> bool {
        let has_checksum = headers.keys().any(|name| name.as_str().starts_with("x-amz-checksum-"));
        if has_checksum { self.faults.checksum } else { self.faults.no_checksum }
    }

    fn list(&self, prefix: &str) -> Vec<u8> {
        let prefix = prefix.replace("%2F", "/");
        let keys = self.objects.iter().filter(|(key, _)| key.starts_with(&prefix));
        let listed = keys.map(|(key, object)| {
            let size = object.len();
            format!(
                "<Contents><Key>{key}</Key><Size>{size}</Size>\
                 <LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>"
            )
        });
        xml("ListBucketResult", &listed.collect::<String>())
    }
}

fn xml(element: &str, content: &str) -> Vec<u8> {
    format!("<{element}>{content}</{element}>").into_bytes()
}
