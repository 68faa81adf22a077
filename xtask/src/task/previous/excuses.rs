//! The list of the release's tests that are expected to fail.

use std::path::Path;

use anyhow::{Context, bail, ensure};

use super::part::Part;

pub(super) const PATH: &str = "xtask/previous-excuses.txt";
/// Any other difference from the release is a break.
const KINDS: [&str; 4] = ["corrected result", "version", "feature level", "wording"];

#[derive(Debug)]
pub(super) struct Excuse {
    pub(super) part: Part,
    pub(super) test: String,
    pub(super) kind: &'static str,
    pub(super) reason: String,
}

pub(super) fn read(root: &Path) -> anyhow::Result<Vec<Excuse>> {
    parse(&std::fs::read_to_string(root.join(PATH)).context(PATH)?)
}

pub(super) fn parse(text: &str) -> anyhow::Result<Vec<Excuse>> {
    let mut excuses = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if !line.is_empty() && !line.starts_with('#') {
            add_line(line, &mut excuses).with_context(|| format!("{PATH}:{}", index + 1))?;
        }
    }
    Ok(excuses)
}

fn add_line(line: &str, excuses: &mut Vec<Excuse>) -> anyhow::Result<()> {
    let [parts, test, kind, reason] = Vec::from_iter(line.splitn(4, '|').map(str::trim))[..] else {
        bail!("expected `PARTS | TEST | KIND | REASON`");
    };
    let is_name = !test.is_empty() && test.chars().all(|c| c.is_alphanumeric() || c == '_' || c == ':');
    ensure!(is_name, "`{test}` is not the full name of one test");
    let Some(kind) = KINDS.into_iter().find(|known| *known == kind) else {
        bail!("`{kind}` does not excuse a failure; use one of: {}", KINDS.join(", "));
    };
    ensure!(!reason.is_empty(), "the reason is missing; say what changed");
    for name in parts.split(',').map(str::trim) {
        let part = Part::parse(name)?;
        ensure!(part != Part::Upgraded, "`{name}` runs a current test, so change that test instead");
        let is_repeated = excuses.iter().any(|excuse| excuse.part == part && excuse.test == test);
        ensure!(!is_repeated, "{test} already has an excuse in `{name}`");
        excuses.push(Excuse { part, test: test.to_owned(), kind, reason: reason.to_owned() });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checked_in_list_is_well_formed() {
        assert_eq!(read(crate::workspace_root()).err().map(|error| format!("{error:#}")), None);
    }

    #[test]
    fn rejects_malformed_entries_with_their_line() {
        for (line, message) in [
            ("binary | a::b | wording", "expected `PARTS"),
            ("binary | a::b | wording | ", "the reason is missing"),
            ("binary | a::b | flaky | why", "`flaky` does not excuse"),
            ("binary | a::* | wording | why", "`a::*` is not the full name"),
            ("binary | | wording | why", "`` is not the full name"),
            ("all | a::b | wording | why", "`all` is not a part"),
            ("upgraded | a::b | wording | why", "`upgraded` runs a current test"),
            (" | a::b | wording | why", "`` is not a part"),
            ("binary, old-cli | a::b | wording | why", "a::b already has an excuse in `old-cli`"),
        ] {
            let error = parse(&format!("# comment\n\nold-cli | a::b | version | why\n{line}")).unwrap_err();
            assert!(format!("{error:#}").starts_with(&format!("{PATH}:4: {message}")), "{error:#}");
        }
    }
}
