//! The stored form of rate limit quotas.

use super::*;
use crate::auth::{
    Allowance, AuthName, ClusterSetting, QuotaConfig, QuotaMount, QuotaPath, QuotaScope, Quotas, Rate,
    RateLimit, SettingKind,
};
use crate::time::Seconds;

fn put() -> Command {
    let (text, path) = (|text| AuthName::parse(text).unwrap(), |text| QuotaPath::parse(text).unwrap());
    let mounts = [
        QuotaMount::All,
        QuotaMount::BuiltIn(text("sys")),
        QuotaMount::Secrets([1; 16]),
        QuotaMount::Auth(text("jwt"), accessor(2)),
    ];
    let (interval, block_interval) = (Seconds::new(3), Seconds::new(4));
    let limits = mounts.map(|mount| RateLimit {
        id: 5,
        name: text("n"),
        scope: QuotaScope { mount, suffix: path("s*"), role: text("r") },
        allowance: Allowance { rate: Rate::new(2.5).unwrap(), interval, block_interval, is_shared: true },
        is_inheritable: false,
    });
    let config =
        Some(QuotaConfig { exempt_paths: vec![path("e")], sends_headers: true, audits_refusals: false });
    let setting = ClusterSetting::Quotas(Quotas { config, rate_limits: limits.into() });
    let (mount, name) = Quotas::setting_key();
    Command::PutClusterSetting(PutClusterSetting { mount, name, setting, mac: MAC, replaces: None })
}

#[test]
fn quota_encoding_is_stable() {
    let (mount, name) = Quotas::setting_key();
    let commands = [
        put(),
        Command::DeleteClusterSetting(DeleteClusterSetting { mount, kind: SettingKind::Quotas, name }),
    ];
    let encoded = commands.map(|command| hex::encode(minicbor::to_vec(command).unwrap()));
    let expected = include_str!("../../../../tests/vectors/quota_commands.txt");
    assert!(expected.lines().skip(1).eq(&encoded), "\n{}\n", encoded.join("\n"));
}

#[test]
fn disabling_an_auth_method_never_removes_quotas() {
    let mut vault = Vault::new();
    vault.run(put()).unwrap();
    let disable = DeleteAuthMount { mount: Quotas::setting_key().0 };
    assert_eq!(vault.run(Command::DeleteAuthMount(disable)), Ok(Effect::Swept(0)));
}
