//! Lists the slowest tests from nextest's JUnit report.

use std::path::Path;

use anyhow::Context;

use crate::terminal::print_line;

/// Report path, as configured in `.config/nextest.toml`.
const REPORT: &str = "target/nextest/default/junit.xml";
const LISTED_MAX: usize = 20;

/// Duration in seconds, test binary and test name.
type TestTiming<'a> = (f64, &'a str, &'a str);

/// Removes the report of an earlier run.
pub(super) fn remove_report(root: &Path) {
    let _ = std::fs::remove_file(root.join(REPORT));
}

pub(super) fn print_slowest(root: &Path) -> anyhow::Result<()> {
    let path = root.join(REPORT);
    let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let report = roxmltree::Document::parse(&text).with_context(|| path.display().to_string())?;
    let tests = slowest_first(&report);
    let all: f64 = tests.iter().map(|(elapsed, ..)| elapsed).sum();
    print_line(&format!("\n   time  slowest of {} tests ({all:.0} s in total)", tests.len()));
    for (elapsed, binary, name) in tests.iter().take(LISTED_MAX) {
        print_line(&format!("{elapsed:>5.1} s  {binary} {name}"));
    }
    Ok(())
}

fn slowest_first<'a>(report: &'a roxmltree::Document<'_>) -> Vec<TestTiming<'a>> {
    let cases = report.descendants().filter(|node| node.has_tag_name("testcase"));
    let mut tests: Vec<TestTiming<'a>> = cases
        .filter_map(|case| {
            let elapsed = case.attribute("time")?.parse().ok()?;
            Some((elapsed, case.attribute("classname")?, case.attribute("name")?))
        })
        .collect();
    tests.sort_by(|one, other| other.0.total_cmp(&one.0));
    tests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_by_duration_across_suites() {
        let report = r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="nextest-run" tests="3" time="2.5">
  <testsuite name="a" tests="2"><testcase name="quick" classname="a" time="0.5"/>
    <testcase name="slow" classname="a" time="10.25"><system-out>x &lt; y</system-out></testcase></testsuite>
  <testsuite name="b" tests="1"><testcase name="middling" classname="b" time="2.0"/></testsuite>
</testsuites>"#;
        let report = roxmltree::Document::parse(report).unwrap();
        assert_eq!(
            slowest_first(&report),
            [(10.25, "a", "slow"), (2.0, "b", "middling"), (0.5, "a", "quick")]
        );
    }
}
