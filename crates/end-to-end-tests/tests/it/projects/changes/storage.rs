//! What becomes of stored changes in a restore, a rename, a deletion and a copy.

use serde_json::json;

use super::{CHANGES, Shop, rename, set, start};
use crate::backup::{backup, restore_whole};
use crate::projects::assert_mentions;

#[tokio::test]
async fn a_change_stays_whole_and_keeps_its_reason() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let edits = [rename("dev", "KEY", "UNLISTED_NAME"), set("prod", "A", "1")];
    let kept = shop.0.send(CHANGES, json!({"edits": edits, "reason": "INC-7"}), 200).await;
    let listed = shop.history("project=shop").await;
    let file = backup(&vault).await;
    let lost = shop.change(&[set("dev", "B", "1")], 200).await;
    restore_whole(&vault, &file).await;
    assert_eq!(shop.history("project=shop").await, listed);
    shop.undo("dev", &lost, 404).await;

    shop.0.send("POST secrets/shop/dev/copy", json!({"to": "shop/copy"}), 200).await;
    shop.0.send("POST @/shop/rename", json!({"environment": "dev", "to": "staging"}), 200).await;
    let moved = &shop.history("map=shop/staging").await[0];
    assert_eq!((&moved["id"], &moved["reason"]), (&kept["id"], &json!("INC-7")));
    shop.0.send("POST @/shop/delete", json!({"environment": "staging"}), 200).await;
    assert_mentions(&shop.undo("prod", &kept, 409).await, "shop/staging, which is deleted");
    assert_eq!(shop.stored("prod").await["A"], "1");

    shop.0.send("POST @/shop/undelete", json!({"environment": "staging"}), 200).await;
    shop.undo("prod", &kept, 200).await;
    assert_eq!(shop.stored("staging").await, json!({"KEY": "dev-key"}));
    assert_eq!(shop.stored("copy").await, json!({"UNLISTED_NAME": "dev-key"}));
}
