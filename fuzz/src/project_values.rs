//! References within values, and the configuration of test runners.

use hyperion_vault_formats::keys::rename;
use hyperion_vault_formats::test_runners::{read_phpunit, read_pytest};
use hyperion_vault_formats::{Entries, references};

pub fn check(input: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(input) else { return false };
    for found in [read_phpunit(text), read_pytest(text)].iter().flatten() {
        assert!(found.iter().all(|(name, entry)| text.contains(name) && text.contains(entry.text())));
    }
    let mut entries = Entries::default();
    entries.insert("A", text.to_owned().into()).unwrap();
    let renamed = rename("secret", "shop/dev", &entries, "A", "B").unwrap();
    let rewritten = renamed.entries.get("B").unwrap().text();
    assert_eq!(rewritten.replace('B', "A"), text.replace('B', "A"));
    let count = |text: &str| references::parse(text).map(|parts| parts.len());
    assert_eq!(count(rewritten), count(text));
    count(text).is_ok()
}

pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "pg://${A|url}:$${A}@${shop/dev#A}",
        "<php><env name=\"A\" value='1'/><!-- <server name='B'/> --></php>",
        "[pytest]\nenv = ['D:A=1']\nB = {value = '2', skip_if_set = true}",
    ];
    seeds.map(Vec::from).into()
}
