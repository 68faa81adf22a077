//! Any change followed by its undo gives the same stored and resolved environments, and keeps a later edit.

use fastrand::Rng;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Shop, UNDO, lines, remove, rename, set, start};
use crate::test_env;

const ROUNDS: u64 = 25;
const ENVIRONMENTS: [&str; 3] = ["base", "dev", "prod"];
const NAMES: [&str; 5] = ["HOST", "KEY", "URL", "A", "B"];

#[tokio::test]
async fn an_undo_restores_every_environment() {
    let seed = test_env::seed();
    println!("VAULT_TEST_SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    let vault = start();
    let shop = Shop::create(&vault).await;
    let undo = async |change: &Value| {
        let request = json!({"project": "shop", "change": change["id"], "allow_broken": true});
        let plan = shop.0.send(UNDO, request, 200).await;
        // A rename onto an inherited name takes over the references to it, and its undo objects to handing them back.
        let took_over = change["notes"].to_string().contains("one will override the other");
        let hands_back = |sentence: &str| took_over && sentence.ends_with("rename it in both");
        // Otherwise only the layer can object, because it need not have resolved before the change.
        let mut broken = plan["broken"].as_array().unwrap().iter().filter_map(Value::as_str);
        assert!(broken.all(|it| it.starts_with("it would break shop/base:") || hands_back(it)), "{plan}");
        plan
    };
    for round in 0..test_env::rounds(ROUNDS) {
        let before = snapshot(&shop).await;
        let change = loop {
            let edits = Vec::from_iter((0..rng.usize(1..5)).map(|_| random_edit(&mut rng)));
            let request = vault.admin(Method::POST, "/v1/batch/changes").json(&json!({"edits": edits}));
            let response = request.send().await.unwrap();
            let status = response.status().as_u16();
            let plan: Value = response.json().await.unwrap();
            assert!([200, 400].contains(&status), "{edits:?}: {plan}");
            if plan["id"].is_string() {
                break plan;
            }
        };
        // This also shows that every environment still resolves.
        let after = snapshot(&shop).await;
        let newest = &shop.history("project=shop&limit=1").await[0];
        assert_eq!((&newest["id"], lines(newest)), (&change["id"], lines(&change)));
        // Exchanging two equal values is a change without effect, so there is nothing to undo.
        if after == before {
            continue;
        }
        let edited = rng.choice(ENVIRONMENTS).unwrap();
        // A rollback among the edits may have brought back the variable of an earlier round.
        let later = format!("LATER_{round}");
        shop.change(&[set(edited, &later, "1")], 200).await;
        let undone = undo(&change).await;
        // This is refused if the undo took the variable along.
        shop.change(&[remove(edited, &later)], 200).await;
        assert_eq!(snapshot(&shop).await, before, "{change}");
        if rng.bool() {
            undo(&undone).await;
            assert_eq!(snapshot(&shop).await, after, "{undone}");
        }
    }
}

fn random_edit(rng: &mut Rng) -> Value {
    let environment = rng.choice(ENVIRONMENTS).unwrap();
    let name = rng.choice(NAMES).unwrap();
    let other = rng.choice(NAMES).unwrap();
    match rng.u8(0..8) {
        0 | 1 => set(environment, name, &rng.u8(..).to_string()),
        2 => set(environment, name, &format!("$${{{other}}}=${{{other}}}")),
        3 => remove(environment, name),
        4 => {
            json!({"map": format!("shop/{environment}"), "op": "restore", "name": rng.bool().then_some(name)})
        }
        _ => rename(environment, name, other),
    }
}

async fn snapshot(shop: &Shop<'_>) -> Vec<Value> {
    // A layer may refer to what only the others define, so it need not resolve alone.
    let mut all = vec![shop.stored("base").await];
    for environment in ["dev", "prod"] {
        all.extend([shop.stored(environment).await, shop.resolved(environment).await]);
    }
    all
}
