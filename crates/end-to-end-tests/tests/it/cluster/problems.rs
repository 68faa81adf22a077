//! Causes every kind of problem on real servers, finds it in the command, page, metric and webhook, applies the printed
//! fix, and sees it end in all four. A scenario takes several seconds, because the leader looks for news once a second.

mod audit;
mod commands;
mod environments;
mod expiry;
mod files;
mod keys;
mod kit;
mod long_logins;
mod memberships;
mod nodes;
mod outside;
mod rewrap;
mod setup;
mod stage;
mod tokens;
mod upheaval;
mod work;

use std::collections::BTreeSet;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::Value;

use self::upheaval::Upheaval;
use crate::docs::document;

macro_rules! scenarios {
    ($($(#[$attribute:meta])* $module:ident::$name:ident => $($code:ident)|+;)+) => {
        /// A new code does not compile until it has a scenario.
        fn scenario_of(code: Code) -> &'static str {
            match code {
                $($(Code::$code)|+ => stringify!($name),)+
                // It neither ends nor outlasts a restart.
                Code::MasterKeyTemporary => "master_key::temporary_master_key_fails_the_status_check",
            }
        }

        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            $(#[$attribute])*
            async fn $name() {
                let expected = Code::ALL.iter().copied().filter(|code| scenario_of(*code) == stringify!($name));
                let stage = Box::pin($module::$name()).await;
                assert_eq!(stage.ended, BTreeSet::from_iter(expected));
                for code in &stage.ended {
                    for step in Upheaval::required_for(*code) {
                        assert!(stage.outlasted.contains(&(*code, *step)), "{code} must outlast a {step:?}");
                    }
                }
            }
        )+
    };
}

scenarios! {
    long_logins::old_login_role => LoginRoleLongLived;
    memberships::unconfirmed_group => MembershipsEnding;
    setup::unfinished_setup => NoBackup | NoRecoveryKey | RecoveryIncomplete | TokenlessReads | NoAdmin;
    setup::neglect => SecretExpiring | SecretExpired | IssuerExpiring | QuotaNearlyUsed | LoginsFailing
        | NotificationsFailing | BackupFailing | IssuerInvalid | LoginRoleOpen;
    setup::restores => NotificationsLost | NotificationsPaused | EnginesPaused;
    work::missed_deadlines => RotationFailing | RotationOverdue | RevocationOverdue | BackupOverdue | TokenExpiring
        | TimeAhead;
    kit::changed_networks => KitUnknown | KitOutdated;
    environments::deleted_layer => EnvironmentBroken;
    tokens::forgotten_tokens => TokenExpired;
    outside::stale_password => CredentialUnverified | CredentialRejected | ConnectionFailing;
    #[ignore = "long: cargo xtask soak problems"]
    outside::refusals_by_aws => IssuingRefused;
    #[ignore = "long: cargo xtask soak problems"]
    outside::logged_passwords => PasswordsLogged;
    keys::tampering => AuditBroken | GrantsAltered | NotChecked;
    rewrap::hidden_rotations => RewrapUnknown;
    expiry::expiring_master_key => MasterKeyExpiring;
    keys::overload => KmsThrottled | RequestsFailing | RequestsRefused;
    keys::lost_key => KmsUnusable | KeyUnreadable | JobFailing;
    audit::unwritable_device => AuditDeviceFailing;
    nodes::careless_replacement => NodeUnreachable | AuditLost | SettingsDiffer | ClockSkew | CertificateExpiring;
    #[ignore = "long: cargo xtask soak problems"]
    files::vanished_backups => BackupsMissing;
    #[ignore = "long: cargo xtask soak problems"]
    files::half_copied_renewal => ReloadFailing | CertificateNameMissing;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::pair_of_nodes => TwoVoters;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::failed_order => CertificateRenewalFailing;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::outages => CertificateExpired | CommitsFailing;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::hung_disk => NodeImpaired | AuditFailing;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::full_disk => DiskSpaceLow | DiskFull | CompactionFailing;
    #[ignore = "long: cargo xtask soak problems"]
    nodes::distant_nodes => SlowLink | NodeLagging;
    #[ignore = "long: cargo xtask soak problems"]
    audit::small_audit_log => AuditRetentionShort | AuditRecordsMissing | AuditArchiveFailing;
    #[ignore = "long: cargo xtask soak problems"]
    audit::lost_evidence => AuditDiscarded | FileError;
}

/// Returns the codes and subjects whose start a webhook has received, but not their end.
pub(super) fn announced(receiver: &Receiver) -> BTreeSet<(Code, String)> {
    let mut open = BTreeSet::new();
    for request in receiver.requests() {
        let event: Value = serde_json::from_str(&request.body).unwrap();
        let Some(code) = event["data"]["code"].as_str().and_then(Code::parse) else { continue };
        let problem = (code, event["data"]["subject"].as_str().unwrap().to_owned());
        if event["type"] == "problem.started" {
            open.insert(problem);
        } else {
            open.remove(&problem);
        }
    }
    open
}

#[test]
fn the_reference_matches_the_codes() {
    let text = document("docs/reference/problems.md");
    let rows = text.lines().filter(|line| line.starts_with("| `"));
    let documented = rows.map(|row| Vec::from_iter(row.split('|').skip(1).take(2).map(str::trim)).join(" "));
    let expected = Code::ALL.iter().map(|code| {
        let mut kind = vec![code.severity().as_str()];
        kind.extend(code.is_acceptable().then_some("acceptable"));
        kind.extend(code.is_transient().then_some("delayed"));
        format!("`{code}` {}", kind.join(", "))
    });
    assert_eq!(BTreeSet::from_iter(documented), BTreeSet::from_iter(expected));
}

#[test]
fn alert_rules_use_known_codes() {
    let rules = document("deploy/prometheus/alerts.yml");
    for marker in ["code=\"", "code=~\"", "code: "] {
        assert!(rules.contains(marker));
        for rest in rules.split(marker).skip(1) {
            for code in rest.split(['"', '}']).next().unwrap().split('|') {
                assert!(Code::parse(code).is_some(), "{code}");
            }
        }
    }
}
