//! Malformed request bodies.

use reqwest::Method;
use reqwest::header::CONTENT_TYPE;

use super::{CANARY, RawResponse, assert_healthy, request, round_trip};
use crate::vault::{ADMIN, Vault};

/// An endpoint that accepts a body, with a valid JSON value for each field.
struct BodyEndpoint {
    method: &'static str,
    path: &'static str,
    fields: &'static [(&'static str, &'static str)],
    required: &'static [&'static str],
}

/// `curl --data-binary @file` sends the file in whichever encoding the editor used.
#[tokio::test]
async fn handles_byte_order_marks_and_utf_16() {
    let vault = Vault::start(&[]);
    let create = |name: &str| {
        format!("\u{feff}{{\"name\": \"{name}\", \"kind\": \"manual\", \"value\": \"grün\"}}\r\n")
    };
    let utf_16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let post = |body: &[u8]| request("POST", b"/v1/secrets", &["Content-Type: application/json"], body);
    for body in [create("a").into_bytes(), utf_16(&create("b"))] {
        let created = round_trip(&vault, &post(&body)).await;
        assert!(created.status == 201 && created.body.contains("grün"), "{created:?}");
    }
    let refused = round_trip(&vault, &post(&utf_16(&create("c"))[2..])).await;
    refused.assert_rejected(400, "UTF-16 without a BOM");
    assert!(refused.body.contains("byte-order mark"), "{refused:?}");
    assert_healthy(&vault).await;
}

const ENDPOINTS: [BodyEndpoint; 8] = [
    BodyEndpoint {
        method: "POST",
        path: "/v1/secrets",
        fields: &[
            ("name", r#""new""#),
            ("kind", r#""automatic""#),
            ("value", r#""v""#),
            ("description", r#""d""#),
            ("rotation_interval_secs", "3600"),
            ("grace_period_secs", "60"),
        ],
        required: &["name", "kind"],
    },
    BodyEndpoint {
        method: "POST",
        path: "/v1/secrets",
        fields: &[
            ("name", r#""n""#),
            ("kind", r#""manual""#),
            ("username", r#""u""#),
            ("password", r#""p""#),
        ],
        required: &["name", "kind"],
    },
    BodyEndpoint {
        method: "PUT",
        path: "/v1/secrets/auto",
        fields: &[
            ("value", r#""v""#),
            ("description", r#""d""#),
            ("rotation_interval_secs", "3600"),
            ("grace_period_secs", "60"),
        ],
        required: &[],
    },
    BodyEndpoint {
        method: "PUT",
        path: "/v1/secrets/login",
        fields: &[("username", r#""u""#), ("password", r#""p""#)],
        required: &[],
    },
    BodyEndpoint {
        method: "POST",
        path: "/v1/secrets/auto/verify",
        fields: &[("value", r#""v""#)],
        required: &["value"],
    },
    BodyEndpoint {
        method: "POST",
        path: "/v1/batch/secrets",
        fields: &[("names", r#"["auto"]"#)],
        required: &["names"],
    },
    BodyEndpoint {
        method: "POST",
        path: "/v1/tokens",
        fields: &[
            ("name", r#""t""#),
            ("role", r#""admin""#),
            ("expires_in_secs", "60"),
            ("allowed_ips", r#"["10.0.0.1"]"#),
        ],
        required: &["name", "role"],
    },
    BodyEndpoint {
        method: "POST",
        path: "/v1/roles",
        fields: &[
            ("name", r#""r""#),
            ("description", r#""d""#),
            ("is_admin", "false"),
            ("permissions", r#"[{"action": "read", "path": "a"}]"#),
        ],
        required: &["name"],
    },
];

/// Kept separate because the tests also send it malformed permission rules.
const RULES: BodyEndpoint = BodyEndpoint {
    method: "PUT",
    path: "/v1/roles/ops/permissions",
    fields: &[("permissions", r#"[{"action": "read", "path": "a"}]"#)],
    required: &["permissions"],
};

fn endpoints() -> impl Iterator<Item = &'static BodyEndpoint> {
    ENDPOINTS.iter().chain([&RULES])
}

impl BodyEndpoint {
    /// Returns the valid body with `field` set to `value`.
    fn body_with(&self, field: &str, value: &str) -> String {
        let field_value =
            |name: &str, valid: &'static str| if name == field { value.to_owned() } else { valid.to_owned() };
        let fields =
            self.fields.iter().map(|(name, valid)| format!("{name:?}: {}", field_value(name, valid)));
        format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
    }

    /// Returns the valid body with `extra` appended to its fields.
    fn body_with_extra(&self, extra: &str) -> String {
        let body = self.body_with("", "");
        format!("{}, {extra}}}", body.strip_suffix('}').unwrap())
    }

    async fn submit(&self, vault: &Vault, body: &[u8]) -> RawResponse {
        self.submit_as(vault, "Content-Type: application/json", body).await
    }

    async fn submit_as(&self, vault: &Vault, content_type: &str, body: &[u8]) -> RawResponse {
        round_trip(vault, &request(self.method, self.path.as_bytes(), &[content_type], body)).await
    }
}

async fn vault() -> Vault {
    let vault = Vault::start(&[]);
    for body in [
        r#"{"name": "auto", "kind": "automatic", "value": "v", "rotation_interval_secs": 3600}"#,
        r#"{"name": "login", "kind": "manual", "username": "u", "password": "p"}"#,
    ] {
        let create = request("POST", b"/v1/secrets", &["Content-Type: application/json"], body.as_bytes());
        assert_eq!(round_trip(&vault, &create).await.status, 201);
    }
    let role = request("POST", b"/v1/roles", &["Content-Type: application/json"], br#"{"name": "ops"}"#);
    assert_eq!(round_trip(&vault, &role).await.status, 201);
    vault
}

/// Returns values that are invalid for every field.
fn invalid_values() -> Vec<String> {
    let texts = [
        r#"{"CANARY x": "CANARY x"}"#,
        r#"["CANARY x", {"CANARY": 1}]"#,
        r#"[["CANARY x"]]"#,
        "1e999",
        "-1",
        "1.5",
        "1E2",
        "01",
        "123456789012345678901234567890",
        "NaN",
        "nul",
        "'CANARY'",
        "CANARY",
        r#""CANARY"#,
        r#""CANARY \ud800""#,
        r#""CANARY \ud800\u0041""#,
        r#""CANARY \udc00\ud800""#,
        r#""CANARY \x41""#,
        r#""CANARY \u00""#,
        "\"CANARY \u{1}\"",
        "\"CANARY \u{0}\"",
        "\"CANARY \n\"",
        "",
    ];
    let deep = |open: &str, close: &str| format!("{}\"{CANARY}\"{}", open.repeat(5_000), close.repeat(5_000));
    let mut all = texts.map(str::to_owned).to_vec();
    all.extend([deep("[", "]"), deep(r#"{"value":"#, "}"), "[".repeat(100_000)]);
    all
}

#[tokio::test]
async fn rejects_invalid_values_in_every_field() {
    let vault = vault().await;
    for endpoint in endpoints() {
        for (field, _) in endpoint.fields {
            for value in invalid_values() {
                let response = endpoint.submit(&vault, endpoint.body_with(field, &value).as_bytes()).await;
                let start: String = value.chars().take(40).collect();
                response
                    .assert_rejected(400, &format!("{} {} {field}: {start}", endpoint.method, endpoint.path));
            }
        }
    }
    assert_healthy(&vault).await;
}

/// Returns values of the wrong type for `field`, given its valid value.
fn wrong_type_values(field: &str, valid: &str) -> Vec<&'static str> {
    let (text, number) = (valid.starts_with('"'), valid.parse::<u64>().is_ok());
    let values = [("\"CANARY x\"", text), ("7", number), ("true", field == "is_admin"), ("{}", false)];
    values.into_iter().filter(|(_, right)| !right).map(|(value, _)| value).collect()
}

#[tokio::test]
async fn rejects_wrong_types() {
    let vault = vault().await;
    for endpoint in endpoints() {
        for (field, valid) in endpoint.fields {
            for other in wrong_type_values(field, valid) {
                let response = endpoint.submit(&vault, endpoint.body_with(field, other).as_bytes()).await;
                response
                    .assert_rejected(400, &format!("{} {} {field}: {other}", endpoint.method, endpoint.path));
            }
            if endpoint.required.contains(field) {
                let response = endpoint.submit(&vault, endpoint.body_with(field, "null").as_bytes()).await;
                response
                    .assert_rejected(400, &format!("{} {} {field}: null", endpoint.method, endpoint.path));
            }
        }
    }
    for rule in [
        r#"["read", "a"]"#,
        r#"{"action": "read"}"#,
        r#"{"action": "CANARY", "path": "a"}"#,
        r#"{"action": "read", "path": "CANARY*x"}"#,
        r#"{"action": "read", "action": "read", "path": "a"}"#,
        r#"{"action": "read", "path": "a", "CANARY": 1}"#,
        r#"{"action": {"read": null}, "path": "a"}"#,
    ] {
        let body = format!(r#"{{"permissions": [{rule}]}}"#);
        RULES.submit(&vault, body.as_bytes()).await.assert_rejected(400, rule);
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn rejects_unknown_duplicate_and_missing_fields() {
    let vault = vault().await;
    for endpoint in endpoints() {
        let label = format!("{} {}", endpoint.method, endpoint.path);
        for extra in [r#""CANARY x": "CANARY x""#, r#""": 1"#, r#""Name": "n""#, r#""__proto__": {}"#] {
            endpoint
                .submit(&vault, endpoint.body_with_extra(extra).as_bytes())
                .await
                .assert_rejected(400, &label);
        }
        for (field, valid) in endpoint.fields {
            let twice = endpoint.body_with_extra(&format!("{field:?}: {valid}"));
            endpoint
                .submit(&vault, twice.as_bytes())
                .await
                .assert_rejected(400, &format!("{label}: {field} twice"));
            let null_first = endpoint.body_with_extra(&format!("{field:?}: null"));
            endpoint
                .submit(&vault, null_first.as_bytes())
                .await
                .assert_rejected(400, &format!("{label}: {field} and null"));
        }
        for missing in endpoint.required {
            let fields = endpoint.fields.iter().filter(|(name, _)| name != missing);
            let fields: Vec<_> = fields.map(|(name, valid)| format!("{name:?}: {valid}")).collect();
            let body = format!("{{{}}}", fields.join(", "));
            endpoint
                .submit(&vault, body.as_bytes())
                .await
                .assert_rejected(400, &format!("{label} without {missing}"));
        }
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn requires_single_utf_8_object() {
    let vault = vault().await;
    for endpoint in endpoints() {
        let valid = endpoint.body_with("", "");
        let values: Vec<_> = endpoint.fields.iter().map(|(_, valid)| *valid).collect();
        let wide: Vec<u8> = valid.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let bodies: [Vec<u8>; 13] = [
            format!("[{}]", values.join(", ")).into(),
            format!("[{valid}]").into(),
            format!("{valid}{valid}").into(),
            format!("{valid} CANARY").into(),
            format!("{valid}\0").into(),
            valid.replace('"', "'").into(),
            valid.replacen('}', ",}", 1).into(),
            format!("/* CANARY */ {valid}").into(),
            valid.strip_suffix('}').unwrap().into(),
            b"\"CANARY\"".to_vec(),
            b"null".to_vec(),
            b" ".to_vec(),
            wide,
        ];
        for body in bodies {
            let label = format!("{} {}: {}", endpoint.method, endpoint.path, String::from_utf8_lossy(&body));
            endpoint.submit(&vault, &body).await.assert_rejected(400, &label);
        }
        for bytes in [&b"\xff"[..], b"\xc0\x80", b"\xed\xa0\x80", b"\xf4\x90\x80\x80", b"\xe2\x82"] {
            let (field, _) = endpoint.fields[0];
            let (before, after) = (format!("{{{field:?}: \"CANARY"), "\"}");
            let body = [before.as_bytes(), bytes, after.as_bytes()].concat();
            endpoint
                .submit(&vault, &body)
                .await
                .assert_rejected(400, &format!("{} {bytes:?}", endpoint.path));
        }
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn requires_json_content_type() {
    let vault = vault().await;
    for endpoint in endpoints() {
        let valid = endpoint.body_with("", "");
        for kind in [
            "text/plain",
            "application/x-www-form-urlencoded",
            "application/jsonCANARY",
            "json",
            "",
            "application/json, text/plain",
            "text/json; application/json",
        ] {
            let response =
                endpoint.submit_as(&vault, &format!("Content-Type: {kind}"), valid.as_bytes()).await;
            response.assert_rejected(415, &format!("{} {kind}", endpoint.path));
        }
        let twice = "Content-Type: application/json\r\nContent-Type: text/plain";
        endpoint.submit_as(&vault, twice, valid.as_bytes()).await.assert_rejected(415, "two content types");
        endpoint
            .submit_as(&vault, "X-Other: CANARY", valid.as_bytes())
            .await
            .assert_rejected(415, "no content type");
    }
    assert_healthy(&vault).await;
}

/// Returns the valid body, padded with whitespace to `bytes`.
fn padded_body(endpoint: &BodyEndpoint, bytes: usize) -> Vec<u8> {
    let mut body = endpoint.body_with("", "").into_bytes();
    body.resize(bytes, b' ');
    body
}

const BODY_BYTES_MAX: usize = 2 << 20;

#[tokio::test]
async fn limits_body_to_2_mib() {
    let vault = vault().await;
    for endpoint in endpoints() {
        let label = format!("{} {}", endpoint.method, endpoint.path);
        let fits = endpoint.submit(&vault, &padded_body(endpoint, BODY_BYTES_MAX)).await;
        assert!(matches!(fits.status, 200 | 201), "{label}: {fits:?}");
        endpoint
            .submit(&vault, &padded_body(endpoint, BODY_BYTES_MAX + 1))
            .await
            .assert_rejected(413, &label);
    }
    assert_healthy(&vault).await;
}

/// A client that sends its entire body before reading must still receive the 413.
#[tokio::test]
async fn oversized_upload_receives_413() {
    let vault = vault().await;
    for bytes in [BODY_BYTES_MAX + 1, 2 * BODY_BYTES_MAX, 8 * BODY_BYTES_MAX] {
        for _ in 0..5 {
            let body = format!("{CANARY}{}", " ".repeat(bytes - CANARY.len()));
            let post = vault.request(Method::POST, "/v1/secrets").bearer_auth(ADMIN);
            let response = post.header(CONTENT_TYPE, "application/json").body(body).send().await;
            let response = response.unwrap_or_else(|error| panic!("{bytes} bytes: no response: {error:?}"));
            assert_eq!(response.status(), 413);
            assert!(!response.text().await.unwrap().contains(CANARY));
        }
    }
    assert_healthy(&vault).await;
}
