//! Runs "Set up single sign-on" with a local provider.

use std::collections::BTreeMap;

use reqwest::{Method, Url};
use serde_json::json;

use crate::docs::examples::{examples, run};
use crate::docs::{document, path};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, Vault, expect};

const PREREQUISITES: &str = "hyperion-vault project create shop -e dev,prod --yes
echo sk-4711 | hyperion-vault env set KEY --in shop -e dev
echo of-the-client > client-secret.txt";

const PROD_IS_REFUSED: &str = "```sh
hyperion-vault run --in shop -e prod -- true || echo \"status $?\"
```
```text
status 4
```
";

#[tokio::test]
async fn a_member_gets_only_the_role_of_her_group() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    let follow = |first: &str, text: &str| {
        let text = format!("```sh\nexport PATH='{}' VAULT_ADDR={address}\n{first}\n```\n{text}", path());
        run(&examples(&text, ""), vault.home(), &[]);
    };
    let provider = JwtIssuer::generate();
    let (issuer, answer) = provider.serve_sign_on();
    let page = document("docs/tasks/set-up-single-sign-on.md")
        .replace("https://issuer.example.com", &issuer)
        .replace("https://vault.example.com:8200", &address);
    let (setup, check) = page.split_once("## Check the result").unwrap();
    follow(&format!("export VAULT_TOKEN={ADMIN}\n{PREREQUISITES}"), setup);

    // Without a terminal, `login` reads a token, so the test signs on in place of the browser.
    let request = vault.request(Method::POST, "/v1/auth/oidc/oidc/auth_url");
    let begun =
        expect(request.json(&json!({"redirect_uri": "http://localhost:8250/oidc/callback"})), 200).await;
    let url = Url::parse(begun["data"]["auth_url"].as_str().unwrap()).unwrap();
    let asked = BTreeMap::from_iter(url.query_pairs().into_owned());
    let id_token = provider.sign(json!({
        "iss": issuer, "aud": "vault", "nonce": asked["nonce"], "sub": "ada", "email": "ada@example.com",
        "groups": ["developers"],
    }));
    *answer.lock() = json!({"sub": "ada", "id_token": id_token, "access_token": "access"});
    let callback = format!("/v1/auth/oidc/oidc/callback?code=code&state={}", asked["state"]);
    let login = expect(vault.request(Method::GET, &callback), 200).await;
    std::fs::write(vault.home().join("ada.token"), login["auth"]["client_token"].as_str().unwrap()).unwrap();
    follow("unset VAULT_TOKEN\nexec < ada.token", &format!("{check}{PROD_IS_REFUSED}"));
}
