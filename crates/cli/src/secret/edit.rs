//! `secret edit`: a secret in an editor.

use std::io::{self, BufRead, IsTerminal, Write};

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::{Material, PutOptions, SecretMaterial};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_formats::{Entries, OutputFormat, read_map, read_yaml_map, write};
use zeroize::Zeroizing;

use super::history::unless_deleted;
use crate::editor::Editor;
use crate::failure::{PRECONDITION_FAILED, advise};
use crate::output::line;
use crate::server::complain;

const USERNAME: &str = "username";
const PASSWORD: &str = "password";
/// What to do where nothing was left on purpose.
const IF_EMPTY: &str = "`secret put --value-file /dev/null` gives an empty value";

/// Change a secret in an editor: $VISUAL, $EDITOR or vi.
///
/// A map, and a username with its password, stand there as YAML. The file is in memory, in a folder that only its owner can
/// open, and is wiped when the editor ends. An empty file changes nothing, and a value that isn't taken can be edited again.
#[derive(Args)]
#[command(after_help = "Example:
  EDITOR=nano hyperion-vault secret edit app/staging")]
pub(super) struct EditArgs {
    /// Its name, such as shop/db
    name: String,
}

/// A secret as an editor shows it.
struct Document {
    text: Zeroizing<String>,
    /// Editors add one that wasn't there.
    has_added_line_end: bool,
}

pub(super) async fn edit(client: &Client, args: &EditArgs) -> anyhow::Result<()> {
    let secret = match client.read_material(&args.name, None).await {
        Ok(secret) => secret,
        Err(error) => return Err(unless_deleted(client, &args.name, error).await),
    };
    let document = Document::of(&secret)?;
    let file_name = if matches!(secret.material, Material::Text(_)) { "value.txt" } else { "secret.yaml" };
    let (editor, mut text, mut conditional) =
        (Editor::prepare()?, document.text.clone(), client.if_unchanged(&secret));
    loop {
        text = editor.edit(&text, file_name)?;
        if text == document.text {
            return line("nothing was changed");
        }
        if text.trim().is_empty() {
            bail!("the editor left nothing, and so nothing was changed; {IF_EMPTY}");
        }
        let error = match save(&mut conditional, &secret, &document, &text).await {
            Ok(version) => return line(&format!("{} is at version {version}", secret.name)),
            Err(error) => error,
        };
        if !io::stdin().is_terminal() {
            return Err(error);
        }
        complain(&format!("{error:#}"));
        wait_for_enter()?;
    }
}

fn wait_for_enter() -> anyhow::Result<()> {
    let (mut out, mut answer) = (io::stderr().lock(), String::new());
    let asked =
        write!(out, "Enter opens it again as you left it, Ctrl-C gives up: ").and_then(|()| out.flush());
    asked.context("standard error")?;
    match io::stdin().lock().read_line(&mut answer).context("standard input")? {
        0 => bail!("nothing was changed"),
        _ => Ok(()),
    }
}

/// The number of the version that it makes. Another one than was seen is told of once, and then replaced.
async fn save(
    client: &mut Client,
    secret: &SecretMaterial,
    document: &Document,
    text: &str,
) -> anyhow::Result<u64> {
    let material = document.material(&secret.material, text)?;
    let changed = client.update_material(&secret.name, Some(&material), &PutOptions::default()).await;
    if changed.as_ref().is_err_and(|error| error.status() == Some(PRECONDITION_FAILED)) {
        let current = client.read_material(&secret.name, None).await.map_err(advise)?;
        *client = client.if_unchanged(&current);
        bail!(
            "{} changed while you were editing and is now at version {} (see `secret diff`); saving again overwrites that change",
            current.name,
            current.version
        );
    }
    Ok(changed.map_err(advise)?.version)
}

impl Document {
    fn of(secret: &SecretMaterial) -> anyhow::Result<Document> {
        let entries = match &secret.material {
            Material::Text(value) => {
                let has_added_line_end = !value.expose().ends_with('\n');
                let end = if has_added_line_end { "\n" } else { "" };
                let text = Zeroizing::new([value.expose(), end].concat());
                return Ok(Document { text, has_added_line_end });
            }
            Material::Map(json) => read_map(json.expose()).with_context(|| secret.name.clone())?,
            Material::UserPass { username, password } => {
                let mut entries = Entries::default();
                for (key, text) in [(USERNAME, username), (PASSWORD, password)] {
                    entries.insert(key, Zeroizing::new(text.expose().to_owned()))?;
                }
                entries
            }
            _ => bail!("{} holds bytes that are no text", secret.name),
        };
        Ok(Document { text: write(&entries, OutputFormat::Yaml)?.text, has_added_line_end: false })
    }

    /// Back from what the editor left.
    fn material(&self, known: &Material, text: &str) -> anyhow::Result<Material> {
        if let Material::Text(_) = known {
            let text = if self.has_added_line_end { text.strip_suffix('\n').unwrap_or(text) } else { text };
            return Ok(Material::Text(secret_text(text)));
        }
        let entries = read_yaml_map(text)?;
        if let Material::Map(_) = known {
            return Ok(Material::Map(SecretText::new(write(&entries, OutputFormat::Json)?.text)));
        }
        match (entries.get(USERNAME), entries.get(PASSWORD), entries.iter().len()) {
            (Some(username), Some(password), 2) => Ok(Material::UserPass {
                username: secret_text(username.text()),
                password: secret_text(password.text()),
            }),
            _ => bail!("it has a {USERNAME} and a {PASSWORD}, and nothing else"),
        }
    }
}

fn secret_text(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use hyperion_vault_api::secrets::Kind;
    use hyperion_vault_core::time::Timestamp;

    use super::*;

    fn round_trip(material: Material, change: (&str, &str)) -> Material {
        let secret =
            SecretMaterial::new("a".to_owned(), Kind::Manual, 1, material, Timestamp::from_unix_ms(0));
        let document = Document::of(&secret).unwrap();
        let edited = document.text.replace(change.0, change.1);
        document.material(&secret.material, &edited).unwrap()
    }

    #[test]
    fn a_value_gets_no_line_end_from_its_editor() {
        for (value, edited) in [("old", "new"), ("old\n", "new\n"), ("old\r\n\n", "new\r\n\n")] {
            let material = round_trip(Material::Text(secret_text(value)), ("old", "new"));
            assert!(matches!(material, Material::Text(value) if value.expose() == edited), "{value:?}");
        }
    }

    #[test]
    fn a_map_and_a_username_stay_what_they_are() {
        let map = r#"{"apiVersion": "v1", "kind": "Secret", "PORT": 5432, "HOST": "old"}"#;
        let Material::Map(json) = round_trip(Material::Map(secret_text(map)), ("old", "new")) else {
            panic!()
        };
        let read: serde_json::Value = serde_json::from_str(json.expose()).unwrap();
        assert_eq!(read, serde_json::from_str::<serde_json::Value>(&map.replace("old", "new")).unwrap());
        let (username, password) = (secret_text("app"), secret_text("old"));
        let material = round_trip(Material::UserPass { username, password }, ("old", "new"));
        let Material::UserPass { username, password } = material else { panic!() };
        assert_eq!((username.expose(), password.expose()), ("app", "new"));
    }
}
