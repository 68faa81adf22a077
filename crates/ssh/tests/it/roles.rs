//! What a role puts into a certificate, and what it refuses.

use serde_json::json;

use crate::mount::{Mount, assert_invalid};

const NAME: &str = "identity.entity.name";

#[tokio::test]
async fn certificate_has_the_terms_of_its_role_and_request() {
    let mount = Mount::start().await;
    let role = json!({"default_extensions": "permit-pty, permit-user-rc", "key_id_format": "{{role_name}}/{{token_display_name}}",
        "default_critical_options": {"force-command": "uptime"}, "allowed_critical_options": "source-address", "ttl": "5m"});
    assert_eq!(mount.role(role).await.unwrap(), json!([]));
    let request =
        json!({"valid_principals": "b, a,b", "critical_options": "source-address=10.0.0.1,10.0.0.2"});
    let signed = mount.issue(request).await.unwrap();
    let serial = u64::from_str_radix(signed["serial_number"].as_str().unwrap(), 16).unwrap();
    let expected = format!(
        "\"r/test\" Serial: {serial} Valid: from 2027-01-15T07:59:30 to 2027-01-15T08:05:00 Principals: a b Critical \
         Options: force-command uptime source-address 10.0.0.1,10.0.0.2 Extensions: permit-pty permit-user-rc"
    );
    assert_eq!(mount.describe(&signed).split_once("Key ID: ").unwrap().1, expected);
}

#[tokio::test]
async fn refuses_what_the_role_does_not_allow() {
    let mount = Mount::start().await;
    let many = Vec::from_iter((0..257).map(|number| number.to_string())).join(",");
    for (role, request, cause) in [
        (json!({"allow_empty_principals": true}), json!({"valid_principals": " , "}), "no principals"),
        (json!({}), json!({"valid_principals": many}), "too many"),
        (json!({}), json!({"valid_principals": "a\0b"}), "control character"),
        (json!({"allowed_users": "ops"}), json!({"valid_principals": "ops,root"}), "root is not a valid"),
        (json!({"allowed_users": "o*"}), json!({}), "ops is not a valid"),
        (json!({}), json!({"cert_type": "host"}), "not allowed by role"),
        (json!({}), json!({"key_id": "other"}), "not allowed by role"),
        (json!({"allow_user_key_ids": true}), json!({"key_id": "a\nb"}), "invalid key_id"),
        (json!({"max_ttl": 60}), json!({"ttl": 61}), "maximum allowed 60"),
        (json!({}), json!({"extensions": {"permit-pty": ""}}), "not on allowed list"),
        (
            json!({"allowed_critical_options": "none"}),
            json!({"critical_options": "force-command=sh"}),
            "not on allowed list",
        ),
        (
            json!({"default_critical_options": {"force-command": "uptime"}}),
            json!({"critical_options": "force-command=sh"}),
            "not on allowed list: [force-command]",
        ),
        (json!({"allowed_user_key_lengths": {"ec": [384]}}), json!({"key_type": "ec"}), "key requirements"),
    ] {
        mount.role(role).await.unwrap();
        assert_invalid(mount.issue(request).await, cause);
    }
    assert_invalid(mount.role(json!({"key_type": "otp"})).await, "one-time passwords");
    assert_invalid(mount.role(json!({"algorithm_signer": "ssh-rsa"})).await, "SHA-1");
    assert_invalid(
        mount.role(json!({"default_user": "{{name}}", "default_user_template": true})).await,
        "invalid template",
    );
    assert!(mount.role(json!({})).await.unwrap().to_string().contains("permit-pty"));
}

#[tokio::test]
async fn identity_values_are_literal() {
    let (mount, template) = (Mount::start().await, "{{identity.entity.name}}");
    let role = json!({"allowed_users": template, "allowed_users_template": true, "default_user": template,
        "default_user_template": true, "allowed_domains": template, "allowed_domains_template": true,
        "allow_host_certificates": true, "allow_bare_domains": true});
    mount.role(role).await.unwrap();
    for value in ["", "*", "ada,root", "????"] {
        mount.host.set_identity(NAME, value);
        assert_invalid(mount.issue(json!({})).await, "principals");
        for (kind, name) in [("user", "root"), ("user", template), ("host", "root"), ("host", value)] {
            assert_invalid(
                mount.issue(json!({"cert_type": kind, "valid_principals": name})).await,
                "principals",
            );
        }
    }
    mount.host.set_identity(NAME, "ada");
    assert!(mount.describe(&mount.issue(json!({})).await.unwrap()).contains("Principals: ada Critical"));
}

#[tokio::test]
async fn lists_of_objects_are_merged() {
    let mount = Mount::start().await;
    let role = json!({"default_extensions": [{"permit-pty": ""}, {"permit-user-rc": null}],
        "default_critical_options": [], "allowed_user_key_lengths": [{"ec": 384}]});
    mount.role(role).await.unwrap();
    let request =
        json!({"key_type": "ec", "key_bits": 384, "critical_options": [{"force-command": "uptime"}]});
    let text = mount.describe(&mount.issue(request).await.unwrap());
    assert!(text.ends_with("force-command uptime Extensions: permit-pty permit-user-rc"), "{text}");
    assert_invalid(mount.issue(json!({"key_type": "ec"})).await, "key requirements");
    for options in [json!(["force-command=uptime"]), json!([{"force-command": ["uptime"]}])] {
        assert_invalid(mount.role(json!({"default_critical_options": options})).await, "expected an object");
    }
}

/// A role is stored as it is returned. This text is from an earlier release.
#[tokio::test]
async fn encoding_is_stable() {
    let stored = concat!(
        r#"{"key_type":"ca","allow_user_certificates":true,"allow_host_certificates":true,"#,
        r#""allowed_users_template":true,"default_user_template":true,"allowed_domains_template":true,"#,
        r#""allow_bare_domains":true,"allow_subdomains":true,"default_extensions_template":true,"#,
        r#""allow_user_key_ids":true,"allow_empty_principals":true,"allowed_users":"a,b","#,
        r#""default_user":"a,b","allowed_domains":"a,b","allowed_extensions":"a,b","#,
        r#""allowed_critical_options":"a,b","default_extensions":{"permit-pty":""},"#,
        r#""default_critical_options":{"force-command":"x"},"allowed_user_key_lengths":{"rsa":[3072]},"#,
        r#""key_id_format":"a,b","algorithm_signer":"rsa-sha2-512","issuer_ref":"a,b","ttl":60,"#,
        r#""max_ttl":600,"not_before_duration":5}"#,
    );
    let mount = Mount::empty();
    mount.write("roles/r", serde_json::from_str(stored).unwrap()).await.unwrap();
    assert_eq!(str::from_utf8(&mount.read("roles/r").await), Ok(stored));
}
