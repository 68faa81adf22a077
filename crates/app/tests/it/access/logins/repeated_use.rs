//! A credential that was accepted before is held to every rule again, although its verification is cached.

use hyperion_vault_app::access::authentication::PresentedToken;
use hyperion_vault_app::state::grants::ScanCache;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::table::restore::{EndedRestore, Restore};

use super::*;
use crate::fixtures::disk::{Table, put};
use crate::state::sealed_records::replace_key;

const SECRET_ID: &str = "a-custom-secret-id-of-the-role";

impl Fixture {
    /// Logs in a new user, and uses the token twice. Returns the token and its accessor.
    async fn used_token(&self, mut settings: Value) -> (String, Accessor) {
        let mounted = self.enable("people", AuthMethod::UserPass);
        settings["password"] = json!("right");
        self.write("people/users/ada", settings).await;
        let login = self.log_in_as(&mounted, "ada", "right").await.unwrap();
        assert!(self.is_admitted(&login.token) && self.is_admitted(&login.token));
        (login.token.to_string(), login.row.grant.accessor)
    }

    /// Creates a role and a secret ID that lasts a minute, and logs in twice.
    async fn used_secret_id(&self) {
        self.enable("approle", AuthMethod::AppRole);
        self.write("approle/role/app", json!({"secret_id_ttl": 60})).await;
        self.write("approle/role/app/role-id", json!({"role_id": "the role ID"})).await;
        self.write("approle/role/app/custom-secret-id", json!({"secret_id": SECRET_ID})).await;
        assert!(self.accepts_secret_id().await && self.accepts_secret_id().await);
    }

    async fn accepts_secret_id(&self) -> bool {
        let mounted = self.logins.mounted("approle").unwrap().unwrap();
        self.log_in(&mounted, json!({"role_id": "the role ID", "secret_id": SECRET_ID})).await.is_ok()
    }

    fn change_rows(&self, change: impl FnOnce(&mut Table)) {
        let mut rows = self.env.disk.rows();
        change(&mut rows);
        self.env.disk.overwrite(rows);
    }

    fn advance(&self, seconds: u64) {
        self.change_rows(|rows| {
            edit(rows, b"\x01clock", |now: &mut Timestamp| *now = now.plus(Seconds::new(seconds)))
        });
    }
}

fn remove_table(rows: &mut Table, table: Tag) {
    let before = rows.len();
    rows.retain(|key, _| key[0] != table as u8);
    assert!(rows.len() < before, "the table was empty");
}

#[tokio::test]
async fn checks_address_and_expiry() {
    let fixture = Fixture::new().await;
    let (token, _) = fixture.used_token(json!({"token_ttl": 60, "token_bound_cidrs": CLIENT})).await;
    assert!(
        fixture
            .node
            .access
            .reauthenticate(&PresentedToken::new(token.as_bytes()), [127, 0, 0, 2].into())
            .is_err()
    );
    fixture.advance(59);
    assert!(fixture.is_admitted(&token));
    fixture.advance(1);
    assert!(!fixture.is_admitted(&token));
}

#[tokio::test]
async fn counts_every_use() {
    let fixture = Fixture::new().await;
    let (token, _) = fixture.used_token(json!({"token_num_uses": 2})).await;
    for _ in 0..2 {
        assert!(fixture.is_admitted(&token));
        assert!(
            fixture
                .node
                .access
                .count_use(Some(&PresentedToken::new(token.as_bytes())), CLIENT)
                .await
                .unwrap()
                .is_some()
        );
    }
    assert!(!fixture.is_admitted(&token));
}

#[tokio::test]
async fn grace_period_after_restore_ends() {
    for lost in [Tag::ClusterSettings, Tag::Identities] {
        let fixture = Fixture::new().await;
        let (token, accessor) = fixture.used_token(json!({"token_ttl": 10_000})).await;
        fixture.change_rows(|rows| remove_table(rows, lost));
        assert!(!fixture.is_admitted(&token));
        fixture.change_rows(|rows| {
            let by = TokenName::parse(&accessor.to_string()).unwrap();
            let last = Some(EndedRestore { id: [1; 16], at: meta::clock(rows).unwrap(), by });
            put(rows, b"\x01restore", &Restore { last, ..Restore::default() });
        });
        assert!(fixture.is_admitted(&token) && fixture.is_admitted(&token));
        fixture.advance(3_600);
        assert!(!fixture.is_admitted(&token));
    }
}

#[tokio::test]
async fn secret_id_expires() {
    let fixture = Fixture::new().await;
    fixture.used_secret_id().await;
    fixture.advance(59);
    assert!(fixture.accepts_secret_id().await);
    fixture.advance(1);
    assert!(!fixture.accepts_secret_id().await);
}

#[tokio::test]
async fn login_sees_changes_to_its_role() {
    for (path, change) in [
        ("approle/role/app", json!({"secret_id_bound_cidrs": "192.0.2.0/24"})),
        ("approle/role/app/role-id", json!({"role_id": "another"})),
        ("approle/role/app/secret-id/destroy", json!({"secret_id": SECRET_ID})),
    ] {
        let fixture = Fixture::new().await;
        fixture.used_secret_id().await;
        fixture.write(path, change).await;
        assert!(!fixture.accepts_secret_id().await, "{path}");
    }
}

#[tokio::test]
async fn login_detects_an_altered_entity() {
    let fixture = Fixture::new().await;
    fixture.used_secret_id().await;
    fixture.change_rows(|rows| {
        let key = rows.keys().find(|key| key[0] == Tag::Identities as u8).unwrap().clone();
        edit(rows, &key, |stored: &mut StoredIdentity| stored.identity.expires ^= true);
    });
    assert!(!fixture.accepts_secret_id().await);
}

/// The rows that are put back are exactly those from which the token was verified.
#[tokio::test]
async fn rows_of_a_retired_key_are_refused() {
    let fixture = Fixture::new().await;
    let (token, _) = fixture.used_token(json!({})).await;
    let old = fixture.env.disk.rows();
    replace_key(&fixture.env, &fixture.node).await;
    fixture.change_rows(|rows| rows.extend(old.into_iter().filter(|(key, _)| key[0] != Tag::Meta as u8)));
    assert!(!fixture.is_admitted(&token));
}

#[tokio::test]
async fn list_of_auth_methods_follows_their_rows() {
    let fixture = Fixture::new().await;
    let node = &fixture.node;
    let settings = Arc::new(ClusterSettings::new(Arc::clone(&node.replica), Arc::clone(&node.grants)));
    let mounts = AuthMounts::new(Arc::clone(&node.replica), settings, Arc::new(TestEntropy));
    let is_listed = || [(); 2].map(|()| mounts.logins().unwrap().iter().any(|it| it.name == "people"));
    assert_eq!(is_listed(), [false; 2]);
    fixture.enable("people", AuthMethod::UserPass);
    assert_eq!(is_listed(), [true; 2]);
    let intact = fixture.env.disk.rows();
    let key =
        intact.keys().find(|key| key[0] == Tag::ClusterSettings as u8 && key[1..].starts_with(b"people"));
    let wrong = node.grants.mac(&[]).unwrap();
    fixture.change_rows(|rows| edit(rows, key.unwrap(), |row: &mut StoredSetting| row.mac = wrong));
    assert_eq!(is_listed(), [false; 2]);
    fixture.env.disk.overwrite(intact);
    assert_eq!(is_listed(), [true; 2]);
    fixture.change_rows(|rows| remove_table(rows, Tag::ClusterSettings));
    assert_eq!(is_listed(), [false; 2]);
}

#[tokio::test]
async fn node_without_the_new_key_keeps_no_scan() {
    let env = TestEnv::new();
    let current = env.started().await;
    let lagging = env.node();
    lagging.bootstrap().run().await.unwrap();
    replace_key(&env, &current).await;
    for (node, is_kept) in [(current, true), (lagging, false)] {
        let cache = ScanCache::<(), bool>::default();
        let get =
            || cache.get_or_load((), &node.replica.view(), &node.grants, |_| Ok(true), |_| true).unwrap();
        assert_eq!(Arc::ptr_eq(&get(), &get()), is_kept);
    }
}
