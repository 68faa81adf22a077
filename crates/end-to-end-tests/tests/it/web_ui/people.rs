//! Linking logins, and the notices about reused names.

use super::tab::Tab;
use crate::vault::Vault;

#[tokio::test]
async fn links_a_lookalike_and_warns_of_a_reused_name() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for path in ["one", "two"] {
        tab.api.expect(&format!(r#"POST /v1/sys/auth/{path} {{"type":"userpass"}}"#), 204).await;
        tab.api.expect(&format!(r#"POST /v1/auth/{path}/users/ada {{"password":"p"}}"#), 204).await;
    }
    tab.open("/ui/person?name=one/ada").await.shows("May also sign in as").shows("two/ada");
    tab.press("link", &[("other", "two/ada")]).await.lacks("May also sign in as");
    tab.press("disable", &[]).await;
    tab.api.expect(r#"POST /v1/auth/two/login/ada {"password":"p"}"#, 403).await;
}
