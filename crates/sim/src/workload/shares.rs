//! Revokes a token that has made a share. Once that is acknowledged, no node opens the share.

use serde_json::json;

use super::client::{Client, Request, Response};

pub(super) async fn step(client: &Client) -> Option<()> {
    let name = format!("sharer-{}", client.tick());
    let issue =
        Request::new("token issue", "POST /v1/tokens", &[201]).json(json!({"name": name, "role": "admin"}));
    let token = client.send(&issue).await.1?.text("/token");
    // A restore can remove the token at any time, which is no revocation.
    let share =
        Request::new("share create", "POST /v1/shares", &[201, 400, 401, 409]).json(json!({"value": name}));
    let shared = client.send(&Request { token, ..share }).await.1.filter(Response::is_success)?;
    let revoke = Request::new("token revoke", format!("DELETE /v1/tokens/{name}"), &[204, 404]);
    client.send(&revoke).await.1.filter(Response::is_success)?;
    let open = Request::new("revoked share open", "POST /v1/shares/open", &[404]);
    client.send(&open.json(json!({"code": shared.text("/code")}))).await.1.map(drop)
}
