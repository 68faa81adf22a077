//! Records KV mounts in every state, and cubbyholes.

use serde_json::{Value, json};

use super::script::Script;

pub(super) async fn fill(script: &mut Script<'_>) {
    add_mounts(script).await;
    add_disabled_mount(script).await;
    add_cubbyholes(script).await;
}

async fn add_mounts(script: &mut Script<'_>) {
    for (line, body) in [
        ("POST sys/mounts/team/kv", json!({"type": "kv-v2", "description": "Payroll"})),
        ("POST team/kv/config", json!({"max_versions": 7})),
        // The built-in mount has a secret of the same name.
        ("POST team/kv/data/app/config", json!({"data": {"key": "first"}})),
        ("POST team/kv/data/app/config", json!({"data": {"key": "second"}})),
        ("POST sys/mounts/legacy", json!({"type": "kv"})),
        ("POST legacy/app/config", json!({"key": "unversioned"})),
        ("POST sys/mounts/before-move", json!({"type": "kv"})),
        ("POST before-move/app/config", json!({"key": "upgraded and moved"})),
        ("POST sys/mounts/before-move/tune", json!({"options": {"version": "2"}})),
        ("POST sys/remount", json!({"from": "before-move", "to": "moved"})),
    ] {
        script.send(line, body).await;
    }
    for mount in ["team/kv", "legacy", "moved"] {
        script.probe(&format!("GET sys/mounts/{mount}"), Value::Null);
        script.probe(&format!("GET secrets/app/config?mount={mount}"), Value::Null);
    }
    for line in [
        "GET team/kv/config",
        "GET team/kv/data/app/config?version=1",
        "GET team/kv/metadata/app/config",
        "GET legacy/app/config",
        "GET legacy/app?list=true",
        "GET moved/data/app/config",
    ] {
        script.probe(line, Value::Null);
    }
    // A stored role that reads `*` must stay within the built-in mount.
    script.probe_as("reader", "GET secrets/app/config?mount=team/kv", Value::Null);
    script.probe_as("reader", "GET legacy/app/config", Value::Null);
}

async fn add_disabled_mount(script: &mut Script<'_>) {
    script.send("POST sys/mounts/disabled", json!({"type": "kv"})).await;
    script.send("POST disabled/note", json!({"key": "recoverable"})).await;
    script.send("DELETE sys/mounts/disabled", Value::Null).await;
    let disabled = script.send("GET sys/deleted-mounts?list=true", Value::Null).await;
    let id = disabled["keys"][0].as_str().unwrap();
    script.probe("GET secrets/note?mount=disabled", Value::Null);
    script.probe_once("admin", &format!("POST sys/deleted-mounts/{id}"), json!({"path": "recovered"}));
    script.probe_once("admin", "GET recovered/note", Value::Null);
}

async fn add_cubbyholes(script: &mut Script<'_>) {
    for token in ["owner", "orphan"] {
        script.send_as(token, "POST cubbyhole/note", json!({"written_by": token})).await;
    }
    for token in ["owner", "orphan", "admin"] {
        script.probe_as(token, "GET cubbyhole/note", Value::Null);
    }
}
