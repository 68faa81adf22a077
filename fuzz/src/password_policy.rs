//! Password policies in HCL or JSON.

use hyperion_vault_core::policy::PasswordPolicy;

pub fn check(input: &[u8]) -> bool {
    let Ok(policy) = PasswordPolicy::parse(&String::from_utf8_lossy(input)) else { return false };
    assert_eq!(
        PasswordPolicy::parse(policy.text()).as_ref(),
        Ok(&policy),
        "the stored text has different rules"
    );
    assert!((4..=100).contains(&policy.sets().count()));
    for set in policy.sets() {
        assert!(!set.is_empty() && set.iter().all(|char| policy.alphabet().contains(char)));
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![
        "length = 20\nrule \"charset\" {\n  charset = \"abcä\"\n  min-chars = 2\n}\n".into(),
        r#"{"length": 8, "rule": [{"charset": [{"charset": "ab"}, {"charset": "12", "min-chars": 1}]}]}"#
            .into(),
    ]
}
