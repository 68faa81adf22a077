//! Golden encodings of access commands and rows, which all later builds must be able to read.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster_settings::{app_role, name, secret_id};
use super::*;
use crate::auth::{
    AppRoleId, AuthMethod, AuthMount, CertificateRole, ClusterSetting, Group, GuardedBytes, JwtConfig,
    JwtKeys, JwtRole, KubernetesConfig, KubernetesRole, SecretIdGrant, SecretsMount, SettingKind, TokenRole,
    TokenSettings, User,
};
use crate::history::VersionsMax;
use crate::state::table::one_time::OneTimeResponse;
use crate::time::Seconds;

/// Returns every access command, ordered so that all succeed and every table is populated.
pub(super) fn commands() -> Vec<Command> {
    [policies(), service_tokens(), one_time_responses(), settings_put(), secret_ids()].concat()
}

fn policies() -> Vec<Command> {
    let policy = |text: &str| PutPolicy {
        sealed: None,
        allows_slashes: None,
        name: policy_name(text),
        text: format!("# {text}"),
        mac: MAC,
    };
    vec![
        Command::PutPolicy(policy("app")),
        Command::PutPolicy(policy("old")),
        Command::DeletePolicy(DeletePolicy { name: policy_name("old") }),
    ]
}

fn service_tokens() -> Vec<Command> {
    let at = Some(Timestamp::from_unix_ms(9_000_000));
    let issue = |grant| {
        Command::IssueServiceToken(IssueServiceToken { grant, mac: MAC, entity_change: None, charge: None })
    };
    let full = TokenGrant {
        roles: vec![RoleName::parse("ops").unwrap()],
        metadata: TokenMetadata::parse([("k", "v")]).unwrap(),
        expires_at: at,
        ttl: Some(Seconds::new(8_000)),
        explicit_max_ttl: Some(Seconds::new(9_000)),
        period: Some(Seconds::new(60)),
        parent: Some(TokenParent::Named(fingerprint(0))),
        allowed_ips: Some(vec!["10.0.0.0/8".to_owned()]),
        token_role: Some(name("ci")),
        groups: None,
        max_ttl: None,
        ..grant(accessor(1))
    };
    let counted = TokenGrant {
        uses_max: Some(5),
        is_login: true,
        parent: Some(TokenParent::Service(accessor(1))),
        ..grant(accessor(2))
    };
    let renew =
        RenewServiceToken { accessor: accessor(1), expires_at: Timestamp::from_unix_ms(8_000_000), mac: MAC };
    vec![
        issue(full),
        issue(counted),
        issue(TokenGrant { expires_at: at, ..grant(accessor(3)) }),
        issue(TokenGrant { parent: Some(TokenParent::Service(accessor(3))), ..grant(accessor(4)) }),
        Command::RenewServiceToken(renew),
        Command::UseServiceToken(UseServiceToken { accessor: accessor(2) }),
        Command::SweepAccess(SweepAccess {}),
        Command::RevokeServiceToken(RevokeServiceToken::new(accessor(3))),
    ]
}

fn one_time_responses() -> Vec<Command> {
    let response = |code| OneTimeResponse {
        fingerprint: fingerprint(code),
        accessor: accessor(code),
        sealed: vec![code; 8],
        created_at: Timestamp::from_unix_ms(1_000_000),
        expires_at: Timestamp::from_unix_ms(9_000_000),
        path: text("auth/token/create"),
        created_by: text("ops"),
        wrapped_accessor: Some(accessor(1)),
        owner: None,
        makers: None,
        secret: None,
    };
    vec![
        Command::PutOneTime(PutOneTime { response: response(1), replaces: None }),
        Command::PutOneTime(PutOneTime { response: response(2), replaces: Some(fingerprint(1)) }),
        Command::PutOneTime(PutOneTime { response: response(3), replaces: None }),
        Command::TakeOneTime(TakeOneTime { fingerprint: fingerprint(3) }),
    ]
}

fn settings_put() -> Vec<Command> {
    let put = |(mount, called, setting)| {
        let (mount, name) = (name(mount), name(called));
        Command::PutClusterSetting(PutClusterSetting { mount, name, setting, mac: MAC, replaces: None })
    };
    settings().into_iter().map(put).collect()
}

fn secret_ids() -> Vec<Command> {
    let add = |grant| {
        let (mount, role) = (name("approle"), name("app"));
        Command::AddSecretId(AddSecretId { mount, role, grant, mac: MAC, owner: None })
    };
    let ips = Some(vec!["::1".to_owned()]);
    let metadata = TokenMetadata::parse([("k", "v")]).unwrap();
    let limited = SecretIdGrant {
        uses_max: Some(3),
        metadata,
        expires_at: Some(Timestamp::from_unix_ms(9_000_000)),
        allowed_ips: ips.clone(),
        token_allowed_ips: ips,
        ..secret_id(1)
    };
    let role = AppRoleId::from_bytes([1; 16]);
    vec![
        add(limited),
        add(secret_id(2)),
        Command::RemoveSecretId(RemoveSecretId { role, accessor: accessor(2) }),
        Command::LoginWithSecretId(LoginWithSecretId {
            mount: name("approle"),
            role: name("app"),
            role_id: role,
            accessor: accessor(1),
            issue: IssueServiceToken {
                grant: grant(accessor(5)),
                mac: MAC,
                entity_change: None,
                charge: None,
            },
        }),
        Command::DeleteClusterSetting(DeleteClusterSetting {
            mount: name("jwt"),
            kind: SettingKind::Group,
            name: name("gone"),
        }),
        Command::DeleteAuthMount(DeleteAuthMount { mount: name("old") }),
    ]
}

/// Returns one fully populated setting of each kind.
fn settings() -> Vec<(&'static str, &'static str, ClusterSetting)> {
    let token = token_settings();
    let mut app = app_role(1, "role-id");
    if let ClusterSetting::AppRole(role) = &mut app {
        (role.secret_id_ttl, role.secret_id_uses_max) = (Some(Seconds::new(60)), Some(3));
        role.secret_id_allowed_ips = Some(single_item_list("::1"));
    }
    let config = |keys, secret: &[u8]| JwtConfig {
        keys,
        algorithms: single_item_list("ES256"),
        ca_pem: Some("pem".to_owned()),
        bound_issuer: Some("https://issuer.example".to_owned()),
        default_role: Some(name("ci")),
        client_id: Some("vault".to_owned()),
        client_secret: Some(GuardedBytes::new(secret.to_vec())),
        inert: None,
    };
    let group = Group { policies: some_policies(), roles: some_roles(), policy_roles: None };
    vec![
        ("jwt", "", ClusterSetting::Mount(mount())),
        ("token", "ci", ClusterSetting::TokenRole(token_role(&token))),
        ("approle", "app", app),
        (
            "jwt",
            "",
            ClusterSetting::JwtConfig(config(JwtKeys::Jwks("https://issuer.example/keys".to_owned()), &[1])),
        ),
        (
            "gitlab",
            "",
            ClusterSetting::JwtConfig(config(JwtKeys::Discovery("https://gitlab.example".to_owned()), &[2])),
        ),
        ("old", "", ClusterSetting::JwtConfig(config(JwtKeys::Public(single_item_list("pem")), &[3]))),
        ("jwt", "ci", ClusterSetting::JwtRole(jwt_role(&token))),
        ("kubernetes", "", ClusterSetting::KubernetesConfig(kubernetes())),
        ("kubernetes", "app", ClusterSetting::KubernetesRole(kubernetes_role(&token))),
        ("userpass", "bob", ClusterSetting::User(user(&token))),
        ("cert", "app", ClusterSetting::CertificateRole(certificate(&token))),
        ("jwt", "team", ClusterSetting::Group(group.clone())),
        ("jwt", "gone", ClusterSetting::Group(group)),
        ("secret", "", ClusterSetting::SecretsMount(secrets_mount())),
    ]
}

fn single_item_list(text: &str) -> Vec<String> {
    vec![text.to_owned()]
}

fn some_policies() -> PolicyNames {
    PolicyNames::new([policy_name("app")]).unwrap()
}

fn some_roles() -> Vec<RoleName> {
    vec![RoleName::parse("ops").unwrap()]
}

fn token_settings() -> TokenSettings {
    let ttl = Some(Seconds::new(60));
    TokenSettings {
        inert: None,
        policies: some_policies(),
        roles: some_roles(),
        no_default_policy: true,
        ttl,
        max_ttl: ttl,
        explicit_max_ttl: ttl,
        period: ttl,
        uses_max: Some(2),
        allowed_ips: Some(single_item_list("::1")),
        token_type: Some(text("service")),
        project: None,
        policy_roles: None,
    }
}

fn token_role(token: &TokenSettings) -> TokenRole {
    TokenRole {
        allowed_policies: some_policies(),
        allowed_policies_glob: some_policies(),
        disallowed_policies: some_policies(),
        disallowed_policies_glob: some_policies(),
        is_orphan: true,
        is_renewable: true,
        path_suffix: Some(text("ci")),
        entity_aliases: None,
        token: token.clone(),
    }
}

fn jwt_role(token: &TokenSettings) -> JwtRole {
    JwtRole {
        is_interactive: true,
        user_claim: "sub".to_owned(),
        bound_audiences: single_item_list("vault"),
        bound_claims: BTreeMap::from([("ref".to_owned(), single_item_list("main"))]),
        bound_claims_are_globs: true,
        claim_mappings: BTreeMap::from([("ref".to_owned(), "branch".to_owned())]),
        token: token.clone(),
        bound_subject: Some("repo:org/app".to_owned()),
        groups_claim: Some("groups".to_owned()),
        allowed_redirect_uris: Some(single_item_list("https://vault.example/ui/signed-in")),
        scopes: Some(single_item_list("profile")),
        clock_skew: None,
        inert: None,
    }
}

fn kubernetes() -> KubernetesConfig {
    KubernetesConfig {
        host: "https://cluster.example".to_owned(),
        no_local_ca: true,
        ca_pem: Some("pem".to_owned()),
        reviewer_jwt: Some(GuardedBytes::new(vec![1, 2])),
        inert: None,
    }
}

fn kubernetes_role(token: &TokenSettings) -> KubernetesRole {
    KubernetesRole {
        service_accounts: single_item_list("app"),
        namespaces: single_item_list("*"),
        token: token.clone(),
        audience: Some("vault".to_owned()),
        namespace_selector: None,
        inert: None,
    }
}

fn user(token: &TokenSettings) -> User {
    User { fallback: None, password_hash: GuardedBytes::new(vec![3, 4]), token: token.clone() }
}

fn certificate(token: &TokenSettings) -> CertificateRole {
    CertificateRole {
        certificate_pem: "pem".to_owned(),
        common_names: single_item_list("a"),
        dns_names: single_item_list("b"),
        email_addresses: single_item_list("c"),
        uris: single_item_list("d"),
        organizational_units: single_item_list("e"),
        token: token.clone(),
        display_name: Some(text("app")),
        inert: None,
    }
}

fn secrets_mount() -> SecretsMount {
    SecretsMount {
        served_version: None,
        options: None,
        versions_max: Some(VersionsMax::parse(3).unwrap()),
        requires_check_and_set: true,
        delete_after: Some(Seconds::new(60)),
        default_ttl: Some(Seconds::new(60)),
        max_ttl: Some(Seconds::new(60)),
        description: Some(text("all")),
        inert: None,
    }
}

fn mount() -> AuthMount {
    AuthMount {
        method: AuthMethod::Jwt,
        accessor: accessor(1),
        description: text("machines"),
        default_ttl: Some(Seconds::new(60)),
        max_ttl: Some(Seconds::new(60)),
        inert: None,
        former_paths: None,
    }
}

fn lines(vectors: &str) -> Vec<&str> {
    vectors.lines().filter(|line| !line.starts_with('#')).collect()
}

#[test]
fn access_command_encoding_is_stable() {
    let stamp = Timestamp::from_unix_ms(1_000_000);
    let expected = lines(include_str!("../../../../tests/vectors/access_commands.txt"));
    let proposals = commands().into_iter().map(|command| Proposal { stamp, command, origin: None });
    let encoded: Vec<String> =
        proposals.clone().map(|proposal| hex::encode(proposal.encode().unwrap())).collect();
    assert_eq!(encoded, expected, "\n{}\n", encoded.join("\n"));
    let read = expected.into_iter().map(|line| Proposal::decode(&hex::decode(line).unwrap()).unwrap());
    assert!(read.eq(proposals));
}

#[test]
fn access_row_encoding_is_stable() {
    let mut vault = Vault::new();
    for command in commands() {
        vault.run(command.clone()).unwrap_or_else(|refusal| panic!("{refusal}: {command:?}"));
    }
    let rows = vault.access_rows();
    let expected = lines(include_str!("../../../../tests/vectors/access_rows.txt"));
    let encoded: Vec<String> =
        rows.iter().map(|(key, value)| format!("{} {}", hex::encode(key), hex::encode(value))).collect();
    assert_eq!(encoded, expected, "\n{}\n", encoded.join("\n"));
    let tables: BTreeSet<u8> = rows.keys().map(|key| key[0]).collect();
    assert!(tables.into_iter().eq(Tag::AccessCounts as u8..=Tag::SecretIdFingerprints as u8), "every table");
}

/// Changing the MAC input would invalidate stored rows.
#[test]
fn mac_input_is_stable() {
    let mac_input = grant(accessor(1)).mac_input().unwrap();
    assert!(mac_input.starts_with(b"hyperion-vault service token\0"));
    let (_, record) = mac_input.split_at(b"hyperion-vault service token\0".len());
    assert_eq!(minicbor::decode::<TokenGrant>(record).unwrap(), grant(accessor(1)));
    assert!(secret_id(1).mac_input().unwrap().starts_with(b"hyperion-vault secret id\0"));
    let setting = table::cluster_settings::mac_input(&name("a"), &name("b"), &app_role(1, "c"));
    assert!(setting.unwrap().starts_with(b"hyperion-vault auth setting\0"));
    let put = PutPolicy {
        sealed: None,
        allows_slashes: None,
        name: policy_name("a"),
        text: String::new(),
        mac: MAC,
    };
    assert!(put.mac_input().starts_with(b"hyperion-vault policy\0"));
}
