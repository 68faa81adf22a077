//! KV mounts and the other commands of feature level 12.

use super::*;
use crate::auth::{CertificateConfig, ClusterSetting, Crl, IssuerCrl, KvMount, SecretsMount};
use crate::mount::{KvVersion, MountId, MountPath};
use crate::state::table::kv_mounts;

fn mount(id: u8, path: &str) -> KvMount {
    KvMount {
        id: [id; 16],
        path: MountPath::parse(path).unwrap(),
        version: KvVersion::V2,
        is_generic: false,
        settings: SecretsMount {
            options: TokenMetadata::parse([("version", "2")]).ok(),
            ..SecretsMount::default()
        },
        purge_at: None,
        moved_from: None,
        engine: None,
    }
}

fn put(setting: ClusterSetting, id: u8, replaces: Option<GrantMac>) -> Command {
    let (mount, name) = kv_mounts::setting_key(&[id; 16]);
    Command::PutClusterSetting(PutClusterSetting { mount, name, setting, mac: MAC, replaces })
}

fn purge(id: u8) -> Command {
    Command::PurgeMount(PurgeMount { id: MountId::Kv([id; 16]), kept_tables: None })
}

#[test]
fn paths_never_overlap_and_an_expired_mount_stays_disabled() {
    let mut vault = Vault::new();
    let mut save = |mount: KvMount, replaces| {
        let id = mount.id[0];
        vault.run(put(ClusterSetting::KvMount(mount), id, replaces)).map(drop)
    };
    assert_eq!(save(mount(1, "a/b"), None), Ok(()));
    assert_eq!(save(mount(2, "a/bc"), None), Ok(()));
    assert_eq!(save(mount(1, "a"), Some(MAC)), Err(Refusal::MountPathTaken("a/bc".to_owned())));
    assert_eq!(save(mount(3, "a/b/c"), None), Err(Refusal::MountPathTaken("a/b".to_owned())));
    assert_eq!(save(KvMount { purge_at: Some(Timestamp::EPOCH), ..mount(1, "a/b") }, Some(MAC)), Ok(()));
    assert_eq!(save(mount(2, "a"), Some(MAC)), Ok(()));
    assert_eq!(save(mount(1, "other"), Some(MAC)), Err(Refusal::MountNotFound));
    assert_eq!(vault.run(purge(2)), Err(Refusal::MountNotFound), "enabled");
    assert_eq!(vault.run(purge(1)), Ok(Effect::Swept(0)));
    assert_eq!(vault.run(purge(1)), Err(Refusal::MountNotFound), "gone");
}

fn issuer_crl() -> IssuerCrl {
    IssuerCrl { issuer: "CN=ca".to_owned(), serials: vec![vec![200].into()], series: None, issued_at: None }
}

#[test]
fn crls_per_issuer_need_level_15_and_have_a_stable_encoding() {
    let with_key = Crl::new(IssuerCrl { series: Some(vec![7].into()), ..issuer_crl() }, Vec::new());
    for (crl, encoded) in [
        (with_key, "8365434e3d63618141c84107"),
        (Crl::new(issuer_crl(), vec![issuer_crl()]), "8465434e3d63618141c8f6818265434e3d63618141c8"),
    ] {
        assert_eq!(hex::encode(minicbor::to_vec(&crl).unwrap()), encoded);
    }
}

#[test]
fn level_12_encoding_is_stable() {
    let moved_from = MountPath::parse("old").ok();
    let disabled = KvMount { purge_at: Some(Timestamp::from_unix_ms(9)), moved_from, ..mount(1, "team/kv") };
    let crl = Crl::new(issuer_crl(), Vec::new());
    let orphaned = OrphanedToken { accessor: accessor(1), replaces: MAC, mac: MAC };
    let commands = [
        put(ClusterSetting::KvMount(disabled), 1, None),
        put(ClusterSetting::Crl(crl), 1, None),
        put(
            ClusterSetting::CertificateConfig(CertificateConfig {
                disables_binding: true,
                inert: None,
                has_alias_metadata: None,
            }),
            1,
            None,
        ),
        purge(1),
        Command::PurgeMount(PurgeMount { id: MountId::Cubbyhole(fingerprint(1)), kept_tables: None }),
        Command::OrphanTokens(OrphanTokens { tokens: vec![orphaned] }),
    ];
    let encoded = commands.map(|command| hex::encode(minicbor::to_vec(command).unwrap()));
    let expected = include_str!("../../../../tests/vectors/mount_commands.txt");
    assert!(expected.lines().skip(1).eq(&encoded), "\n{}\n", encoded.join("\n"));
}
