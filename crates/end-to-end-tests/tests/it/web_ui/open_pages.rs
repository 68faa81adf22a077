//! What happens to an open page of the project editor, or to a link to it, when the project changes.

use serde_json::json;

use super::compare::{row, save};
use super::projects::stored;
use super::variables::{DEV, EDITOR, Team, start};

const BOTH: &str = "/ui/compare?project=shop&left=shop/dev&right=shop/prod";

/// Regression test: the review dropped the versions that the page had shown, so the paste replaced the other value.
#[tokio::test]
async fn paste_after_a_review_conflicts_with_what_changed_since_the_page_was_opened() {
    let Team { vault, mut ada, mut bob, .. } = start().await;
    ada.open(DEV).await.press("review", &[("env", "OTHER=1")]).await;
    save(bob.open(DEV).await, &[("env", "LOG_LEVEL=debug")]).await;
    save(ada.press("back", &[]).await, &[("env", "LOG_LEVEL=warn")])
        .await
        .expect(409, "changed by userpass/bob");
    assert_eq!(stored(&vault, "dev").await["data"]["LOG_LEVEL"], "debug");
}

/// Regression test: the review said "the token needs read", and Keep editing showed no table.
#[tokio::test]
async fn deleted_environment_keeps_what_was_typed_and_blocks_no_other() {
    const DELETED: &str = "shop/dev was deleted while";
    let Team { vault, mut admin, mut ada, mut bob } = start().await;
    for tab in [&mut ada, &mut admin] {
        tab.open(BOTH).await.press("paste", &[("env", "A=for-dev")]).await;
        tab.press("paste", &[("env", "B=for-prod"), ("into", "1::")]).await;
    }
    bob.open(DEV).await;
    admin.api.json(r#"POST /v1/admin/projects/shop/delete {"environment":"dev"}"#).await;

    for tab in [&mut bob, &mut admin, &mut ada] {
        let typed = if tab.path == DEV { &[("env", "A=for-dev")][..] } else { &[] };
        save(tab, typed).await.expect(400, DELETED).lacks("token needs");
        tab.press("back", &[]).await.shows(DELETED).shows("for-dev</textarea>");
    }
    assert_eq!(row(&ada, "HOST"), "|unavailable|A");
    ada.press("review", &[]).await.press("drop=0::A", &[]).await.press("save", &[]).await;
    assert_eq!(stored(&vault, "prod").await["data"], json!({"HOST": "prod-host", "B": "for-prod"}));
    assert_eq!(row(&ada, "B"), "|");
}

/// Regression test: the page was an error, which suggested that their access had ended.
#[tokio::test]
async fn link_to_several_environments_shows_those_that_the_reader_has() {
    let Team { vault: _vault, mut bob, .. } = start().await;
    bob.open(&format!("{EDITOR}&left=shop/prod&right=shop/dev")).await.shows("shop/prod is not shown");
    bob.lacks("ended").press("open=0::HOST", &[]).await.shows("dev-host");
    bob.open(&format!("{EDITOR}&left=shop/prod"))
        .await
        .shows("you have no access to it")
        .shows("ask an owner");
}

#[tokio::test]
async fn previews_of_a_deleted_environment_name_no_command() {
    const MANAGE: &str = "/ui/project?path=shop";
    let Team { vault: _vault, mut ada, .. } = start().await;
    ada.open(&format!("{MANAGE}&do=delete&environment=dev"))
        .await
        .shows("can bring back")
        .lacks("env undelete");
    ada.press("save", &[]).await.open(MANAGE).await.shows("Restore");
    ada.open(&format!("{MANAGE}&do=new-environment")).await.press("preview", &[("name", "dev")]).await;
    ada.shows("not the deleted shop/dev").lacks("env undelete");
}
