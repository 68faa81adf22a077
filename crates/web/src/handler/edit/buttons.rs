//! Editor actions that update the form without saving it.

use hyperion_vault_app::secrets::OpenedSecret;
use hyperion_vault_core::generator::Generator as Rule;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_crypto::generated_from;
use hyperion_vault_formats::{Entries, InputFormat, read};
use hyperion_vault_pipeline::query::parse_number;

use super::draft::{blank_pair, typed};
use super::save::changed_meanwhile;
use crate::failure::sentence;
use crate::form::Form;
use crate::material::taken;
use crate::view::{Alphabet, Edit, Entry, EnvLine, EnvLineFate, Field, Format, Generated, Pair, Plaintext};

/// Applies the submitted button's action. Returns `false` if the caller must handle the button.
pub(super) fn press(edit: &mut Edit, form: &Form, entropy: &dyn Entropy) -> bool {
    if let Some(label) = form.button("change") {
        put(edit, label, Entry::blank());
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
            let label = edit.generator.used_for.clone();
            put(edit, &label, Entry::Typed { text: generated.value, error: None });
        }
    } else {
        return false;
    }
    count(edit);
    true
}

/// Loads the stored value into its field for editing, or returns an error message for the user.
pub(super) fn open(edit: &mut Edit, label: &str, opened: &OpenedSecret) -> Result<(), String> {
    let Some(Entry::Kept { reference }) = entry_of(edit, label) else { return Ok(()) };
    let seen = edit.edited.as_ref().map_or(0, |edited| edited.version);
    if opened.version.get() != seen {
        return Err(changed_meanwhile(opened.version.get()));
    }
    let value = taken(&opened.material, reference).map_err(|error| sentence(&error.to_string()))?;
    // A textarea cannot preserve CR or NUL.
    let text = std::str::from_utf8(&value).ok().filter(|text| !text.contains(['\r', '\0'])).ok_or(
        "A field of a page can’t hold this value as it is: it is no text, or has the line ends of Windows. Download it, \
         and replace it.",
    )?;
    put(edit, label, Entry::Typed { text: typed(text), error: None });
    count(edit);
    Ok(())
}

/// Imports pending `.env` text before saving. Fails if it is invalid or conflicts with a typed value, or if a generated
/// value is unused.
pub(super) fn settle(edit: &mut Edit) -> Result<(), Option<String>> {
    let has_text = edit.env.as_ref().is_some_and(|env| !env.typed().trim().is_empty());
    if edit.format == Format::Pairs && has_text {
        preview(edit);
        if edit.env_error.is_some() {
            return Err(None);
        }
        let others = edit.env_lines.iter().filter(|line| line.fate == EnvLineFate::Another);
        let typed = others.filter(|line| is_typed(edit, &line.key)).map(|line| line.key.as_str());
        let typed: Vec<_> = typed.collect();
        if !typed.is_empty() {
            let keys = typed.join(", ");
            edit.env_error = Some(format!(
                "You typed another value above for {keys}. Take these lines, or remove them: nothing was saved."
            ));
            return Err(None);
        }
        take(edit);
    }
    if has_unused(edit) {
        let problem =
            "Nothing was saved: a value was generated, and isn’t used. Choose “Use it” or “Leave it”.";
        return Err(Some(problem.to_owned()));
    }
    Ok(())
}

/// Whether the user entered a value for `key`.
fn is_typed(edit: &Edit, key: &str) -> bool {
    let mut typed = edit.pairs.iter().filter(|pair| has_typed(&pair.value));
    typed.any(|pair| pair.key.value == key)
}

fn has_typed(entry: &Entry) -> bool {
    matches!(entry, Entry::Typed { text, .. } if !text.typed().is_empty())
}

/// Whether a generated value is unused and its target field has no input.
fn has_unused(edit: &Edit) -> bool {
    let Some(generated) = &edit.generator.generated else { return false };
    let is_it =
        |entry: &Entry| matches!(entry, Entry::Typed { text, .. } if text.typed() == generated.value.typed());
    let pairs = edit.pairs.iter().map(|pair| &pair.value);
    let is_used = [&edit.value, &edit.username, &edit.password].into_iter().chain(pairs).any(is_it);
    !is_used && !entry_of(edit, &edit.generator.used_for).is_some_and(has_typed)
}

/// Updates the number of changed values and the entropy of the generated value.
pub(super) fn count(edit: &mut Edit) {
    // The generated value is resubmitted with the form, but its entropy is not.
    if let Some(generated) = &mut edit.generator.generated {
        let length = generated.value.typed().len();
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
    let kept = edit.pairs.iter().filter(|pair| matches!(pair.value, Entry::Kept { .. })).count();
    let typed = edit.pairs.iter().filter(|pair| !pair.key.value.is_empty() && has_typed(&pair.value)).count();
    let singles =
        [&edit.value, &edit.username, &edit.password].into_iter().filter(|entry| has_typed(entry)).count();
    let removed = edited.keys.len().saturating_sub(kept + typed);
    (singles + typed + removed) as u64
}

fn entry_of<'a>(edit: &'a Edit, label: &str) -> Option<&'a Entry> {
    match label {
        "value" => Some(&edit.value),
        "username" => Some(&edit.username),
        "password" => Some(&edit.password),
        number => edit.pairs.get(number.parse::<usize>().ok()?).map(|pair| &pair.value),
    }
}

fn put(edit: &mut Edit, label: &str, entry: Entry) {
    match label {
        "value" => edit.value = entry,
        "username" => edit.username = entry,
        "password" => edit.password = entry,
        "new" => edit.pairs.push(Pair { key: Field::default(), value: entry }),
        number => {
            if let Some(pair) = number.parse().ok().and_then(|at: usize| edit.pairs.get_mut(at)) {
                pair.value = entry;
            }
        }
    }
}

/// Parses the pasted `.env` text. One invalid line rejects the whole input.
fn env(edit: &Edit) -> Result<Entries, String> {
    let text = edit.env.as_ref().map(Plaintext::typed).unwrap_or_default();
    let entries = read(text.as_bytes(), Some(InputFormat::Env)).map_err(|error| {
        let whole = if error.line.is_none() && error.key.is_none() { "the text " } else { "" };
        format!("{} Nothing is taken until that is mended.", sentence(&format!("{whole}{error}")))
    })?;
    if entries.is_empty() { Err("There is no line of KEY=value in it.".to_owned()) } else { Ok(entries) }
}

fn preview(edit: &mut Edit) {
    (edit.env_lines, edit.env_error) = (Vec::new(), None);
    let entries = match env(edit) {
        Ok(entries) => entries,
        Err(reason) => {
            edit.env_error = Some(reason);
            return;
        }
    };
    let fate = |key: &str, text: &str| match edit.pairs.iter().find(|pair| pair.key.value == key) {
        None => EnvLineFate::New,
        Some(Pair { value: Entry::Typed { text: there, .. }, .. }) if there.typed() == text => {
            EnvLineFate::Same
        }
        Some(_) => EnvLineFate::Another,
    };
    let lines =
        entries.iter().map(|(key, entry)| EnvLine { key: key.to_owned(), fate: fate(key, entry.text()) });
    edit.env_lines = lines.collect();
}

fn take(edit: &mut Edit) {
    let Ok(entries) = env(edit) else { return preview(edit) };
    let is_blank = |entry: &Entry| matches!(entry, Entry::Typed { text, .. } if text.typed().is_empty());
    edit.pairs.retain(|pair| !pair.key.value.is_empty() || !is_blank(&pair.value));
    for (key, entry) in entries.iter() {
        let value = Entry::Typed { text: typed(entry.text()), error: None };
        match edit.pairs.iter_mut().find(|pair| pair.key.value == key) {
            Some(pair) => pair.value = value,
            None => edit.pairs.push(Pair { key: Field::new(key), value }),
        }
    }
    (edit.env, edit.env_lines) = (None, Vec::new());
}

fn letters(alphabet: Alphabet) -> String {
    let all = (b'!'..=b'~').map(char::from);
    let is_of = |letter: &char| match alphabet {
        Alphabet::UrlSafe => letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'),
        Alphabet::Alphanumeric => letter.is_ascii_alphanumeric(),
        Alphabet::Digits => letter.is_ascii_digit(),
        Alphabet::Printable => true,
    };
    all.filter(is_of).collect()
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "small figures"
)]
fn entropy_bits(alphabet: Alphabet, length: usize) -> u64 {
    (length as f64 * (letters(alphabet).len() as f64).log2()) as u64
}

fn generate(edit: &mut Edit, entropy: &dyn Entropy) {
    let letters = letters(edit.generator.alphabet);
    let length =
        parse_number(edit.generator.length.value.trim()).and_then(|length| u32::try_from(length).ok());
    edit.generator.generated = None;
    match Rule::new(length.unwrap_or(0), &letters) {
        Ok(rule) => {
            let length = usize::try_from(rule.length()).unwrap_or(0);
            let value = generated_from(letters.as_bytes(), length, |bytes| entropy.fill(bytes));
            let value = Plaintext::new(zeroize::Zeroizing::new(value.expose().to_vec()));
            edit.generator.generated = Some(Generated { value, entropy_bits: 0 });
        }
        Err(error) => {
            let reason = error.to_string();
            edit.generator.length.error = Some(sentence(reason.trim_start_matches("generator.")));
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::draft;
    use super::*;
    use crate::view::{Format, Frame, Identity, Sections};

    struct Sevens;

    impl Entropy for Sevens {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(7);
        }
    }

    fn edit() -> Edit {
        let frame = Frame {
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
    fn pasted_lines_become_pairs_and_a_wrong_one_is_named() {
        let mut edit = edit();
        edit.env = Some(typed("A=1\nexport B='x y'\n"));
        preview(&mut edit);
        assert!(edit.env_lines.iter().all(|line| line.fate == EnvLineFate::New));
        take(&mut edit);
        assert_eq!(keys(&edit), ["A", "B"]);
        edit.env = Some(typed("A=1\nwhat\n"));
        preview(&mut edit);
        assert!(edit.env_lines.is_empty() && edit.env_error.unwrap().starts_with("Line 2: "));
    }

    #[test]
    fn what_was_pasted_is_saved_with_the_rest() {
        let mut edit = edit();
        edit.pairs = vec![Pair { key: Field::new("B"), value: Entry::Kept { reference: "B".to_owned() } }];
        edit.env = Some(typed("A=1\nB=2\n"));
        assert_eq!(settle(&mut edit), Ok(()));
        assert_eq!(keys(&edit), ["B", "A"]);
        assert!(edit.pairs.iter().all(|pair| has_typed(&pair.value)) && edit.env.is_none());
        // What can't be taken is told, and stays where it is.
        for (pasted, said) in
            [("A=1\nwhat\n", "Line 2: "), ("# none\n", "no line"), ("A=3", "another value above for A.")]
        {
            edit.env = Some(typed(pasted));
            assert_eq!(settle(&mut edit), Err(None));
            assert!(edit.env_error.as_ref().unwrap().contains(said) && edit.env.is_some(), "{pasted}");
        }
    }

    #[test]
    fn what_was_made_up_is_used_or_left_before_anything_is_saved() {
        let mut edit = edit();
        edit.format = Format::One;
        edit.generator.used_for = "value".to_owned();
        edit.value = Entry::Kept { reference: "value".to_owned() };
        generate(&mut edit, &Sevens);
        assert!(matches!(settle(&mut edit), Err(Some(_))));
        edit.value = Entry::Typed { text: typed("one of theirs"), error: None };
        assert_eq!(settle(&mut edit), Ok(()));
    }

    #[test]
    fn a_value_that_can_be_guessed_is_not_made() {
        let mut edit = edit();
        edit.generator.alphabet = Alphabet::Digits;
        edit.generator.length = Field::new("8");
        generate(&mut edit, &Sevens);
        assert!(edit.generator.generated.is_none() && edit.generator.length.error.is_some());
        edit.generator.length = Field::new("24");
        generate(&mut edit, &Sevens);
        assert_eq!(edit.generator.generated.unwrap().value.typed().len(), 24);
    }
}
