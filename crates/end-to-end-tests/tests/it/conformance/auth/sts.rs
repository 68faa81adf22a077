//! A stand-in for AWS STS. `vault-client-tests/aws` tests signatures against moto.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyperion_vault_aws::Credentials;
use hyperion_vault_aws::login::IamLogin;
use hyperion_vault_core::time::Timestamp;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const RESPONSE: &str = "<GetCallerIdentityResponse><GetCallerIdentityResult>
<Arn>arn:aws:sts::123456789012:assumed-role/shop/i-1</Arn><UserId>AROA1:i-1</UserId><Account>123456789012</Account>
</GetCallerIdentityResult></GetCallerIdentityResponse>";

/// Returns the fields of `config/client`.
pub(super) async fn start(servers: &mut JoinSet<()>) -> Value {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    servers.spawn(serve(listener));
    json!({"sts_endpoint": endpoint, "iam_endpoint": endpoint, "access_key": "KEY", "secret_key": "secret"})
}

async fn serve(listener: TcpListener) {
    let respond = |request: hyper::Request<Incoming>| async {
        request.into_body().collect().await.unwrap();
        Ok::<_, Infallible>(hyper::Response::new(Full::new(Bytes::from(RESPONSE))))
    };
    while let Ok((stream, _)) = listener.accept().await {
        http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service_fn(respond))
            .await
            .unwrap();
    }
}

pub(super) fn role() -> Value {
    json!({"bound_iam_principal_arn": "arn:aws:iam::123456789012:role/shop", "resolve_aws_unique_ids": false})
}

pub(super) fn login(role: &str) -> Value {
    let credentials = Credentials {
        access_key: "KEY".to_owned(),
        secret_key: "secret".to_owned().into(),
        session_token: None,
    };
    let login = IamLogin { role: Some(role.to_owned()), ..IamLogin::default() };
    serde_json::from_slice(&login.body(&credentials, Timestamp::EPOCH).unwrap()).unwrap()
}
