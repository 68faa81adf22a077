//! Builds the editor's state from defaults, a stored secret or a submitted form.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::secrets::{DescribedSecret, VersionTag};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_core::time::Seconds;
use zeroize::Zeroizing;

use super::{editor_format, settings};
use crate::form::Form;
use crate::view::{
    Alphabet, Edit, EditPermissions, Entry, ExistingSecret, Field, Format, Frame, Generated, Generator, Pair,
    Plaintext, Settings,
};

const LENGTH: &str = "32";

pub(super) fn parse_format(text: &str) -> Format {
    Format::ALL.iter().find(|(_, code, _)| *code == text).map_or(Format::One, |(format, ..)| *format)
}

pub(super) fn blank(frame: Frame, folder: &str, format: Format) -> Edit {
    Edit {
        frame,
        edited: None,
        may: EditPermissions { values: true, settings: true, versions_max: true },
        project_address: None,
        problem: None,
        offers_restore: false,
        cautioned: String::new(),
        name: Field::new(folder),
        format,
        value: Entry::blank(),
        username: Entry::blank(),
        password: Entry::blank(),
        pairs: vec![blank_pair()],
        env: None,
        env_format: None,
        env_error: None,
        env_lines: Vec::new(),
        env_notes: Vec::new(),
        expands: false,
        env_digest: String::new(),
        env_unchanged: Vec::new(),
        generator: Generator {
            target_field: String::new(),
            length: Field::new(LENGTH),
            alphabet: Alphabet::UrlSafe,
            generated: None,
        },
        description: Field::default(),
        interval: Seconds::ZERO,
        versions_max: Field::default(),
        expires: Field::default(),
        grace: Seconds::ZERO,
    }
}

pub(super) fn blank_pair() -> Pair {
    Pair::new(Field::default(), Entry::blank(), false)
}

/// `keys` are the keys of a map, each with whether its value is JSON.
pub(super) fn from_secret(
    frame: Frame,
    described: &DescribedSecret,
    keys: Vec<(String, bool)>,
    may_open: bool,
) -> Edit {
    let secret = &described.secret;
    let kept = |reference: &str| Entry::Unchanged { reference: reference.to_owned() };
    let pair = |(key, is_json): &(String, bool)| Pair::new(Field::new(key), kept(key), *is_json);
    let stored = settings::stored(described);
    let mut edit = Edit {
        value: kept("value"),
        username: kept("username"),
        password: kept("password"),
        pairs: keys.iter().map(pair).collect(),
        edited: Some(ExistingSecret {
            name: secret.name.to_string(),
            version: secret.current.get(),
            tag: VersionTag::of(&secret.id, secret.current).to_string(),
            settings: stored.clone(),
            keys: keys.into_iter().map(|(key, _)| key).collect(),
            changes: 0,
            has_target: secret.target.is_some(),
            may_open,
        }),
        ..blank(frame, secret.name.as_str(), editor_format(secret.format))
    };
    settings::fill(&mut edit, stored);
    edit
}

/// Reads the state in which the editor was opened from the form's hidden fields. The secret may be gone.
pub(super) fn existing(
    form: &Form,
    name: &SecretName,
    described: Option<&DescribedSecret>,
    may_open: bool,
) -> ExistingSecret {
    ExistingSecret {
        name: name.to_string(),
        version: seen_version(form).map_or(0, VersionNumber::get),
        tag: form.text("seen").to_owned(),
        settings: settings::from_form(form, "was_", described.map(settings::stored).unwrap_or_default()),
        keys: form.all("had").map(str::to_owned).collect(),
        changes: 0,
        has_target: described.is_some_and(|described| described.secret.target.is_some()),
        may_open,
    }
}

pub(super) fn seen_version(form: &Form) -> Option<VersionNumber> {
    form.text("seen").split('-').next()?.parse().ok().map(VersionNumber::new)
}

pub(super) fn from_form(frame: Frame, form: &Form, edited: Option<ExistingSecret>) -> Edit {
    let before = edited.as_ref().map_or_else(Settings::default, |edited| edited.settings.clone());
    let env_format = Edit::IMPORT_FORMATS.iter().find(|(_, code, _)| *code == form.text("env_format"));
    let generated = Some(form.text("generated")).filter(|value| !value.is_empty());
    let alphabet = Alphabet::ALL.iter().find(|(_, code, _)| *code == form.text("alphabet"));
    let blank = blank(frame, form.text("name"), parse_format(form.text("format")));
    let mut edit = Edit {
        edited,
        value: entry(form.text("value"), form.text("value_kept")),
        username: entry(form.text("username"), form.text("username_kept")),
        password: entry(form.text("password"), form.text("password_kept")),
        pairs: pairs(form),
        cautioned: form.text("cautioned").to_owned(),
        env_digest: form.text("env_digest").to_owned(),
        env_format: env_format.and_then(|(format, ..)| *format),
        env: Some(form.text("env")).filter(|env| !env.is_empty()).map(to_plaintext),
        generator: Generator {
            target_field: form.text("generate_for").to_owned(),
            length: Field::new(form.text("length")),
            alphabet: alphabet.map_or(Alphabet::UrlSafe, |(alphabet, ..)| *alphabet),
            generated: generated.map(|value| Generated { value: to_plaintext(value), entropy_bits: 0 }),
        },
        ..blank
    };
    settings::fill(&mut edit, settings::from_form(form, "", before));
    edit
}

fn pairs(form: &Form) -> Vec<Pair> {
    let stored_keys: BTreeSet<&str> = form.all("had").collect();
    let values = form.all("pair_value").zip(form.all("pair_value_kept"));
    let types = form.all("pair_type").chain(std::iter::repeat(""));
    let replaced = form.all("replaces").filter_map(|text| text.split_once(':'));
    let replaced: BTreeMap<usize, &str> =
        replaced.filter_map(|(at, key)| Some((at.parse().ok()?, key))).collect();
    let rows = form.all("pair_key").zip(values).zip(types).enumerate();
    let pairs = rows.map(|(at, ((key, (value, kept)), value_type))| Pair {
        // Trimming a stored key would rename it.
        key: Field::new(if stored_keys.contains(key) { key } else { key.trim() }),
        value: entry(value, kept),
        is_json: value_type == "json",
        replaces: replaced.get(&at).map(|key| (*key).to_owned()),
    });
    pairs.collect()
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
