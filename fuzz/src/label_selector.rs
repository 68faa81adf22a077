//! Kubernetes label selectors in JSON or YAML.

use std::collections::BTreeMap;

use hyperion_vault_auth_methods::LabelSelector;

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(selector) = LabelSelector::parse(&text) else { return false };
    // No selector is long enough to name this label.
    let unrelated = BTreeMap::from([("k".repeat(5_000), String::new())]);
    assert_eq!(selector.matches(&unrelated), selector.matches(&BTreeMap::new()));
    assert!(
        !selector.is_empty() || text.contains(['{', '[']),
        "only an explicitly empty selector matches everything"
    );
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![
        r#"{"matchLabels": {"team": "shop"}}"#.into(),
        "matchExpressions:\n- key: team\n  operator: NotIn\n  values: [a, b]\n".into(),
    ]
}
