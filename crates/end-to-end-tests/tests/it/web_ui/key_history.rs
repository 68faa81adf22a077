//! The history of a map's keys, the rollback of one key, and merges in the editor.

use serde_json::{Value, json};

use super::tab::Tab;
use crate::callers::token_with_permissions;
use crate::vault::Vault;

async fn put(tab: &Tab, data: Value) {
    tab.api.json(&format!("POST /v1/secret/data/env {}", json!({"data": data}))).await;
}

async fn data(tab: &Tab) -> Value {
    tab.api.json("GET /v1/secrets/env").await["data"].take()
}

#[tokio::test]
async fn names_changed_keys_to_readers_and_rolls_one_back() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    put(&tab, json!({"ALPHA": {"x": null}, "BETA": "1"})).await;
    put(&tab, json!({"ALPHA": {"y": 1}, "GAMMA": "2"})).await;
    tab.open("/ui/secrets/env?compare=1").await.shows("added GAMMA; changed ALPHA; removed BETA");
    tab.press("key=ALPHA", &[]).await;
    assert_eq!(data(&tab).await, json!({"ALPHA": {"x": null}, "GAMMA": "2"}));

    let rules = [("secret/metadata/env", "read"), ("secret/data/env", "update")];
    let mut writer = Tab::new(&vault, &crate::engines::token_with(&vault, "writer", &rules).await).await;
    writer.open("/ui/secrets/env").await.shows("History").lacks("ALPHA");
    let history = "GET /v1/versions/env?past=true&keys=true";
    let hidden = writer.api.json(history).await;
    assert!(hidden[2]["version"] == 3 && !hidden.to_string().contains("ALPHA"), "{hidden}");
    // An error would tell the writer that there is no such key.
    let guess = writer.api.json(r#"POST /v1/secrets/env/rollback {"version":1,"key":"GUESS"}"#).await;
    assert_eq!(guess["version"], 4);

    tab.api.json(r#"POST /v1/secret/delete/env {"versions":[1]}"#).await;
    let listed = tab.api.json(history).await;
    assert!(
        listed[2]["keys"]["changed"] == json!(["ALPHA"]) && !listed.to_string().contains("BETA"),
        "{listed}"
    );
}

#[tokio::test]
async fn editor_merges_other_keys_and_names_the_author_of_a_conflict() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    let ada = Tab::new(&vault, &token_with_permissions(&vault, "ada", &[("update", "env")]).await).await;
    put(&tab, json!({"A": "1", "B": "1", "Z": "1"})).await;
    tab.open("/ui/edit/env").await;
    put(&ada, json!({"A": "2", "C": "2", "Z": "1"})).await;
    tab.press("open=0", &[])
        .await
        .press("change=2", &[])
        .await
        .press("save", &[("pair_value", "mine")])
        .await;
    assert_eq!(data(&tab).await, json!({"A": "2", "C": "2", "Z": "mine"}));

    tab.open("/ui/edit/env").await.press("change=2", &[]).await;
    put(&ada, json!({"A": "2", "Z": "hers"})).await;
    put(&tab, json!({"A": "3", "Z": "hers"})).await;
    tab.press("save", &[("pair_value", "again")]).await.expect(400, "ada changed Z while");
    assert_eq!(data(&tab).await["Z"], "hers");
    tab.press("save", &[]).await;
    assert_eq!(data(&tab).await, json!({"A": "3", "Z": "again"}));

    // Without the opened version, only the keys that the user changed are in doubt.
    tab.open("/ui/edit/env").await.press("change=1", &[]).await;
    put(&ada, json!({"A": "4", "Z": "again"})).await;
    tab.api.json(r#"POST /v1/secret/destroy/env {"versions":[6]}"#).await;
    tab.press("save", &[("pair_value", "last")]).await.expect(400, "changed Z").press("save", &[]).await;
    assert_eq!(data(&tab).await, json!({"A": "4", "Z": "last"}));
}
