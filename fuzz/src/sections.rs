//! INI and TOML files.

use hyperion_vault_formats::{InputFormat, OutputFormat, read, read_map, write};

pub fn check(input: &[u8]) -> bool {
    let lines = 1..=1 + input.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count();
    let is_accepted = |format| match read(input, Some(format)) {
        Ok(entries) => {
            // A Kubernetes Secret may have binary values, which JSON cannot hold.
            if let Ok(json) = write(&entries, OutputFormat::Json) {
                let reread = read_map(&json.text).expect("the entries cannot be stored as a map");
                assert!(entries.iter().all(|(key, entry)| reread.get(key).unwrap().text() == entry.text()));
            }
            true
        }
        Err(error) => {
            assert!(error.line.is_none_or(|line| lines.contains(&line)), "{error}");
            false
        }
    };
    [InputFormat::Ini, InputFormat::Toml].map(is_accepted).contains(&true)
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![
        "top = 1\n[a] ; b\nc = \"d\\\"\" # e\nf: g\n  h\nskip-ssl\n".into(),
        "a.b = [0x1f, +1_0.5e3, inf, 2026-01-02]\n[[c]]\nd = { e = 'f' }\n".into(),
    ]
}
