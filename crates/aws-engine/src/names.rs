//! The names of IAM users and sessions, by which CloudTrail shows who acted.

use hyperion_vault_engine::{EngineError, Host};
use hyperion_vault_username::{Inputs, RANDOM_CHARS_MIN, Template, TemplateError, random};
use sha2::{Digest, Sha256};

use crate::config::Settings;

/// Vault's, except that a federated user is named after the caller too.
const DEFAULT_TEMPLATE: &str = concat!(
    r#"{{ if (eq .Type "STS") }}{{ printf "vault-%s" .DisplayName | truncate 32 }}{{ else }}"#,
    r#"{{ printf "vault-%s-%s-%s" (printf "%s-%s" (.DisplayName) (.PolicyName) | truncate 42) (unix_time) (random 20)"#,
    " | truncate 64 }}{{ end }}",
);
const NAME_BYTES_MIN: usize = 2;
/// For IAM users and the sessions of roles.
const NAME_BYTES_MAX: usize = 64;
const FEDERATED_NAME_BYTES_MAX: usize = 32;
/// The default template keeps this much of `.DisplayName`.
const LABEL_BYTES_MAX: usize = 41;
const HASH_DIGITS: usize = 8;

/// Generates the names for one request.
pub(crate) struct Names<'a> {
    host: &'a dyn Host,
    template: Template,
    role: &'a str,
    /// `METHOD/NAME` or `token/NAME`. A token's display name would not do, because its creator chooses it.
    caller: String,
}

impl<'a> Names<'a> {
    pub(crate) fn new(
        host: &'a dyn Host,
        settings: &Settings,
        role: &'a str,
    ) -> Result<Names<'a>, EngineError> {
        let caller = host.caller().map_or("token".to_owned(), |caller| match &caller.entity {
            Some(entity) => entity.login.as_str().to_owned(),
            None => format!("token/{}", caller.token.as_str()),
        });
        let template = Template::parse(template_of(settings)).map_err(invalid)?;
        Ok(Names { host, template, role, caller })
    }

    /// A name that is not random enough ends in further random characters, so that no other user can have it.
    pub(crate) fn user(&self) -> Result<String, EngineError> {
        let (mut name, is_unique) = self.render("IAM", NAME_BYTES_MAX)?;
        if !is_unique {
            name.truncate(NAME_BYTES_MAX - RANDOM_CHARS_MIN - 1);
            name = format!("{name}-{}", random(RANDOM_CHARS_MIN, self.host.entropy()));
        }
        Ok(name)
    }

    pub(crate) fn federated_user(&self) -> Result<String, EngineError> {
        Ok(self.render("STS", FEDERATED_NAME_BYTES_MAX)?.0)
    }

    /// A requested name follows that of the caller, unless `is_verbatim`.
    pub(crate) fn session(&self, requested: &str, is_verbatim: bool) -> Result<String, EngineError> {
        let mut name = match requested {
            "" => return Ok(self.render("IAM", NAME_BYTES_MAX)?.0),
            _ if is_verbatim => sanitize(requested),
            _ => format!("vault-{}-{}", label(&self.caller, LABEL_BYTES_MAX), sanitize(requested)),
        };
        name.truncate(NAME_BYTES_MAX);
        Ok(name)
    }

    /// Also returns whether the name is unique.
    fn render(&self, kind: &str, bytes_max: usize) -> Result<(String, bool), EngineError> {
        let label = label(&self.caller, LABEL_BYTES_MAX.min(bytes_max - "vault-".len()));
        let fields = &[(".Type", kind), (".DisplayName", &label), (".PolicyName", self.role)];
        let inputs = Inputs { fields, now: self.host.present_time(), entropy: self.host.entropy() };
        let name = sanitize(self.template.render(inputs).map_err(invalid)?.trim());
        if !(NAME_BYTES_MIN..=bytes_max).contains(&name.len()) {
            return Err(EngineError::Invalid(format!(
                "username_template gives a name of {} characters for the type {kind}, but AWS needs {NAME_BYTES_MIN} \
                 to {bytes_max}; add `| truncate {bytes_max}`",
                name.len()
            )));
        }
        Ok((name, self.template.is_unique(inputs).map_err(invalid)?))
    }
}

pub(crate) fn template_of(settings: &Settings) -> &str {
    if settings.username_template.is_empty() { DEFAULT_TEMPLATE } else { &settings.username_template }
}

/// Fails unless the template can name an IAM user. Returns a warning if those names get a suffix.
pub(crate) fn check_template(host: &dyn Host, settings: &Settings) -> Result<Option<String>, EngineError> {
    let names = Names { caller: "caller".to_owned(), ..Names::new(host, settings, "role")? };
    let (_, is_unique) = names.render("IAM", NAME_BYTES_MAX)?;
    Ok((!is_unique).then(|| {
        format!(
            "username_template has fewer than {RANDOM_CHARS_MIN} random characters, so the names of IAM users get that \
             many more at their end"
        )
    }))
}

/// Returns `METHOD-NAME` with no further hyphen, so that a label and a hyphen are never the start of another label.
/// A hash keeps callers apart whose names are too long or have other characters than AWS allows.
fn label(caller: &str, bytes_max: usize) -> String {
    let joined = caller.replace('-', "_").replacen('/', "-", 1);
    let mut label = sanitize(&joined);
    if label != joined || label.len() > bytes_max {
        let mut hash = hex::encode(Sha256::digest(caller));
        hash.truncate(HASH_DIGITS);
        label.truncate(bytes_max - hash.len() - 1);
        label = format!("{label}={hash}");
    }
    label
}

/// Whether AWS allows the character in the name of a user, session or policy.
pub(crate) fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_+=,.@-".contains(character)
}

fn sanitize(text: &str) -> String {
    text.replace(|character| !is_allowed(character), "_")
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn invalid(error: TemplateError) -> EngineError {
    EngineError::Invalid(format!("invalid username_template: {error}"))
}
