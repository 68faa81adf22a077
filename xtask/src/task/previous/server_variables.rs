//! Tells the release's tests which feature level and version their server has.

use std::path::Path;

use anyhow::Context;

/// Returns the variables for a server that was built from the workspace `source`.
pub(super) fn read(source: &Path) -> anyhow::Result<[(&'static str, String); 2]> {
    let level = value_after(
        "pub const FEATURE_LEVEL: u32 = ",
        &source.join("crates/core/src/state/feature_level.rs"),
    )?;
    let version = value_after("version = ", &source.join("Cargo.toml"))?;
    Ok([("SOAK_SERVER_LEVEL", level), ("SOAK_SERVER_VERSION", version)])
}

fn value_after(prefix: &str, file: &Path) -> anyhow::Result<String> {
    let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
    let value = text.lines().find_map(|line| line.strip_prefix(prefix));
    let value = value.with_context(|| format!("no line of {} starts with `{prefix}`", file.display()))?;
    Ok(value.trim_matches(['"', ';']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_both_values_in_this_workspace() {
        let [(_, level), (_, version)] = read(crate::workspace_root()).unwrap();
        assert!(level.parse::<u32>().is_ok(), "{level}");
        assert_eq!(version, env!("CARGO_PKG_VERSION"));
    }
}
