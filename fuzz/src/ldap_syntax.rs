//! LDAP filter templates and distinguished names, and the values that are put into them.

use hyperion_vault_auth_methods::ldap::syntax::{escape, parse_dn, render_filter};

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input).into_owned();
    let dn = format!("uid={},dc=org", escape(text.as_bytes()));
    assert_eq!(parse_dn(&dn), Some(vec![("uid", text.clone()), ("dc", "org".to_owned())]));
    let operators = |template: &str, value: &str| {
        let filter = render_filter(template, &[("Username", value)]);
        filter.map(|filter| String::from_iter(filter.matches(['(', ')', '*', '=', '\0'])))
    };
    assert_eq!(operators("(uid={{.Username}})", &text), Ok("(=)".to_owned()));
    assert_eq!(operators(&text, "*)(a="), operators(&text, "ada"));
    parse_dn(&text).is_some()
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![r"CN=R\, D+l=\c3\a9,dc=org".into(), "uid={{ .Username }}".into()]
}
