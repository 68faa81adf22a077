//! Records a node with branch keys that was killed right after a rewind of cluster time, with revocations still queued.

use std::fs;
use std::path::Path;

use reqwest::Method;
use serde_json::{Value, json};

use super::{manifest, script, time_in};
use crate::backup::backup;
use crate::engines::{create_token, mount, send};
use crate::released::branch_keys;
use crate::released::exchange::Exchange;
use crate::released::rewound::{BACKUP, assert_continues};
use crate::released::stored::{Manifest, pack, ready, set_clock, unpack};
use crate::vault::{ADMIN, Vault};

pub(super) async fn record(release: &Path) {
    let mut manifest = manifest(&[(branch_keys::SETTING, "true")]);
    let mut vault = manifest.vault(&[("VAULT_ROTATION_ENABLED", "true")]);
    vault.resume();
    ready(&vault).await;
    fill(&vault, &mut manifest).await;
    let lasting = lease(&vault, &mut manifest, false).await;
    let requested = lease(&vault, &mut manifest, true).await;
    fs::write(release.join(BACKUP), backup(&vault).await).unwrap();

    restart(&mut vault, "5 hours").await;
    manifest.tokens.insert("misdated".to_owned(), create_token(&vault, ADMIN, json!({"ttl": "1h"})).await);
    let automatic = json!({"name": "during", "kind": "automatic", "rotation_interval_secs": 86_400});
    vault.expect(Method::POST, "/v1/secrets", automatic, 201).await;
    // The rewind queues it with the command that a node without the KMS uses.
    lease(&vault, &mut manifest, true).await;

    vault.set("VAULT_ROTATION_ENABLED", "false");
    // Rounded up, or the first leases could be dated in the future too.
    restart(&mut vault, "1 second").await;
    assert_eq!(
        vault.expect(Method::POST, "/v1/admin/cluster/time/rewind", Value::Null, 200).await["leases"],
        1
    );
    send(&vault, ADMIN, "POST sys/leases/revoke", json!({"lease_id": requested, "sync": false}), 202).await;
    vault.kill();
    pack(release, "rewound", &vault);

    manifest.clock = Some(time_in("2 seconds"));
    let mut opened = manifest.vault(&[]);
    unpack(release, "rewound", &opened);
    opened.resume();
    ready(&opened).await;
    manifest.exchanges = script::record(&manifest.client(&opened), &probes(&manifest, &lasting)).await;
    manifest.write(release, "rewound");
    assert_continues(release, &manifest, &mut opened).await;
}

async fn fill(vault: &Vault, manifest: &mut Manifest) {
    branch_keys::wait_for_key_after(vault, &Value::Null).await;
    let secret = json!({"name": "before", "kind": "manual", "value": "the jump"});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    mount(vault, "pki", "pki").await;
    let root = json!({"common_name": "Root", "key_type": "ec", "ttl": "700h"});
    send(vault, ADMIN, "POST pki/root/generate/internal", root, 200).await;
    let role = json!({"allow_any_name": true, "key_type": "ec", "ttl": "48h", "generate_lease": true});
    send(vault, ADMIN, "POST pki/roles/web", role, 200).await;
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    for (name, ttl) in [("lasting", "48h"), ("overtaken", "1h")] {
        manifest.tokens.insert(name.to_owned(), create_token(vault, ADMIN, json!({"ttl": ttl})).await);
    }
}

/// Returns the ID of a new certificate's lease.
async fn lease(vault: &Vault, manifest: &mut Manifest, will_be_queued: bool) -> Value {
    let mut issued = send(vault, ADMIN, "POST pki/issue/web", json!({"common_name": "shop"}), 200).await;
    manifest.leased.insert(issued["data"]["serial_number"].as_str().unwrap().to_owned(), will_be_queued);
    issued["lease_id"].take()
}

async fn restart(vault: &mut Vault, offset: &str) {
    vault.kill();
    set_clock(vault, &time_in(offset));
    vault.resume();
    ready(vault).await;
}

fn probes(manifest: &Manifest, lease: &Value) -> Vec<Exchange> {
    let reads = ["/v1/secrets", "/v1/secrets/during", "/v1/versions/during", "/v1/admin/kms/status"]
        .map(Exchange::get);
    let lookup = Exchange::post("/v1/sys/leases/lookup", json!({"lease_id": lease}));
    let by_admin = reads.into_iter().chain([lookup]).map(|probe| probe.with_token("admin"));
    by_admin
        .chain(manifest.tokens.keys().map(|name| Exchange::get("/v1/secrets/before").with_token(name)))
        .collect()
}
