//! Offboarding lists the tokens of a release that had no access record, because any admin could have created them.

use super::*;

/// Regression test: orphan tokens without a recorded creator were dated at the start of the unrecorded period.
#[tokio::test]
async fn tokens_without_a_recorded_creator_are_dated_at_their_creation() {
    for (release, manifest) in
        recordings("stopped").iter().filter(|(release, _)| release.ends_with("a866e8d"))
    {
        let mut vault = manifest.vault(&[]);
        vault.resume();
        ready(&vault).await;
        let backup = fs::read(release.join("backup.jsonl")).unwrap();
        assert_eq!(restore(&vault, "?other_cluster=true", backup).await.status(), StatusCode::NO_CONTENT);
        let promote =
            vault.admin(Method::POST, "/v1/auth/userpass/users/ada").json(&json!({"token_roles": "admin"}));
        assert!(promote.send().await.unwrap().status().is_success());

        let ada = json!({"name": "userpass/ada"});
        let report = vault.expect(Method::POST, "/v1/admin/people/offboard", ada, 200).await;
        let items = report["exposure"]["items"].as_array().unwrap();
        let item =
            items.iter().find(|item| item["kind"] == "service token").unwrap_or_else(|| panic!("{report}"));
        let accessor = json!({"accessor": item["id"].as_str().unwrap().strip_prefix("token:")});
        let token = vault.expect(Method::POST, "/v1/auth/token/lookup-accessor", accessor, 200).await;
        assert_eq!(item["state"], "unverified");
        assert_eq!(item["last_seen_at"], token["data"]["issue_time"]);
    }
}
