//! Generates `docs/reference/settings.md` from the settings table.

use super::{Default, TABLE, Values};

const HEADER: &str = "\
# Settings

Environment variables configure the vault; there is no configuration file. It reads them once, when it starts.
[`server init`](../getting-started/set-up-a-team.md) writes those that a node needs, and [the setup by hand](../operations/manual-setup.md) explains them.

- **Invalid values:** the vault doesn't start. It reports all of them, each on one line with its name and the reason, and
  never shows the value of a secret setting.
- **Secret settings** can be read from the file named by `NAME_FILE`. It is a [text file](client.md#text-files),
  and one trailing newline is ignored. Setting both `NAME` and `NAME_FILE` is an error.
- **Names that end in `_SECS`** take seconds or a [duration](client.md#durations), such as `1h30m`.
- **Empty values** are an error, except for lists. To leave a setting out, unset it.
- **Unknown names** that begin with `VAULT_` cause a warning that suggests the closest known name.
- **Service links** that Kubernetes adds, such as `VAULT_API_PORT=tcp://…`, are ignored.

`cargo xtask fix` generates this page from the table in `crates/server/src/config/settings_table.rs`.

| setting | values | when not set | meaning |
|---|---|---|---|
";

/// The text of `docs/reference/settings.md`.
#[must_use]
pub fn document() -> String {
    let rows = TABLE.iter().map(|setting| {
        let file = if setting.is_secret() { format!(" or `{}_FILE`", setting.name) } else { String::new() };
        let values = setting.values.describe();
        format!(
            "| `{}`{file} | {values} | {} | {} |\n",
            setting.name,
            setting.default.describe(),
            setting.doc
        )
    });
    std::iter::once(HEADER.to_owned()).chain(rows).collect()
}

impl Values {
    fn describe(self) -> String {
        match self {
            Values::Number { min, max } => format!("{min} to {max}"),
            Values::Words(words) => {
                words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ")
            }
            Values::Path => "path".to_owned(),
            Values::Text(form) => form.to_owned(),
            Values::List(items) => format!("{items}, comma-separated"),
            Values::Secret => "secret text".to_owned(),
        }
    }
}

impl Default {
    fn describe(self) -> String {
        match self {
            Default::Is(value) => format!("`{value}`"),
            Default::Unset(behavior) => behavior.to_owned(),
        }
    }
}
