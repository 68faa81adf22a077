//! The fields with which the host adopts credentials from a migration's source.

use hyperion_vault_engine::Field;
use hyperion_vault_engine::FieldKind::{Flag, Lines, Text};

pub(crate) const FIELDS: &[Field] = &[
    Field::new("until", Text, "When to stop adopting credentials from the source, in RFC 3339.").api_only(),
    Field::new("address", Text, "The HTTPS URL of the migration's source.").api_only(),
    Field::new("namespace", Text, "The namespace at the source.").api_only(),
    Field::new("token", Text, "A token that is valid at the source until the end.")
        .api_only()
        .secret()
        .credential(),
    Field::new("ca_pem", Lines, "A private CA for the connection.").api_only(),
    Field::new("client_pem", Lines, "A client certificate with its key.").api_only().secret().credential(),
];

/// `migrate` marks the users and roles that it creates with this field.
pub const AT_SOURCE: Field = Field::new("credentials_at_source", Flag, "").api_only();
