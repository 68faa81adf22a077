//! Editor actions that update the form without saving it.

use hyperion_vault_app::secrets::OpenedSecret;
use hyperion_vault_core::generator::{Generator as Rule, GeneratorError};
use hyperion_vault_core::limits::{GENERATED_CHARS_MAX, GENERATED_CHARS_MIN};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_crypto::generate_from_alphabet;
use hyperion_vault_pipeline::query::parse_number;

use super::draft::{blank_pair, to_plaintext};
use super::import::{self, preview, take};
use super::pairs;
use crate::failure::sentence;
use crate::form::Form;
use crate::payload::value_of;
use crate::view::{Alphabet, Edit, Entry, Field, Generated, Pair, Plaintext};

/// Applies the submitted button's action. Returns `false` if the caller must handle the button.
pub(super) fn handle_button(edit: &mut Edit, form: &Form, entropy: &dyn Entropy) -> bool {
    if let Some(label) = form.button("change") {
        set_entry(edit, label, Entry::blank());
    } else if let Some(label) = form.button("keep") {
        keep(edit, label);
    } else if form.button("add").is_some() {
        edit.pairs.push(blank_pair());
    } else if let Some(number) = form.button("remove") {
        if let Some(at) = number.parse().ok().filter(|at: &usize| *at < edit.pairs.len()) {
            edit.pairs.remove(at);
        }
    } else if form.button("preview").is_some() {
        preview(edit);
    } else if form.button("take").is_some() {
        take(edit);
    } else if form.button("generate").is_some() {
        generate(edit, entropy);
    } else if form.button("leave").is_some() {
        edit.generator.generated = None;
    } else if form.button("use").is_some() {
        if let Some(generated) = edit.generator.generated.take() {
            let label = edit.generator.target_field.clone();
            set_entry(edit, &label, Entry::Input { text: generated.value, error: None });
            if let Some(pair) = find_pair(edit, &label) {
                pair.is_json = false;
            }
        }
    } else {
        return false;
    }
    count(edit);
    true
}

/// Discards the input that replaces a stored value.
fn keep(edit: &mut Edit, label: &str) {
    match find_pair(edit, label) {
        Some(pair) => {
            if let Some(reference) = pair.replaces.take() {
                pair.value = Entry::Unchanged { reference };
            }
        }
        None => set_entry(edit, label, Entry::Unchanged { reference: label.to_owned() }),
    }
}

/// Loads the stored value into its field for editing, or returns an error message for the user.
pub(super) fn open(edit: &mut Edit, label: &str, opened: &OpenedSecret) -> Result<(), String> {
    let Some(Entry::Unchanged { reference }) = find_entry(edit, label) else { return Ok(()) };
    let key = if label == "value" { "" } else { reference };
    let value = value_of(&opened.payload, key).map_err(|error| sentence(&error.to_string()))?;
    let text = std::str::from_utf8(&value.bytes).ok();
    if let (Some(pair), Some(text)) = (find_pair(edit, label), text) {
        pairs::load(pair, text, value.is_json);
        count(edit);
        return Ok(());
    }
    // A textarea cannot preserve CR or NUL.
    let text = text.filter(|text| !text.contains(['\r', '\0'])).ok_or(
        "This value cannot be edited in the browser because it contains binary data or carriage returns. Download it \
         and replace it.",
    )?;
    set_entry(edit, label, Entry::Input { text: to_plaintext(text), error: None });
    count(edit);
    Ok(())
}

/// Imports pending text before saving. Fails if it is invalid or conflicts with a typed value, or if a generated
/// value is unused.
pub(super) fn prepare_save(edit: &mut Edit) -> Result<(), Option<String>> {
    // An import has its own preview and warnings.
    super::caution::check(edit)?;
    if import::has_text(edit) && !import::take_before_save(edit) {
        return Err(None);
    }
    if has_unused_generated_value(edit) {
        let problem =
            "Not saved: the generated value has not been used. Choose “Use value” or “Discard value”.";
        return Err(Some(problem.to_owned()));
    }
    Ok(())
}

pub(super) fn has_input(entry: &Entry) -> bool {
    matches!(entry, Entry::Input { text, .. } if !text.as_input().is_empty())
}

/// Whether a generated value is unused and its target field has no input.
fn has_unused_generated_value(edit: &Edit) -> bool {
    let Some(generated) = &edit.generator.generated else { return false };
    let is_generated = |entry: &Entry| matches!(entry, Entry::Input { text, .. } if text.as_input() == generated.value.as_input());
    let pairs = edit.pairs.iter().map(|pair| &pair.value);
    let is_used = [&edit.value, &edit.username, &edit.password].into_iter().chain(pairs).any(is_generated);
    !is_used && !find_entry(edit, &edit.generator.target_field).is_some_and(has_input)
}

/// Updates the number of changed values and the entropy of the generated value.
pub(super) fn count(edit: &mut Edit) {
    // The generated value is resubmitted with the form, but its entropy is not.
    if let Some(generated) = &mut edit.generator.generated {
        let length = generated.value.as_input().len();
        generated.entropy_bits = entropy_bits(edit.generator.alphabet, length);
    }
    let changes = changes(edit);
    if let Some(edited) = &mut edit.edited {
        edited.changes = changes;
    }
}

/// How many values a save would change.
fn changes(edit: &Edit) -> u64 {
    let Some(edited) = &edit.edited else { return 0 };
    let kept = edit.pairs.iter().filter(|pair| matches!(pair.value, Entry::Unchanged { .. })).count();
    let typed = edit.pairs.iter().filter(|pair| !pair.key.value.is_empty() && has_input(&pair.value)).count();
    let singles =
        [&edit.value, &edit.username, &edit.password].into_iter().filter(|entry| has_input(entry)).count();
    let removed = edited.keys.len().saturating_sub(kept + typed);
    (singles + typed + removed) as u64
}

fn find_entry<'a>(edit: &'a Edit, label: &str) -> Option<&'a Entry> {
    match label {
        "value" => Some(&edit.value),
        "username" => Some(&edit.username),
        "password" => Some(&edit.password),
        number => edit.pairs.get(number.parse::<usize>().ok()?).map(|pair| &pair.value),
    }
}

fn find_pair<'a>(edit: &'a mut Edit, label: &str) -> Option<&'a mut Pair> {
    edit.pairs.get_mut(label.parse::<usize>().ok()?)
}

fn set_entry(edit: &mut Edit, label: &str, entry: Entry) {
    match label {
        "value" => edit.value = entry,
        "username" => edit.username = entry,
        "password" => edit.password = entry,
        "new" => edit.pairs.push(Pair::new(Field::default(), entry, false)),
        number => {
            if let Some(pair) = find_pair(edit, number) {
                pairs::replace(pair, entry);
            }
        }
    }
}

fn charset(alphabet: Alphabet) -> String {
    let all = (b'!'..=b'~').map(char::from);
    let is_allowed = |letter: &char| match alphabet {
        Alphabet::UrlSafe => letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'),
        Alphabet::Alphanumeric => letter.is_ascii_alphanumeric(),
        Alphabet::Digits => letter.is_ascii_digit(),
        Alphabet::Printable => true,
    };
    all.filter(is_allowed).collect()
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the values are small and non-negative"
)]
fn entropy_bits(alphabet: Alphabet, length: usize) -> u64 {
    (length as f64 * (charset(alphabet).len() as f64).log2()) as u64
}

fn generate(edit: &mut Edit, entropy: &dyn Entropy) {
    let charset = charset(edit.generator.alphabet);
    let length =
        parse_number(edit.generator.length.value.trim()).and_then(|length| u32::try_from(length).ok());
    edit.generator.generated = None;
    match Rule::new(length.unwrap_or(0), &charset) {
        Ok(rule) => {
            let length = usize::try_from(rule.length()).unwrap_or(0);
            let value = generate_from_alphabet(charset.as_bytes(), length, |bytes| entropy.fill(bytes));
            let value = Plaintext::new(zeroize::Zeroizing::new(value.expose().to_vec()));
            edit.generator.generated = Some(Generated { value, entropy_bits: 0 });
        }
        Err(error) => {
            // The form offers only valid alphabets.
            edit.generator.length.error = Some(match error {
                GeneratorError::Guessable => {
                    "Too easy to guess. Increase the length, or allow more characters.".to_owned()
                }
                _ => format!("Enter a length from {GENERATED_CHARS_MIN} to {GENERATED_CHARS_MAX}."),
            });
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::draft;
    use super::*;
    use crate::view::{Format, Frame, Identity, ImportEffect, Sections};

    struct FixedEntropy;

    impl Entropy for FixedEntropy {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(7);
        }
    }

    fn edit() -> Edit {
        let frame = Frame {
            mounts: crate::view::MountSelector::default(),
            now: hyperion_vault_core::time::Timestamp::EPOCH,
            identity: Identity { name: String::new(), is_admin: false, roles: Vec::new() },
            sections: Sections::default(),
            form_token: String::new(),
            toast: None,
        };
        draft::blank(frame, "shop/", Format::Pairs)
    }

    fn keys(edit: &Edit) -> Vec<&str> {
        edit.pairs.iter().map(|pair| pair.key.value.as_str()).collect()
    }

    #[test]
    fn imports_env_and_reports_invalid_line() {
        let mut edit = edit();
        edit.env = Some(to_plaintext("A=1\nexport B='x y'\n"));
        preview(&mut edit);
        assert!(edit.env_lines.iter().all(|line| line.effect == ImportEffect::New));
        take(&mut edit);
        assert_eq!(keys(&edit), ["A", "B"]);
        edit.env = Some(to_plaintext("A=1\nwhat\n"));
        preview(&mut edit);
        assert!(edit.env_lines.is_empty() && edit.env_error.unwrap().starts_with("Line 2: "));
    }

    #[test]
    fn save_imports_pending_env_text() {
        let mut edit = edit();
        edit.pairs = vec![Pair::new(Field::new("B"), Entry::Unchanged { reference: "B".to_owned() }, false)];
        edit.env = Some(to_plaintext("A=1\nB=2\n"));
        assert_eq!(prepare_save(&mut edit), Ok(()));
        assert_eq!(keys(&edit), ["B", "A"]);
        assert!(edit.pairs.iter().all(|pair| has_input(&pair.value)) && edit.env.is_none());
        // Rejected input produces an error and stays in the form.
        for (pasted, message) in
            [("A=1\nwhat\n", "Line 2: "), ("# none\n", "no keys"), ("A=3", "value entered for A.")]
        {
            edit.env = Some(to_plaintext(pasted));
            assert_eq!(prepare_save(&mut edit), Err(None));
            assert!(edit.env_error.as_ref().unwrap().contains(message) && edit.env.is_some(), "{pasted}");
        }
    }

    #[test]
    fn unused_generated_value_blocks_save() {
        let mut edit = edit();
        edit.format = Format::One;
        edit.generator.target_field = "value".to_owned();
        edit.value = Entry::Unchanged { reference: "value".to_owned() };
        generate(&mut edit, &FixedEntropy);
        assert!(matches!(prepare_save(&mut edit), Err(Some(_))));
        edit.value = Entry::Input { text: to_plaintext("one of theirs"), error: None };
        assert_eq!(prepare_save(&mut edit), Ok(()));
    }

    #[test]
    fn rejects_weak_generator_settings() {
        let mut edit = edit();
        edit.generator.alphabet = Alphabet::Digits;
        edit.generator.length = Field::new("8");
        generate(&mut edit, &FixedEntropy);
        assert!(edit.generator.generated.is_none());
        assert!(edit.generator.length.error.as_ref().unwrap().starts_with("Too easy to guess"));
        edit.generator.length = Field::new("24");
        generate(&mut edit, &FixedEntropy);
        assert_eq!(edit.generator.generated.unwrap().value.as_input().len(), 24);
    }
}
