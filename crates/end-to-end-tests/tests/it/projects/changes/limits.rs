//! No change can keep a node busy.

use serde_json::json;

use super::{CHANGES, Shop, remove, rename, set, start};
use crate::projects::assert_mentions;

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("N{number}")).collect()
}

/// Regression test: each of thousands of layers was looked up for each environment, which took seconds.
#[tokio::test]
async fn the_lists_of_a_change_are_limited() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    for (list, max) in [("layers", 16), ("variables", 1_000), ("expand_from", 256)] {
        let request = |count| json!({"edits": [set("base", "A", "1")], "dry_run": true, "provided": {list: names(count)}});
        shop.0.send(CHANGES, request(max), 200).await;
        assert_mentions(&shop.0.send(CHANGES, request(max + 1), 400).await, &format!("at most {max} "));
    }
    let edits = Vec::from_iter(names(129).iter().map(|map| set(map, "A", "1")));
    assert_mentions(&shop.change(&edits, 400).await, "at most 128 maps");
}

#[tokio::test]
async fn edits_that_search_a_large_map_are_limited() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("dev", "BUNDLE", &"x".repeat(900_000))], 200).await;
    shop.change(&[set("dev", "LATER", "1")], 200).await;
    let there_and_back = [rename("dev", "KEY", "TOKEN"), rename("dev", "TOKEN", "KEY")];
    let renames = Vec::from_iter(there_and_back.into_iter().cycle().take(256));
    let removals = Vec::from_iter(names(10_000).iter().map(|name| remove("dev", name)));
    for edits in [renames, removals] {
        let request = json!({"edits": edits, "seen": {"shop/dev": "2"}});
        assert_mentions(&shop.0.send(CHANGES, request, 400).await, "split it into smaller changes");
    }
}

/// Regression test: references that expand to nothing cost nothing in the check's budget, in each environment again.
#[tokio::test]
async fn the_references_that_a_check_follows_are_limited() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let edits = [set("base", "A", &"$${".repeat(300_000))];
    assert_mentions(&shop.change(&edits, 400).await, "too much to check");
}
