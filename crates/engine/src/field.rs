//! Describes a field of an engine or auth method. The CLI derives its help from this, and the web UI its forms.
//!
//! [`inputs!`](crate::inputs) declares fields together with the struct that holds their values.

use hyperion_vault_core::state::FIRST_FEATURE_LEVEL;

use crate::duration;
use crate::fields::Fields;
use crate::nulls::OnNull;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKind {
    Text,
    /// Text that may span lines, such as SQL or PEM.
    Lines,
    /// Bytes that the API carries as base64. People enter and read them as text.
    Bytes,
    /// Long text in which whitespace means nothing, such as a ciphertext.
    Encoded,
    Number,
    Flag,
    /// Seconds, or text such as `1h30m`.
    Duration,
    /// An array of strings, or one string with commas.
    List,
    Choice(&'static [&'static str]),
    /// An object or array. The forms of engines omit it, and those of auth methods show `NAME=VALUE` lines.
    Json,
    /// A PNG image in base64. This and the following kinds are only for outputs.
    Image,
    /// Unix seconds or RFC 3339.
    Time,
    /// A boolean, with the sentences that report true and false.
    Verdict(&'static str, &'static str),
    /// An object by version number. Each value is a time, or an object with `creation_time` and perhaps `public_key`.
    Versions,
}

impl FieldKind {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            FieldKind::Text | FieldKind::Lines | FieldKind::Encoded => "text",
            FieldKind::Bytes => "base64",
            FieldKind::Number => "number",
            FieldKind::Flag | FieldKind::Verdict(..) => "boolean",
            FieldKind::Duration => "duration",
            FieldKind::List => "list",
            FieldKind::Choice(_) => "choice",
            FieldKind::Time => "time",
            FieldKind::Json | FieldKind::Versions => "json",
            FieldKind::Image => "image",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prominence {
    Required,
    Optional,
    /// Optional and rarely needed, so a form folds it away.
    Advanced,
    /// Of use only to programs, so forms omit it.
    ApiOnly,
}

/// A path parameter, or a field of a request or response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field {
    /// An output may be nested, as in `details.username`.
    pub name: &'static str,
    label: Option<&'static str>,
    pub kind: FieldKind,
    /// One or two sentences for users.
    pub help: &'static str,
    /// The value that applies if the field is omitted, as a user would type it. For a number in an output, the
    /// meaning of zero.
    pub default: Option<&'static str>,
    /// A secret input is not accepted as a command-line argument. A secret output is offered for copying.
    pub is_secret: bool,
    /// Whether the vault keeps the value as a password or key, which must be replaced when its sender leaves.
    pub is_credential: bool,
    /// The feature level at which every member knows the field. Below it, the host accepts only the default.
    pub since: u32,
    pub prominence: Prominence,
    pub on_null: OnNull,
    /// Whether [`Inputs`](crate::Inputs) rejects text that does not fit the kind. Otherwise the handler does.
    pub(crate) is_checked: bool,
    pub form: FormDetails,
}

/// What the form of an auth method needs in addition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormDetails {
    /// The name of the input in the page.
    pub key: &'static str,
    /// The value with which the form for a new row starts. It can differ from the default of the API.
    pub initial: &'static str,
    /// A label for each value of a choice.
    pub choice_labels: &'static [&'static str],
    /// The label for a duration of zero.
    pub zero_label: &'static str,
}

impl Field {
    /// The path parameter that names a route's resource.
    pub const NAME: Field = Field::new("name", FieldKind::Text, "").required();
    /// The fields with which Vault clients page through a listing.
    pub const PAGING: &[Field] = &[
        Field::new("after", FieldKind::Text, "Lists only the names that follow this one."),
        Field::new("limit", FieldKind::Number, "The most names to return."),
    ];

    #[must_use]
    pub const fn new(name: &'static str, kind: FieldKind, help: &'static str) -> Field {
        Field {
            name,
            label: None,
            kind,
            help,
            default: None,
            is_secret: false,
            is_credential: false,
            since: FIRST_FEATURE_LEVEL,
            prominence: Prominence::Optional,
            on_null: OnNull::Blank,
            is_checked: false,
            form: FormDetails { key: name, initial: "", choice_labels: &[], zero_label: "" },
        }
    }

    /// Returns the field with this name. In a constant, an unknown name fails the build.
    #[must_use]
    #[expect(clippy::indexing_slicing, reason = "this runs at compile time")]
    pub const fn find(fields: &[Field], name: &str) -> Field {
        let mut index = 0;
        while !fields[index].name.eq_ignore_ascii_case(name) {
            index += 1;
        }
        fields[index]
    }

    #[must_use]
    pub const fn with_default(self, default: &'static str) -> Field {
        Field { default: Some(default), ..self }
    }

    #[must_use]
    pub const fn labeled(self, label: &'static str) -> Field {
        Field { label: Some(label), ..self }
    }

    /// Returns the declared label, or else the name as words.
    #[must_use]
    pub fn label(&self) -> String {
        self.label.map_or_else(|| heading(self.name), str::to_owned)
    }

    #[must_use]
    pub const fn secret(self) -> Field {
        Field { is_secret: true, ..self }
    }

    #[must_use]
    pub const fn credential(self) -> Field {
        Field { is_credential: true, ..self }
    }

    /// For a [`WriteOnly`](crate::WriteOnly) value that grants nothing, such as a certificate.
    #[must_use]
    pub const fn not_credential(self) -> Field {
        Field { is_credential: false, ..self }
    }

    /// For a grant. See [`OnNull::Clears`].
    #[must_use]
    pub const fn cleared_by_null(self) -> Field {
        Field { on_null: OnNull::Clears, ..self }
    }

    /// For a restriction in a struct that is patched. See [`OnNull::Keeps`].
    #[must_use]
    pub const fn kept_by_null(self) -> Field {
        Field { on_null: OnNull::Keeps, ..self }
    }

    /// Every new field needs this. Its default must mean what a node without the field does.
    #[must_use]
    pub const fn since(self, level: u32) -> Field {
        Field { since: level, ..self }
    }

    /// Whether a request has a value other than the default, which forms and Terraform send for every unused field.
    /// An invalid value counts as set.
    #[must_use]
    pub fn is_set_in(&self, sent: &Fields<'_>) -> bool {
        let Some(json) = sent.raw(self.name) else { return false };
        let Some(default) = self.default else {
            return match (self.kind, json.get()) {
                (_, r#""""# | "[]" | "{}") => false,
                (FieldKind::Flag | FieldKind::Number | FieldKind::Duration, _) => {
                    self.with_default("0").is_set_in(sent)
                }
                _ => true,
            };
        };
        match self.kind {
            FieldKind::Flag => sent.flag(self.name) != Ok(Some(default == "true")),
            FieldKind::Duration => sent.seconds(self.name) != Ok(duration::parse(default).ok()),
            FieldKind::List => {
                !matches!(sent.strings(self.name), Ok(Some(list)) if list.join(",") == default)
            }
            _ => !matches!(sent.text(self.name), Ok(Some(text)) if text == default),
        }
    }

    #[must_use]
    pub const fn required(self) -> Field {
        Field { prominence: Prominence::Required, ..self }
    }

    #[must_use]
    pub const fn api_only(self) -> Field {
        Field { prominence: Prominence::ApiOnly, ..self }
    }

    #[must_use]
    pub const fn advanced(self) -> Field {
        Field { prominence: Prominence::Advanced, ..self }
    }

    /// Keeps a form from folding the field away.
    #[must_use]
    pub const fn common(self) -> Field {
        Field { prominence: Prominence::Optional, ..self }
    }

    /// Changes how help and forms present the field, but not how it is parsed.
    #[must_use]
    pub const fn shown_as(self, kind: FieldKind) -> Field {
        Field { kind, ..self }
    }

    /// Makes the field a choice, and rejects other values.
    #[must_use]
    pub const fn one_of(self, values: &'static [&'static str]) -> Field {
        Field { kind: FieldKind::Choice(values), is_checked: true, ..self }
    }

    /// For a duration that is kept as text, because Vault's API returns it as it was written.
    #[must_use]
    pub const fn duration_text(self) -> Field {
        Field { kind: FieldKind::Duration, is_checked: true, ..self }
    }

    #[must_use]
    pub const fn keyed(self, key: &'static str) -> Field {
        Field { form: FormDetails { key, ..self.form }, ..self }
    }

    #[must_use]
    pub const fn initially(self, initial: &'static str) -> Field {
        Field { form: FormDetails { initial, ..self.form }, ..self }
    }

    #[must_use]
    pub const fn choice_labels(self, choice_labels: &'static [&'static str]) -> Field {
        Field { form: FormDetails { choice_labels, ..self.form }, ..self }
    }

    #[must_use]
    pub const fn zero_label(self, zero_label: &'static str) -> Field {
        Field { form: FormDetails { zero_label, ..self.form }, ..self }
    }
}

/// Turns a name such as `details.max_ttl` into `Max TTL`.
#[must_use]
pub fn heading(name: &str) -> String {
    let words = name.rsplit('.').next().unwrap_or(name).split('_').map(|word| match word {
        "ca" | "hmac" | "id" | "qr" | "tls" | "ttl" | "url" => word.to_ascii_uppercase(),
        _ => word.to_owned(),
    });
    let mut text = words.collect::<Vec<_>>().join(" ");
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::FieldKind::{Duration, Flag, Json, List, Number, Text};
    use super::*;

    #[test]
    fn only_a_value_other_than_the_default_is_set() {
        for (kind, default, unset, set) in [
            (Text, None, r#"null """#, r#""a" "0" false"#),
            (Text, Some("a"), r#"null "a""#, r#""b" []"#),
            (Flag, None, r#"false "false" """#, r#"true "1" "maybe""#),
            (Flag, Some("true"), r#"true "1""#, r#"false """#),
            (Number, None, r#"0 "0" """#, "1 -1"),
            (Duration, None, r#"0 "0s""#, r#"1 "soon""#),
            (Duration, Some("1m"), r#"60 "60s""#, "0"),
            (List, None, r#"[] """#, r#"["a"] [""]"#),
            (List, Some("a,b"), r#"["a","b"] "a,b""#, r#"[] "a""#),
            (Json, None, "{}", r#"{"a":""}"#),
        ] {
            let field = Field { default, ..Field::new("new", kind, "") };
            for (values, expected) in [(unset, false), (set, true)] {
                for body in values.split(' ').map(|value| format!(r#"{{"new": {value}}}"#)) {
                    let sent = Fields::parse(body.as_bytes()).unwrap();
                    assert_eq!(field.is_set_in(&sent), expected, "{kind:?} {default:?} {body}");
                }
            }
        }
    }
}
