//! Compares the current OpenAPI document with the previous release's. Old requests must remain valid, and old clients must be
//! able to parse every response.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use hyperion_vault_fixtures::release::{Break, assert_listed, previous};
use serde_json::{Value, json};

/// One OpenAPI document.
#[derive(Clone, Copy)]
struct Document<'a>(&'a Value);

/// Determines the compatibility rule: request schemas may only widen, and response schemas may only narrow.
#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Request,
    Response,
}

/// A schema and the document in which its references are resolved.
#[derive(Clone, Copy)]
struct Schema<'a> {
    document: Document<'a>,
    schema: &'a Value,
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

impl<'a> Document<'a> {
    /// Returns all operations by method and path. Path parameter names are ignored because clients never send them.
    fn operations(self) -> BTreeMap<String, &'a Value> {
        let mut operations = BTreeMap::new();
        for (path, methods) in fields(&self.0["paths"]) {
            let path: Vec<_> =
                path.split('/').map(|part| if part.starts_with('{') { "NAME" } else { part }).collect();
            for (method, operation) in fields(methods) {
                operations.insert(format!("{} {}", method.to_uppercase(), path.join("/")), operation);
            }
        }
        operations
    }

    fn schema(self, schema: &'a Value) -> Schema<'a> {
        Schema { document: self, schema }
    }

    fn resolve(self, value: &'a Value) -> &'a Value {
        match value["$ref"].as_str() {
            Some(reference) => self.resolve(self.0.pointer(reference.trim_start_matches('#')).unwrap()),
            None => value,
        }
    }
}

impl<'a> Schema<'a> {
    /// Returns each allowed type with its schema.
    fn kinds(self) -> Vec<(&'a str, Schema<'a>)> {
        let schema = self.document.resolve(self.schema);
        let one_of = items(&schema["oneOf"]);
        if !one_of.is_empty() {
            return one_of.iter().flat_map(|one| self.document.schema(one).kinds()).collect();
        }
        let of = |kind: &'a Value| (kind.as_str().unwrap(), self.document.schema(schema));
        match &schema["type"] {
            Value::Array(kinds) => kinds.iter().map(of).collect(),
            Value::Null => vec![("any", self.document.schema(schema))],
            kind => vec![of(kind)],
        }
    }

    fn field(self, name: &str) -> Option<Schema<'a>> {
        self.schema["properties"].get(name).map(|schema| self.document.schema(schema))
    }

    fn requires(self, name: &str) -> bool {
        items(&self.schema["required"]).iter().any(|required| required == name)
    }
}

/// Returns the reasons why `narrow` is not a subset of `wide`. The release's schema is `narrow` for requests and
/// `wide` for responses.
fn incompatibilities(narrow: Schema<'_>, wide: Schema<'_>, direction: Direction, at: &str) -> Vec<String> {
    let taken = wide.kinds();
    let mut found = Vec::new();
    for (kind, one) in narrow.kinds() {
        let fits = |other: &str| other == kind || other == "any" || (kind, other) == ("integer", "number");
        let candidates = taken.iter().filter(|(other, _)| fits(other));
        let reasons = candidates.map(|(_, other)| type_incompatibilities(one, *other, direction, at));
        found.extend(reasons.min_by_key(Vec::len).unwrap_or_else(|| {
            vec![match direction {
                Direction::Request => format!("{at} no longer accepts {kind}"),
                Direction::Response => format!("{at} may be {kind} now"),
            }]
        }));
    }
    found
}

/// Compares two schemas of the same type.
fn type_incompatibilities(
    narrow: Schema<'_>,
    wide: Schema<'_>,
    direction: Direction,
    at: &str,
) -> Vec<String> {
    let (mut found, taken) = (Vec::new(), items(&wide.schema["enum"]));
    let words = items(&narrow.schema["enum"]);
    let is_confined =
        taken.is_empty() || (!words.is_empty() && words.iter().all(|word| taken.contains(word)));
    let bound = |schema: Schema<'_>, name: &str, none: f64| schema.schema[name].as_f64().unwrap_or(none);
    let is_in_range = bound(wide, "minimum", f64::MIN) <= bound(narrow, "minimum", f64::MIN)
        && bound(wide, "maximum", f64::MAX) >= bound(narrow, "maximum", f64::MAX);
    let is_as_long = wide.schema["format"] != "int32" || narrow.schema["format"] == "int32";
    if !(is_confined && is_in_range && is_as_long) {
        found.push(match direction {
            Direction::Request => format!("{at} accepts fewer values"),
            Direction::Response => format!("{at} has new values"),
        });
    }
    if let (Some(narrow_items), Some(wide_items)) = (narrow.schema.get("items"), wide.schema.get("items")) {
        let (narrow, wide) = (narrow.document.schema(narrow_items), wide.document.schema(wide_items));
        found.extend(incompatibilities(narrow, wide, direction, &format!("{at}[]")));
    }
    found.extend(field_incompatibilities(narrow, wide, direction, at));
    found
}

fn field_incompatibilities(
    narrow: Schema<'_>,
    wide: Schema<'_>,
    direction: Direction,
    at: &str,
) -> Vec<String> {
    let mut found = Vec::new();
    let (before, now) = if direction == Direction::Request { (narrow, wide) } else { (wide, narrow) };
    for (name, _) in fields(&before.schema["properties"]) {
        if now.field(name).is_none() {
            found.push(format!("{at}.{name} was removed"));
        }
    }
    for (name, _) in fields(&wide.schema["properties"]) {
        let at = format!("{at}.{name}");
        if wide.requires(name) && !narrow.requires(name) {
            found.push(match direction {
                Direction::Request => format!("{at} is now required"),
                Direction::Response => format!("{at} may be missing now"),
            });
        }
        if let (Some(narrow), Some(wide)) = (narrow.field(name), wide.field(name)) {
            found.extend(incompatibilities(narrow, wide, direction, &at));
        }
    }
    found
}

/// Returns the changes from `before` to `now` that would break a client.
fn broken(before: Document<'_>, now: Document<'_>) -> Vec<Break> {
    let operations = now.operations();
    let per_operation =
        before.operations().into_iter().map(|(name, operation)| match operations.get(&name) {
            Some(current) => compare_operation((before, operation), (now, *current), &name),
            None => vec![Break::removal(&name)],
        });
    per_operation.flatten().collect()
}

fn compare_operation(before: (Document<'_>, &Value), now: (Document<'_>, &Value), name: &str) -> Vec<Break> {
    let mut found = compare_parameters(before, now, name);
    let (request_body, current_body) = (&before.1["requestBody"], &now.1["requestBody"]);
    if request_body.is_null() && current_body["required"] == true {
        found.push(format!("{name} now requires a body"));
    }
    found.extend(compare_content((before.0, request_body), (now.0, current_body), Direction::Request, name));
    let mut in_responses = Vec::new();
    for (status, response) in fields(&before.1["responses"]).filter(|(status, _)| status.starts_with('2')) {
        let Some(current_response) = now.1["responses"].get(status) else {
            in_responses.push(format!("{name} no longer returns {status}"));
            continue;
        };
        in_responses.extend(compare_content(
            (before.0, response),
            (now.0, current_response),
            Direction::Response,
            &format!("{name} {status}"),
        ));
    }
    let is_open = |operation: &Value| {
        operation["security"].is_null() || items(&operation["security"]).contains(&json!({}))
    };
    if is_open(before.1) && !is_open(now.1) {
        found.push(format!("{name} now requires a token"));
    }
    let requests = found.into_iter().map(|detail| Break::new(name, "has a new request", detail));
    requests
        .chain(in_responses.into_iter().map(|detail| Break::new(name, "has a new response", detail)))
        .collect()
}

fn compare_parameters(
    before: (Document<'_>, &Value),
    now: (Document<'_>, &Value),
    name: &str,
) -> Vec<String> {
    let mut found = Vec::new();
    let (known, known_now) = (items(&before.1["parameters"]), items(&now.1["parameters"]));
    let is_same = |one: &Value, other: &Value| {
        one["in"] == other["in"] && (one["in"] == "path" || one["name"] == other["name"])
    };
    for parameter in known {
        let at = format!("{name} ?{}", parameter["name"].as_str().unwrap());
        let Some(current) = known_now.iter().find(|current| is_same(parameter, current)) else {
            found.push(format!("{at} was removed"));
            continue;
        };
        let schema = before.0.schema(&parameter["schema"]);
        found.extend(incompatibilities(schema, now.0.schema(&current["schema"]), Direction::Request, &at));
    }
    let required = known_now.iter().filter(|current| current["required"] == true);
    let added = required.filter(|current| {
        !known.iter().any(|parameter| is_same(parameter, current) && parameter["required"] == true)
    });
    found.extend(added.map(|current| format!("{name} ?{} is now required", current["name"])));
    found
}

/// Compares the request or response bodies for each media type.
fn compare_content(
    before: (Document<'_>, &Value),
    now: (Document<'_>, &Value),
    direction: Direction,
    name: &str,
) -> Vec<String> {
    let mut found = Vec::new();
    for (media_type, content) in fields(&before.1["content"]) {
        let Some(current) = now.1["content"].get(media_type) else {
            found.push(format!("{name} no longer supports {media_type}"));
            continue;
        };
        let (schema, current) = (before.0.schema(&content["schema"]), now.0.schema(&current["schema"]));
        let (narrow, wide) =
            if direction == Direction::Request { (schema, current) } else { (current, schema) };
        found.extend(incompatibilities(narrow, wide, direction, name));
    }
    found
}

fn read(path: &Path) -> Value {
    let mut document: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let whole = document.clone();
    merge_all_of(&mut document, Document(&whole));
    document
}

/// Merges each `allOf` into a single object schema.
fn merge_all_of(value: &mut Value, whole: Document<'_>) {
    match value {
        Value::Object(fields) => {
            let Some(Value::Array(parts)) = fields.remove("allOf") else {
                return fields.values_mut().for_each(|field| merge_all_of(field, whole));
            };
            let (mut properties, mut required) = (serde_json::Map::new(), Vec::new());
            for part in parts {
                let mut part = whole.resolve(&part).clone();
                merge_all_of(&mut part, whole);
                properties.extend(part["properties"].as_object().cloned().unwrap_or_default());
                required.extend_from_slice(items(&part["required"]));
            }
            *value = json!({"type": "object", "properties": properties, "required": required});
        }
        Value::Array(items) => items.iter_mut().for_each(|item| merge_all_of(item, whole)),
        _ => {}
    }
}

/// Returns the path of the checked-in document. `openapi.rs` verifies that the server serves the same one.
pub(super) fn current_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json")
}

fn load_current() -> Value {
    read(&current_path())
}

#[test]
fn api_is_backward_compatible() {
    assert_listed(broken(Document(&read(&previous().join("openapi.json"))), Document(&load_current())));
}

/// Modifies the current document at `pointer` and returns the resulting breaking changes.
fn broken_by(pointer: &str, change: impl Fn(&mut Value)) -> Vec<String> {
    let current = load_current();
    let mut changed = current.clone();
    change(changed.pointer_mut(pointer).unwrap_or_else(|| panic!("no {pointer}")));
    broken(Document(&current), Document(&changed)).into_iter().map(|found| found.detail).collect()
}

#[test]
fn detects_breaking_changes_and_allows_additions() {
    let schema = "/components/schemas/CreateSecretRequest";
    let metadata = "/components/schemas/SecretMetadata";
    let remove =
        |name: &'static str| move |value: &mut Value| drop(value.as_object_mut().unwrap().remove(name));
    let text = |value: &mut Value| *value = json!({"type": "string"});
    for (broken, expected) in [
        (
            broken_by("/paths", remove("/v1/secrets/{name}/verify")),
            "POST /v1/secrets/NAME/verify was removed",
        ),
        (broken_by(&format!("{schema}/properties"), remove("target")), "POST /v1/secrets.target was removed"),
        (
            broken_by(&format!("{schema}/required"), |required| {
                required.as_array_mut().unwrap().push(json!("value"))
            }),
            "POST /v1/secrets.value is now required",
        ),
        (broken_by(&format!("{schema}/properties/grace_period_secs"), text), "no longer accepts integer"),
        (
            broken_by(&format!("{metadata}/properties"), remove("version")),
            "GET /v1/secrets 200[].version was removed",
        ),
        (broken_by(&format!("{metadata}/properties/version"), text), "200[].version may be string now"),
        (
            broken_by("/components/schemas/Format/enum", |words| {
                words.as_array_mut().unwrap().push(json!("map"))
            }),
            "new values",
        ),
        (
            broken_by("/components/schemas/Kind/enum", |words| drop(words.as_array_mut().unwrap().pop())),
            "accepts fewer",
        ),
        (
            broken_by("/paths/~1v1~1secrets/get/parameters", |all| all.as_array_mut().unwrap().clear()),
            "?prefix was removed",
        ),
        (
            broken_by("/paths/~1healthz/get", |get| get["security"] = json!([{"bearer": []}])),
            "now requires a token",
        ),
    ] {
        assert!(broken.iter().any(|broken| broken.contains(expected)), "{expected}: {broken:#?}");
    }
    for pointer in [format!("{schema}/properties"), format!("{metadata}/properties")] {
        let broken = broken_by(&pointer, |properties| properties["new"] = json!({"type": "string"}));
        assert!(broken.is_empty(), "{broken:#?}");
    }
}
