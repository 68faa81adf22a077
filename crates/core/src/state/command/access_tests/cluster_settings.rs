//! Tests for storing, validating and counting cluster settings and secret IDs.

use super::*;
use crate::auth::{
    AppRole, AppRoleId, AuthMethod, AuthMount, AuthName, ClusterSetting, Group, SecretIdGrant, SettingKind,
    TokenRole, TokenSettings,
};
use crate::limits::{CLUSTER_SETTING_BYTES_MAX, CLUSTER_SETTINGS_MAX, SECRET_IDS_MAX};
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::{access_counts, secret_ids};
use crate::time::Seconds;

pub(super) fn name(text: &str) -> AuthName {
    AuthName::parse(text).unwrap()
}

pub(super) fn app_role(id: u8, role_id: &str) -> ClusterSetting {
    ClusterSetting::AppRole(AppRole {
        fallback: None,
        id: AppRoleId::from_bytes([id; 16]),
        role_id: name(role_id),
        needs_secret_id: true,
        token: TokenSettings::default(),
        secret_id_ttl: None,
        secret_id_uses_max: None,
        secret_id_allowed_ips: None,
    })
}

/// Returns a non-expiring secret ID for role 1, derived from `byte`.
pub(super) fn secret_id(byte: u8) -> SecretIdGrant {
    SecretIdGrant {
        requested_ttl: None,
        sealed: None,
        role: AppRoleId::from_bytes([1; 16]),
        accessor: accessor(byte),
        fingerprint: fingerprint(byte),
        created_at: Timestamp::from_unix_ms(1_000_000),
        metadata: TokenMetadata::default(),
        expires_at: None,
        uses_max: None,
        allowed_ips: None,
        token_allowed_ips: None,
    }
}

/// Returns a fake MAC that, like a real one, differs between settings.
fn mac_for(mount: &str, called: &str, setting: &ClusterSetting) -> GrantMac {
    let mac_input = cluster_settings::mac_input(&name(mount), &name(called), setting);
    GrantMac::from_bytes(*TokenFingerprint::of(&mac_input.unwrap()).as_bytes())
}

impl Vault {
    fn set(
        &mut self,
        mount: &str,
        called: &str,
        setting: ClusterSetting,
        replaces: Option<&ClusterSetting>,
    ) -> Result<Effect, Refusal> {
        let (mac, replaces) =
            (mac_for(mount, called, &setting), replaces.map(|old| mac_for(mount, called, old)));
        let (mount, name) = (name(mount), name(called));
        self.run(Command::PutClusterSetting(PutClusterSetting { mount, name, setting, mac, replaces }))
    }

    fn setting(&self, mount: &str, kind: SettingKind, called: &str) -> Option<StoredSetting> {
        cluster_settings::get(&self.visible_rows(), &name(mount), kind, &name(called)).unwrap()
    }

    fn add_secret_id(&mut self, grant: SecretIdGrant) -> Result<Effect, Refusal> {
        let (mount, role) = (name("approle"), name("app"));
        self.run(Command::AddSecretId(AddSecretId { mount, role, grant, mac: MAC, owner: None }))
    }

    /// Logs in with a secret ID. The issued token's accessor is derived from `token`.
    pub(super) fn log_in(&mut self, secret_id: u8, token: u8) -> Result<ServiceToken, Refusal> {
        self.service_token(Command::LoginWithSecretId(LoginWithSecretId {
            mount: name("approle"),
            role: name("app"),
            role_id: AppRoleId::from_bytes([1; 16]),
            accessor: accessor(secret_id),
            issue: IssueServiceToken {
                grant: grant(accessor(token)),
                mac: MAC,
                entity_change: None,
                charge: None,
            },
        }))
    }

    pub(super) fn with_app_role() -> Vault {
        let mut vault = Vault::new();
        vault.set("approle", "app", app_role(1, "id"), None).unwrap();
        vault
    }
}

#[test]
fn prevents_lost_updates() {
    let mut vault = Vault::new();
    let one = ClusterSetting::TokenRole(TokenRole::default());
    let other = ClusterSetting::TokenRole(TokenRole { is_orphan: true, ..TokenRole::default() });
    vault.set("token", "ci", one.clone(), None).unwrap();
    assert_eq!(vault.set("token", "ci", other.clone(), None), Err(Refusal::ClusterSettingChanged));
    vault.set("token", "ci", other.clone(), Some(&one)).unwrap();
    assert_eq!(vault.set("token", "ci", other.clone(), Some(&one)), Err(Refusal::ClusterSettingChanged));
    let found = vault.setting("token", SettingKind::TokenRole, "ci").unwrap();
    assert_eq!((&found.setting, found.mac), (&other, mac_for("token", "ci", &other)));
    assert_eq!(found.mac_input(), cluster_settings::mac_input(&name("token"), &name("ci"), &other));
    let delete =
        DeleteClusterSetting { mount: name("token"), kind: SettingKind::TokenRole, name: name("ci") };
    vault.run(Command::DeleteClusterSetting(delete.clone())).unwrap();
    assert_eq!(vault.run(Command::DeleteClusterSetting(delete)), Err(Refusal::ClusterSettingNotFound));
    assert_eq!(vault.access_rows(), Table::new());
}

#[test]
fn scopes_names_by_mount_and_kind() {
    let mut vault = Vault::with_app_role();
    vault.set("approle", "app", ClusterSetting::Group(Group::default()), None).unwrap();
    vault.set("approle/x", "app", app_role(2, "id"), None).unwrap();
    let seen = vault.visible_rows();
    let page = cluster_settings::page(&seen, &name("approle"), SettingKind::AppRole, None, 9).unwrap();
    assert_eq!(page.len(), 1);
    assert_eq!(page, [vault.setting("approle", SettingKind::AppRole, "app").unwrap()]);
    let next = cluster_settings::page(&seen, &name("approle"), SettingKind::AppRole, Some(&name("app")), 9);
    assert_eq!(next, Ok(vec![]));
}

#[test]
fn role_ids_are_unique() {
    let mut vault = Vault::with_app_role();
    assert_eq!(vault.set("approle", "other", app_role(2, "id"), None), Err(Refusal::RoleIdTaken));
    vault.set("approle", "app", app_role(1, "new"), Some(&app_role(1, "id"))).unwrap();
    vault.set("approle", "other", app_role(2, "id"), None).unwrap();
    let found = |role_id| {
        cluster_settings::by_role_id(&vault.visible_rows(), &name("approle"), &name(role_id)).unwrap()
    };
    assert_eq!(found("new").unwrap().name, name("app"));
    assert_eq!(found("id").unwrap().name, name("other"));
    assert_eq!(found("none"), None);
}

#[test]
fn login_consumes_secret_id_atomically() {
    let mut vault = Vault::with_app_role();
    vault.add_secret_id(SecretIdGrant { uses_max: Some(2), ..secret_id(1) }).unwrap();
    assert_eq!(vault.add_secret_id(secret_id(1)), Err(Refusal::SecretIdExists));
    vault.log_in(1, 1).unwrap();
    assert_eq!(vault.log_in(1, 1), Err(Refusal::TokenKnown));
    vault.log_in(1, 2).unwrap();
    assert_eq!(vault.log_in(1, 3), Err(Refusal::SecretIdGone));
    assert_eq!([1, 2, 3].map(|byte| vault.counts(accessor(byte))), [true, true, false]);
    assert_eq!(access_counts::get(&vault.visible_rows()).unwrap().secret_ids, 0);

    let expires_at = Some(vault.now().plus(Seconds::new(5)));
    vault.add_secret_id(SecretIdGrant { expires_at, ..secret_id(2) }).unwrap();
    vault.log_in(2, 4).unwrap();
    vault.now_ms += 5_000;
    assert_eq!(vault.log_in(2, 5), Err(Refusal::SecretIdGone));
    vault.sweep();
    assert_eq!(access_counts::get(&vault.visible_rows()).unwrap().secret_ids, 0);
}

/// If accepted as a token, a secret ID would grant every operation that needs no policy.
#[test]
fn secret_id_is_not_a_token() {
    let mut vault = Vault::with_app_role();
    vault.add_secret_id(secret_id(5)).unwrap();
    assert_eq!(vault.authenticate(fingerprint(5)), Err(BearerRefusal::Unknown));
}

#[test]
fn recreated_role_rejects_old_secret_ids() {
    let mut vault = Vault::with_app_role();
    vault.add_secret_id(secret_id(1)).unwrap();
    let delete =
        DeleteClusterSetting { mount: name("approle"), kind: SettingKind::AppRole, name: name("app") };
    vault.run(Command::DeleteClusterSetting(delete)).unwrap();
    assert_eq!(vault.log_in(1, 1), Err(Refusal::SecretIdGone));
    assert_eq!(vault.backup().iter().filter(|record| matches!(record, ContentRecord::Access(_))).count(), 0);
    vault.set("approle", "app", app_role(2, "id"), None).unwrap();
    assert_eq!(vault.log_in(1, 1), Err(Refusal::SecretIdGone));
    assert_eq!(vault.add_secret_id(secret_id(2)), Err(Refusal::ClusterSettingNotFound));
    vault.sweep();
    assert_eq!(access_counts::get(&vault.visible_rows()).unwrap().secret_ids, 0);
}

#[test]
fn deleting_mount_removes_settings() {
    let mut vault = Vault::new();
    vault.set("jwt", "b", ClusterSetting::Group(Group::default()), None).unwrap();
    let rows = vault.access_rows();
    let mount = AuthMount {
        method: AuthMethod::AppRole,
        accessor: accessor(1),
        description: text("machines"),
        default_ttl: None,
        max_ttl: None,
        inert: None,
        former_paths: None,
    };
    vault.set("approle", "", ClusterSetting::Mount(mount), None).unwrap();
    for number in 0..SWEPT_ACCESS_MAX + 5 {
        vault.set("approle", &number.to_string(), ClusterSetting::Group(Group::default()), None).unwrap();
    }
    let delete = Command::DeleteAuthMount(DeleteAuthMount { mount: name("approle") });
    assert_eq!(vault.run(delete.clone()), Ok(Effect::Swept(SWEPT_ACCESS_MAX as u64)));
    assert_eq!(
        vault.setting("approle", SettingKind::Mount, ""),
        None,
        "the mount must no longer allow logins"
    );
    assert_eq!(vault.run(delete), Ok(Effect::Swept(6)));
    assert_eq!(vault.access_rows(), rows);
}

#[test]
fn enforces_setting_and_secret_id_limits() {
    let mut vault = Vault::with_app_role();
    let names = vec![RoleName::parse(&"x".repeat(128)).unwrap(); CLUSTER_SETTING_BYTES_MAX / 128];
    let large = ClusterSetting::Group(Group { roles: names, ..Group::default() });
    assert_eq!(vault.set("jwt", "a", large, None), Err(Refusal::TooManyClusterSettings));
    access_counts::change(&mut vault.rows, |counts| {
        (counts.cluster_settings, counts.secret_ids) = (CLUSTER_SETTINGS_MAX, SECRET_IDS_MAX);
    })
    .unwrap();
    let small = ClusterSetting::Group(Group::default());
    assert_eq!(vault.set("jwt", "a", small, None), Err(Refusal::TooManyClusterSettings));
    vault.set("approle", "app", app_role(1, "new"), Some(&app_role(1, "id"))).unwrap();
    assert_eq!(vault.add_secret_id(secret_id(1)), Err(Refusal::TooManySecretIds));
}

#[test]
fn restore_keeps_secret_ids_revoked() {
    for revive in [false, true] {
        let mut vault = Vault::with_app_role();
        vault.add_secret_id(secret_id(1)).unwrap();
        vault.add_secret_id(secret_id(2)).unwrap();
        let (rows, backup) = (vault.access_rows(), vault.backup());
        vault.add_secret_id(SecretIdGrant { uses_max: Some(1), ..secret_id(3) }).unwrap();
        let role = AppRoleId::from_bytes([1; 16]);
        vault.run(Command::RemoveSecretId(RemoveSecretId { role, accessor: accessor(1) })).unwrap();
        vault.set("approle", "app", app_role(1, "new"), Some(&app_role(1, "id"))).unwrap();
        vault.restore(backup, revive, fingerprint(0)).unwrap();
        let existing = [1, 2, 3]
            .map(|byte| secret_ids::get(&vault.visible_rows(), role, &accessor(byte)).unwrap().is_some());
        assert_eq!(existing, [revive, true, false]);
        assert_eq!(vault.access_rows() == rows, revive);
        assert!(
            cluster_settings::by_role_id(&vault.visible_rows(), &name("approle"), &name("id"))
                .unwrap()
                .is_some()
        );
    }
}
