//! Declares the inputs of a route, from which the CLI derives its help and the web UI its forms.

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
    /// An object or array. Forms omit it.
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

/// A path parameter, or a field of a request or response. The handler still validates it and applies the default.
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
    pub prominence: Prominence,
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
            prominence: Prominence::Optional,
        }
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
