//! Operators are warned when reads through the native API bypass their policies.

use std::process::Command;

use hyperion_vault_fixtures::executable;

use super::caller::Caller;
use crate::engines::wait_until;
use crate::vault::{ADMIN, Vault};

const ADVICE: &str = "Set VAULT_READ_AUTH=token";

/// Whether the warning appears on the Health page, in `status` and in the startup log.
async fn warnings(vault: &mut Vault) -> [bool; 3] {
    vault.resume();
    let health = Caller::sign_in(vault, ADMIN).await.expect("GET /ui/health", 200).await;
    let mut status = Command::new(executable::path());
    status.arg("status").env_clear().env("VAULT_TOKEN", ADMIN);
    let status = status.env("VAULT_ADDR", format!("http://{}", vault.address())).output().unwrap();
    assert!(status.status.success(), "{status:?}");
    vault.terminate();
    [health, String::from_utf8(status.stdout).unwrap(), vault.log()].map(|text| text.contains(ADVICE))
}

#[tokio::test]
async fn policies_with_tokenless_reads_cause_warnings() {
    let mut vault = Vault::prepare(&[]);
    assert_eq!(warnings(&mut vault).await, [false; 3], "no policy exists");
    for (read_auth, warns) in [("none", true), ("token", false)] {
        vault.set("VAULT_READ_AUTH", read_auth);
        vault.resume();
        let admin = Caller::sign_in(&vault, ADMIN).await;
        let save = format!(
            r#"POST /ui/new-policy name={read_auth}&policy={{"path":{{"a":{{"capabilities":["deny"]}}}}}}"#
        );
        admin.expect(&save, 303).await;
        assert_eq!(admin.expect(&format!("GET /ui/policies/{read_auth}"), 200).await.contains(ADVICE), warns);
        vault.terminate();
        let is_write_warning = |line: &str| line.contains(ADVICE) && line.contains("policy");
        assert_eq!(vault.log().lines().any(is_write_warning), warns, "{read_auth}");
        assert_eq!(warnings(&mut vault).await, [warns; 3], "{read_auth}");
    }
}

/// Regression test: only a policy raised the problem, so a team with projects and roles was never told.
#[tokio::test]
async fn roles_that_name_readers_cause_the_problem() {
    let vault = Vault::start(&[]);
    let admin = Caller::sign_in(&vault, ADMIN).await;
    let role = |name: &str, action: &str, path: &str| {
        format!(
            r#"POST /v1/roles {{"name": "{name}", "permissions": [{{"action": "{action}", "path": "{path}"}}]}}"#
        )
    };
    for (request, is_listed) in [
        (role("writer", "*", "shop/*").as_str(), false),
        (r#"POST /v1/sys/mounts/payroll {"type": "kv"}"#, false),
        (&role("elsewhere", "read", "/payroll/*"), false),
        (&role("reader", "read", "shop/*"), true),
        ("DELETE /v1/roles/reader", false),
        (r#"POST /v1/sys/auth/userpass {"type": "userpass"}"#, true),
        ("DELETE /v1/roles/writer", false),
        (r#"PUT /v1/admin/projects/wiki {"environments": [{"name": "prod"}]}"#, false),
        (
            r#"PUT /v1/sys/policies/acl/db {"policy": "path \"secret/data/db\" { capabilities = [\"read\"] }"}"#,
            true,
        ),
        (
            r#"PUT /v1/sys/policies/acl/no {"policy": "path \"secret/data/db\" { capabilities = [\"deny\"] }"}"#,
            false,
        ),
    ] {
        let (status, body) = admin.send(request).await;
        assert!(status < 300, "{request}: {body}");
        wait_until(request, async || {
            admin.expect("GET /v1/admin/problems", 200).await.contains(ADVICE) == is_listed
        })
        .await;
    }
}
