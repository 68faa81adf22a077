//! Roles whose names differ only in case, which earlier releases could store.

use hyperion_vault_auth::Verb;
use hyperion_vault_core::auth::{AuthMethod, ClusterSetting, KubernetesRole};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::PutClusterSetting;
use serde_json::json;

use super::{Fixture, admin, auth_name};

#[tokio::test]
async fn exact_name_wins_and_an_ambiguous_one_is_refused() {
    let fixture = Fixture::new().await;
    fixture.enable("pods", AuthMethod::Kubernetes);
    for name in ["Shop", "shop", "SHOPS"] {
        let (setting, mac) = (
            ClusterSetting::KubernetesRole(KubernetesRole::default()),
            fixture.node.grants.mac(&[]).unwrap(),
        );
        let mut put = PutClusterSetting {
            mount: auth_name("pods"),
            name: auth_name(name),
            setting,
            mac,
            replaces: None,
        };
        put.mac = fixture.node.grants.mac(&put.mac_input().unwrap()).unwrap();
        fixture
            .node
            .replica
            .change(Command::PutClusterSetting(put), &mut fixture.node.audit_context())
            .await
            .unwrap();
    }
    let stored = |name: &str| fixture.logins.stored_path(Verb::Read, &format!("pods/role/{name}")).unwrap();
    assert_eq!(
        ["Shop", "shop", "shops"].map(stored),
        ["pods/role/Shop", "pods/role/shop", "pods/role/SHOPS"]
    );
    let refused = fixture.call(&admin(), Verb::Delete, "pods/role/SHOP", json!({})).await.err().unwrap();
    assert!(refused.to_string().contains("only in case"), "{refused}");
    fixture.call(&admin(), Verb::Delete, "pods/role/shop", json!({})).await.unwrap();
    assert_eq!(stored("SHOP"), "pods/role/Shop");
}
