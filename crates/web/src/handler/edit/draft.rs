//! Builds the editor's state from defaults, a stored secret or a submitted form.

use hyperion_vault_app::secrets::DescribedSecret;
use hyperion_vault_core::history::VersionsMax;
use hyperion_vault_core::time::Seconds;
use zeroize::Zeroizing;

use super::editor_format;
use crate::form::Form;
use crate::view::{
    Alphabet, Edit, Entry, ExistingSecret, Field, Format, Frame, Generated, Generator, Pair, Plaintext,
};

const LENGTH: &str = "32";

pub(super) fn parse_format(text: &str) -> Format {
    Format::ALL.iter().find(|(_, code, _)| *code == text).map_or(Format::One, |(format, ..)| *format)
}

pub(super) fn blank(frame: Frame, folder: &str, format: Format) -> Edit {
    Edit {
        frame,
        edited: None,
        problem: None,
        name: Field::new(folder),
        format,
        value: Entry::blank(),
        username: Entry::blank(),
        password: Entry::blank(),
        pairs: vec![blank_pair()],
        env: None,
        env_error: None,
        env_lines: Vec::new(),
        generator: Generator {
            target_field: String::new(),
            length: Field::new(LENGTH),
            alphabet: Alphabet::UrlSafe,
            generated: None,
        },
        description: Field::default(),
        interval: Seconds::ZERO,
        versions_max: Field::default(),
        grace: Seconds::ZERO,
    }
}

pub(super) fn blank_pair() -> Pair {
    Pair { key: Field::default(), value: Entry::blank() }
}

pub(super) fn from_secret(
    frame: Frame,
    described: &DescribedSecret,
    keys: Vec<String>,
    may_open: bool,
) -> Edit {
    let secret = &described.secret;
    let kept = |reference: &str| Entry::Unchanged { reference: reference.to_owned() };
    let pair = |key: &String| Pair { key: Field::new(key.as_str()), value: kept(key) };
    let versions_max = described.settings.versions_max.map(VersionsMax::get);
    Edit {
        value: kept("value"),
        username: kept("username"),
        password: kept("password"),
        pairs: keys.iter().map(pair).collect(),
        description: Field::new(secret.description.as_ref().map(|text| text.as_str()).unwrap_or_default()),
        interval: secret.rotation_interval.unwrap_or_default(),
        versions_max: Field::new(versions_max.map(|number| number.to_string()).unwrap_or_default()),
        grace: secret.grace_period,
        edited: Some(ExistingSecret {
            name: secret.name.to_string(),
            version: secret.current.get(),
            keys,
            changes: 0,
            has_target: secret.target.is_some(),
            may_open,
        }),
        ..blank(frame, secret.name.as_str(), editor_format(secret.format))
    }
}

pub(super) fn from_form(frame: Frame, form: &Form, edited: Option<ExistingSecret>) -> Edit {
    let pairs = form.all("pair_key").zip(form.all("pair_value").zip(form.all("pair_value_kept")));
    let generated = Some(form.text("generated")).filter(|value| !value.is_empty());
    let alphabet = Alphabet::ALL.iter().find(|(_, code, _)| *code == form.text("alphabet"));
    let blank = blank(frame, form.text("name"), parse_format(form.text("format")));
    Edit {
        edited,
        value: entry(form.text("value"), form.text("value_kept")),
        username: entry(form.text("username"), form.text("username_kept")),
        password: entry(form.text("password"), form.text("password_kept")),
        pairs: pairs
            .map(|(key, (value, kept))| Pair { key: Field::new(key.trim()), value: entry(value, kept) })
            .collect(),
        env: Some(form.text("env")).filter(|env| !env.is_empty()).map(to_plaintext),
        generator: Generator {
            target_field: form.text("generate_for").to_owned(),
            length: Field::new(form.text("length")),
            alphabet: alphabet.map_or(Alphabet::UrlSafe, |(alphabet, ..)| *alphabet),
            generated: generated.map(|value| Generated { value: to_plaintext(value), entropy_bits: 0 }),
        },
        description: Field::new(form.text("description")),
        interval: form.seconds("interval"),
        versions_max: Field::new(form.text("versions_max").trim()),
        grace: form.seconds("grace"),
        ..blank
    }
}

fn entry(value: &str, kept: &str) -> Entry {
    if kept.is_empty() {
        Entry::Input { text: to_plaintext(value), error: None }
    } else {
        Entry::Unchanged { reference: kept.to_owned() }
    }
}

pub(super) fn to_plaintext(text: &str) -> Plaintext {
    Plaintext::new(Zeroizing::new(text.as_bytes().to_vec()))
}
