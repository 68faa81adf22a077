//! OpenTelemetry trace export.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use prost::Message;
use reqwest::Method;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::outbound_tls::SelfSignedProxy;
use crate::vault::{ADMIN, NO_SYSTEM_CAS, Vault};

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const PARENT_SPAN: &str = "b7ad6b7169203331";

/// A mock OTLP/HTTP collector that stores raw request bodies.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Bytes>>>);

impl Collector {
    /// Starts the collector and returns its URL.
    async fn listen(&self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let collector = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let collector = collector.clone();
                let take = service_fn(move |request| collector.clone().take(request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), take));
            }
        });
        address
    }

    async fn take(self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
        assert_eq!(request.uri().path(), "/v1/traces");
        let body = request.into_body().collect().await.unwrap().to_bytes();
        self.0.lock().push(body);
        Ok(Response::new(Full::default()))
    }

    fn received(&self) -> Vec<Bytes> {
        self.0.lock().clone()
    }

    fn spans(&self) -> Vec<Span> {
        let exports =
            self.received().into_iter().map(|body| ExportTraceServiceRequest::decode(body).unwrap());
        let resources = exports.flat_map(|export| export.resource_spans);
        resources.flat_map(|resource| resource.scope_spans).flat_map(|scope| scope.spans).collect()
    }

    /// Waits for the first span called `name`.
    async fn span(&self, name: &str) -> Span {
        for _ in 0..400 {
            if let Some(span) = self.spans().into_iter().find(|span| span.name == name) {
                return span;
            }
            sleep(Duration::from_millis(25)).await;
        }
        panic!("never {name}: {:?}", self.spans());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_spans_under_caller_trace() {
    let collector = Collector::default();
    let address = collector.listen().await;
    let mut vault = Vault::start(&[
        ("VAULT_OTLP_ENDPOINT", &address),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ("OTEL_SERVICE_NAME", "the-vault-of-the-test"),
        NO_SYSTEM_CAS,
    ]);
    let body = json!({"name": "app/hidden-name", "kind": "manual", "value": "the hidden value"});
    let request = vault.admin(Method::POST, "/v1/secrets").json(&body);
    let request = request.header("traceparent", format!("00-{TRACE}-{PARENT_SPAN}-01"));
    let response = request.header("tracestate", "vendor=whatever-the-caller-likes").send().await.unwrap();
    assert_eq!(response.status(), 201);
    let request_id = response.headers()["x-request-id"].to_str().unwrap().to_owned();
    assert_eq!(vault.request(Method::GET, "/v1/secrets/app/hidden-name").send().await.unwrap().status(), 200);

    let created = collector.span("CreateSecret").await;
    assert_eq!(
        (hex::encode(&created.trace_id), hex::encode(&created.parent_span_id)),
        (TRACE.into(), PARENT_SPAN.into())
    );
    let attributes = format!("{:?}", created.attributes);
    for known in ["/v1/secrets", "POST", "201", &request_id] {
        assert!(attributes.contains(known), "{known}: {attributes}");
    }
    for step in ["key_management", "audit", "propose"] {
        let spans = collector.spans();
        let child = spans.iter().find(|span| span.name == step && span.parent_span_id == created.span_id);
        assert!(child.is_some_and(|span| span.trace_id == created.trace_id), "{step}: {spans:?}");
    }
    let read = collector.span("ReadSecret").await;
    assert!(read.parent_span_id.is_empty() && read.trace_id != created.trace_id, "{read:?}");

    // Remaining spans are flushed on shutdown.
    vault.request(Method::GET, "/v1/secrets/app/other").send().await.unwrap();
    assert_eq!(vault.terminate().code(), Some(0));
    assert_eq!(collector.spans().iter().filter(|span| span.name == "ReadSecret").count(), 2);
    let all = collector.received().concat();
    let has = |words: &str| all.windows(words.len()).any(|window| window == words.as_bytes());
    assert!(has("the-vault-of-the-test"));
    for hidden in ["hidden", ADMIN, "whatever-the-caller-likes"] {
        assert!(!has(hidden), "{hidden}");
    }
}

#[tokio::test]
async fn stalled_collector_does_not_block_requests() {
    // Accepts connections but never responds.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let mut vault = Vault::start(&[
        ("VAULT_OTLP_ENDPOINT", &address),
        ("OTEL_BSP_SCHEDULE_DELAY", "50"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "64"),
    ]);
    let started = Instant::now();
    for _ in 0..300 {
        let listed = vault.admin(Method::GET, "/v1/secrets").send().await.unwrap();
        assert_eq!(listed.status(), 200);
    }
    assert!(started.elapsed() < Duration::from_secs(10), "{:?}", started.elapsed());
    let started = Instant::now();
    assert_eq!(vault.terminate().code(), Some(0));
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    drop(listener);
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_to_a_trusted_self_signed_collector() {
    let collector = Collector::default();
    let proxy = SelfSignedProxy::start(&collector.listen().await).await;
    let vault = Vault::start(&[
        ("VAULT_OTLP_ENDPOINT", &proxy.url),
        ("SSL_CERT_FILE", &proxy.certificate),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
    ]);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "b"}), 201)
        .await;
    collector.span("CreateSecret").await;
}
