//! Checks what the registered engines and auth methods declare about their fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::{FEATURE_LEVEL, FIRST_FEATURE_LEVEL};
use hyperion_vault_engine::{Field, Route};
use hyperion_vault_platform::OsEntropy;
use hyperion_vault_server::{auth_methods, engines};

/// Each line has an operation and its fields. `NAME@LEVEL` marks those that declare a level.
const RELEASED: &str = include_str!("../vectors/released_fields.txt");

fn engine_routes() -> Vec<&'static Route> {
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    engines(&entropy).iter().flat_map(|engine| engine.routes()).collect()
}

/// Returns every field with its operation.
fn declared() -> Vec<(String, &'static Field)> {
    let mut all = Vec::new();
    for route in engine_routes() {
        all.extend(route.fields.iter().map(|field| (route.action.to_owned(), field)));
    }
    for method in auth_methods::registered().iter().map(|method| method.declaration()) {
        let (kind, _) = method.types.last().unwrap();
        for route in method.routes {
            all.extend(route.fields.iter().map(|field| (format!("{kind}/{}", route.pattern), field)));
        }
    }
    all
}

#[test]
fn a_new_field_has_the_newest_level_and_a_released_one_keeps_its_own() {
    let mut released = BTreeMap::new();
    for (operation, fields) in RELEASED.lines().map(|line| line.split_once(": ").unwrap()) {
        for field in fields.split(' ') {
            let marked = field.split_once('@').map(|(name, level)| (name, level.parse().unwrap()));
            let (name, level) = marked.unwrap_or((field, FIRST_FEATURE_LEVEL));
            released.insert(format!("{operation}: {name}"), level);
        }
    }
    let mut removed = released.clone();
    let mut wrong = BTreeSet::new();
    for (operation, field) in declared() {
        let name = format!("{operation}: {}", field.name);
        removed.remove(&name);
        if field.since != released.get(&name).copied().unwrap_or(FEATURE_LEVEL) {
            wrong.insert(format!("{name}@{}", field.since));
        }
    }
    assert!(
        wrong.is_empty(),
        "declare a new field with since({FEATURE_LEVEL}), and list only released ones in released_fields.txt: {wrong:#?}"
    );
    assert!(removed.is_empty(), "released fields must stay: {removed:#?}");
}
