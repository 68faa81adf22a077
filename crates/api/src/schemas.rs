//! OpenAPI schemas that cannot be derived.

use std::borrow::Cow;

use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{
    AnyOfBuilder, KnownFormat, Object, ObjectBuilder, OneOfBuilder, Ref, Schema, SchemaFormat, Type,
};
use utoipa::{PartialSchema, ToSchema};

use crate::material::MetadataAnswer;
use crate::secrets::{Kind, SecretMetadata, SecretValue};
use crate::text::SecretText;
use crate::written::{WrittenSecret, WrittenVersion};

/// The `password` format makes API viewers mask the text.
impl PartialSchema for SecretText {
    fn schema() -> RefOr<Schema> {
        let format = SchemaFormat::KnownFormat(KnownFormat::Password);
        Schema::Object(ObjectBuilder::new().schema_type(Type::String).format(Some(format)).build()).into()
    }
}

impl ToSchema for SecretText {}

/// Has either a value or a username and password, depending on the format.
impl PartialSchema for SecretValue {
    fn schema() -> RefOr<Schema> {
        let both = OneOfBuilder::new()
            .item(Schema::Object(opaque()))
            .item(Schema::Object(value_schema("userpass", &["username", "password"])));
        Schema::OneOf(both.build()).into()
    }
}

impl ToSchema for SecretValue {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((Kind::name().into_owned(), Kind::schema()));
    }
}

impl PartialSchema for WrittenSecret {
    fn schema() -> RefOr<Schema> {
        let forms = AnyOfBuilder::new()
            .description(Some("Has the value only for a caller who could read it"))
            .item(Ref::from_schema_name(SecretValue::name()))
            .item(Ref::from_schema_name(WrittenVersion::name()));
        Schema::AnyOf(forms.build()).into()
    }
}

impl ToSchema for WrittenSecret {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((SecretValue::name().into_owned(), SecretValue::schema()));
        schemas.push((WrittenVersion::name().into_owned(), WrittenVersion::schema()));
        WrittenVersion::schemas(schemas);
    }
}

/// Binary values add `encoding`, and maps add `data`.
fn opaque() -> Object {
    let base64 = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["base64"]));
    ObjectBuilder::from(value_schema("opaque", &["value"]))
        .property("encoding", base64.build())
        .property("data", ObjectBuilder::new().schema_type(Type::Object).build())
        .build()
}

/// Extends the first release's schema with optional fields.
impl PartialSchema for MetadataAnswer {
    fn schema() -> RefOr<Schema> {
        let RefOr::T(Schema::Object(base)) = SecretMetadata::schema() else {
            return SecretMetadata::schema();
        };
        let number = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0.0)).maximum(Some(100.0));
        let text = ObjectBuilder::new().schema_type(Type::String);
        let texts = ObjectBuilder::new().schema_type(Type::Object).additional_properties(Some(text));
        let all = ObjectBuilder::from(base).property("versions_max", number.build());
        let readable = ObjectBuilder::new()
            .schema_type(Type::Boolean)
            .description(Some("false if the current version is deleted or the secret has no versions"));
        let all = all.property("custom_metadata", texts.build()).property("readable", readable.build());
        Schema::Object(all.build()).into()
    }
}

impl ToSchema for MetadataAnswer {
    fn name() -> Cow<'static, str> {
        SecretMetadata::name()
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        SecretMetadata::schemas(schemas);
    }
}

fn value_schema(format: &str, fields: &[&str]) -> Object {
    let text = || ObjectBuilder::new().schema_type(Type::String).build();
    let format_schema = ObjectBuilder::new().schema_type(Type::String).enum_values(Some([format]));
    let version = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1.0));
    let value = ObjectBuilder::new()
        .property("name", text())
        .required("name")
        .property("kind", Ref::from_schema_name(Kind::name()))
        .required("kind")
        .property("format", format_schema.build())
        .required("format")
        .property("version", version.build())
        .required("version")
        .property("created_at", text())
        .required("created_at");
    let fields = fields.iter();
    fields.fold(value, |value, name| value.property(*name, SecretText::schema()).required(*name)).build()
}
