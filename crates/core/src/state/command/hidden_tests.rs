//! Tests for soft-deleting, copying and moving secrets.

use super::*;
use crate::limits::{MOVED_BYTES_MAX, PURGED_BYTES_MAX};
use crate::rotation::RotationFault;
use crate::secret::SealedVersion;
use crate::state::content::ContentRecord;
use crate::state::table::Tag;

const DAY: Seconds = Seconds::new(86_400);

fn is_of_change_log(key: &[u8]) -> bool {
    key[0] == Tag::Changes as u8 || key == b"\x01changes"
}

impl Vault {
    fn clear_change_log(&mut self) {
        self.rows.retain(|key, _| !is_of_change_log(key));
    }

    pub(super) fn hide(&mut self, name: &str) -> Result<SecretName, Refusal> {
        let name = secret_name(name);
        let author = Some(Author::parse("ada").unwrap());
        let hide = HideSecret { name, id: None, expected: None, keep_for: DAY, author, is_protected: None };
        let hidden = self.secret(Command::HideSecret(hide))?;
        Ok(hidden.name.hidden(hidden.id.as_bytes()))
    }

    pub(super) fn undelete(&mut self, hidden: &SecretName) -> Result<Secret, Refusal> {
        self.secret(Command::UndeleteSecret(UndeleteSecret { hidden: hidden.clone() }))
    }

    fn purge(&mut self) -> Vec<SecretName> {
        let due = purge_due::first(&self.rows, 256).unwrap();
        match self.run(Command::PurgeSecrets(PurgeSecrets { due })).unwrap() {
            Effect::Purged(purged) => purged,
            other => panic!("{other:?}"),
        }
    }

    fn names(&self) -> Vec<String> {
        let seen = secrets::page(&self.rows, "", None, 100).unwrap();
        seen.into_iter().map(|secret| secret.name.to_string()).collect()
    }

    fn deleted(&self, prefix: &str) -> Vec<SecretName> {
        let deleted = secrets::deleted_page(&self.rows, prefix, None, 100).unwrap();
        deleted.into_iter().map(|secret| secret.name).collect()
    }

    /// Stages resealed versions of `from` for the copy `id`.
    pub(super) fn stage(
        &mut self,
        from: &Secret,
        to: &str,
        id: SecretId,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Result<Effect, Refusal> {
        let reseal = |number| {
            let stored = versions::get(&self.rows, &from.name, VersionNumber::new(number)).unwrap().unwrap();
            let sealed = SealedVersion { nonce: [0xcc; 24], ..stored.sealed };
            CopiedVersion { number: VersionNumber::new(number), sealed }
        };
        let versions = numbers.into_iter().map(reseal).collect();
        let (source, source_id, to) = (from.name.clone(), from.id, secret_name(to));
        self.run(Command::StageCopy(StageCopy {
            source,
            source_id,
            to,
            id,
            keep_for: Seconds::new(60),
            versions,
            is_import: None,
        }))
    }

    pub(super) fn finish(
        &mut self,
        from: &Secret,
        to: &str,
        id: SecretId,
        moves: bool,
    ) -> Result<Secret, Refusal> {
        let (source, source_id, to) = (from.name.clone(), from.id, secret_name(to));
        self.secret(Command::FinishCopy(FinishCopy {
            source,
            source_id,
            to,
            id,
            moves,
            import: None,
            target: None,
        }))
    }

    /// Stages every version and finishes the copy, as the application does.
    pub(super) fn copy(&mut self, from: &str, to: &str, moves: bool) -> Result<Secret, Refusal> {
        let (source, id) = (self.found(from), self.new_id());
        let stored = versions::for_secret(&self.rows, &source.name).unwrap();
        let numbers: Vec<_> = stored.iter().map(|(number, _)| number.get()).collect();
        for number in numbers {
            self.stage(&source, to, id, [number])?;
        }
        if source.stored_versions == 0 {
            self.stage(&source, to, id, [])?;
        }
        self.finish(&source, to, id, moves)
    }
}

#[test]
fn soft_delete_round_trips() {
    let mut vault = Vault::new();
    vault.create_as("db/pw", 1, |create| create.grace_period = Seconds::new(60)).unwrap();
    vault.create("db/pw2", 9).unwrap();
    (2..=3).for_each(|mark| drop(vault.write("db/pw", mark).unwrap()));
    let (mut before, accepted) = (vault.rows.clone(), vault.accepted("db/pw"));
    let hidden = vault.hide("db/pw").unwrap();
    vault.check();
    assert_eq!((vault.names(), vault.deleted("db/pw")), (vec!["db/pw2".to_owned()], vec![hidden.clone()]));
    let kept = secrets::get(&vault.rows, &hidden).unwrap().unwrap();
    assert!(
        !kept.is_readable(vault.now()) && versions::live(&vault.rows, &kept, vault.now()).unwrap().is_empty()
    );
    assert_eq!(kept.hidden.unwrap().by, Some(Author::parse("ada").unwrap()));
    vault.undelete(&hidden).unwrap();
    // Hiding and undeleting each advance the revision.
    (0..2).for_each(|_| meta::advance_settings_revision(&mut before).unwrap());
    vault.clear_change_log();
    before.retain(|key, _| !is_of_change_log(key));
    assert_eq!((vault.rows == before, vault.accepted("db/pw")), (true, accepted));
}

#[test]
fn deleted_name_can_be_reused() {
    let mut vault = Vault::new();
    let hidden: Vec<_> = (1..=3)
        .map(|mark| {
            vault.create("a", mark).unwrap();
            vault.hide("a").unwrap()
        })
        .collect();
    vault.create("a", 4).unwrap();
    vault.create("ab", 5).unwrap();
    vault.hide("ab").unwrap();
    assert_eq!(vault.undelete(&hidden[1]), Err(Refusal::SecretExists));
    let of_a = |vault: &Vault, last: Option<&SecretName>| {
        let found = secrets::deleted_by_name(&vault.rows, &secret_name("a"), last, 2).unwrap();
        found.into_iter().map(|secret| secret.name).collect::<Vec<_>>()
    };
    assert_eq!(
        (of_a(&vault, None), of_a(&vault, Some(&hidden[1]))),
        (hidden[..2].to_vec(), hidden[2..].to_vec())
    );
    vault.run(Command::DeleteSecret(DeleteSecret { name: secret_name("a") })).unwrap();
    vault.run(Command::DeleteSecret(DeleteSecret { name: hidden[0].clone() })).unwrap();
    assert_eq!(vault.undelete(&hidden[0]), Err(Refusal::SecretNotFound));
    vault.undelete(&hidden[1]).unwrap();
    assert_eq!(vault.accepted("a"), [2]);
    vault.check();
}

#[test]
fn delete_checks_id_and_version() {
    let mut vault = Vault::new();
    let secret = vault.create("a", 1).unwrap();
    let hide = |id, expected| {
        let name = secret_name("a");
        Command::HideSecret(HideSecret {
            name,
            id,
            expected,
            keep_for: DAY,
            author: None,
            is_protected: None,
        })
    };
    let other = Some(SecretId::from_bytes([9; 16]));
    assert_eq!(vault.secret(hide(other, None)), Err(Refusal::SecretNotFound));
    let conflict = Refusal::VersionConflict { current: secret.current };
    assert_eq!(vault.secret(hide(Some(secret.id), Some(secret.current.next()))), Err(conflict));
    vault.secret(hide(Some(secret.id), Some(secret.current))).unwrap();
    assert_eq!(vault.secret(hide(None, None)), Err(Refusal::SecretNotFound));
}

#[test]
fn purges_only_after_retention() {
    let mut vault = Vault::new();
    let empty = vault.rows.len();
    vault.create_as("a", 1, automatic).unwrap();
    vault.write("a", 2).unwrap();
    let hidden = vault.hide("a").unwrap();
    vault.now_ms += DAY.get() * 1_000 - 1;
    assert!(vault.purge().is_empty());
    vault.now_ms += 1;
    assert_eq!(vault.purge(), [hidden]);
    assert!(vault.purge().is_empty());
    vault.check();
    vault.clear_change_log();
    assert_eq!(vault.rows.len(), empty + 1, "only the settings revision remains");
}

/// An unbounded command would stall every node while it is applied.
#[test]
fn bounds_move_and_purge_size() {
    let mut vault = Vault::new();
    // Fake the size of the first version.
    let enlarge = |vault: &mut Vault, name: &SecretName, bytes| {
        let before = histories::get(&vault.rows, name).unwrap().unwrap();
        let mut history = before.clone();
        history.versions[0].ciphertext_bytes = bytes;
        histories::put(&mut vault.rows, Some(&before), &history).unwrap();
    };
    for name in ["a", "b", "c"] {
        vault.create_as(name, 1, |create| create.history = settings(5)).unwrap();
        vault.write(name, 2).unwrap();
        enlarge(&mut vault, &secret_name(name), MOVED_BYTES_MAX);
        assert_eq!(vault.hide(name), Err(Refusal::SecretTooLarge));
        enlarge(&mut vault, &secret_name(name), PURGED_BYTES_MAX / 2);
        vault.hide(name).unwrap();
    }
    vault.now_ms += DAY.get() * 1_000;
    assert_eq!([vault.purge().len(), vault.purge().len(), vault.purge().len()], [2, 1, 0]);

    let source = vault.create("a", 1).unwrap();
    vault.write("a", 2).unwrap();
    let id = vault.new_id();
    vault.stage(&source, "b", id, [1]).unwrap();
    enlarge(&mut vault, &secret_name("b").hidden(id.as_bytes()), MOVED_BYTES_MAX);
    assert_eq!(vault.stage(&source, "b", id, [2]), Err(Refusal::SecretTooLarge));
}

/// Dropping the pending version could lose the database's actual password.
#[test]
fn undelete_resumes_pending_rotation() {
    let mut vault = Vault::new();
    let with_target = |create: &mut CreateSecret| {
        automatic(create);
        (create.format, create.target) = (SecretFormat::UserPass, Some(target()));
    };
    let Secret { name, id, current: expected, .. } = vault.create_as("a", 1, with_target).unwrap();
    let prepare = PrepareRotation { name: name.clone(), id, expected, sealed: sealed(2), author: None };
    vault.run(Command::PrepareRotation(prepare)).unwrap();
    vault.run(Command::BeginAttempt(BeginAttempt { name: name.clone(), id, expected })).unwrap();
    let hidden = vault.hide("a").unwrap();
    let fault = RotationFault::TimedOut;
    let fail = FailRotation {
        name: name.clone(),
        id,
        expected,
        attempt: Some(1),
        fault,
        retry_after_ms: 1,
        discards_password: None,
    };
    assert_eq!(vault.run(Command::FailRotation(fail)), Err(Refusal::SecretNotFound));
    assert!(rotation_due::first(&vault.rows, 1).unwrap().is_empty());
    vault.now_ms += 600_000;
    let back = vault.undelete(&hidden).unwrap();
    assert_eq!((back.due_at(), back.pending().unwrap().attempts), (Some(vault.now()), 1));
    assert_eq!(vault.states("a"), [(1, Current), (2, Pending)]);
    vault.check();
    vault.secret(Command::PromoteVersion(PromoteVersion { name, id, expected, attempt: 1 })).unwrap();
    assert_eq!(vault.accepted("a"), [2]);
    vault.check();
}

#[test]
fn undelete_reschedules_overdue_rotation() {
    let mut vault = Vault::new();
    vault.create_as("a", 1, automatic).unwrap();
    let hidden = vault.hide("a").unwrap();
    vault.now_ms += 600_000;
    assert_eq!(vault.undelete(&hidden).unwrap().due_at(), Some(vault.now().plus(Seconds::new(60))));
    vault.check();
}

#[test]
fn copy_has_independent_history() {
    let mut vault = Vault::new();
    let author = Some(Author::parse("ada").unwrap());
    let create =
        |create: &mut CreateSecret| (create.grace_period, create.author) = (Seconds::new(60), author.clone());
    vault.create_as("a", 1, create).unwrap();
    (2..=5).for_each(|mark| drop(vault.write("a", mark).unwrap()));
    vault.change("a", [&[1], &[], &[2]]).unwrap();
    let copy = vault.copy("a", "b ü", false).unwrap();
    vault.check();
    assert!(copy.id != vault.found("a").id && copy.current.get() == 5);
    assert_eq!((vault.states("b ü"), vault.accepted("b ü")), (vault.states("a"), vec![3, 4, 5]));
    let history = histories::get(&vault.rows, &copy.name).unwrap().unwrap();
    assert_eq!(history.versions[0].author, author);
    vault.change("b ü", [&[], &[1], &[]]).unwrap();
    assert_eq!(vault.read("b ü", 1), Some(1), "deleted versions are copied too");
    vault.run(Command::DeleteSecret(DeleteSecret { name: secret_name("a") })).unwrap();
    vault.now_ms += 60_000;
    assert_eq!((vault.expire(), vault.accepted("b ü")), (3, vec![5]));
    vault.check();
}

#[test]
fn move_removes_source_and_never_overwrites() {
    let mut vault = Vault::new();
    vault.create_as("a", 1, automatic).unwrap();
    vault.create("taken", 9).unwrap();
    assert_eq!(vault.copy("a", "taken", true), Err(Refusal::SecretExists));
    let before = vault.found("a");
    vault.now_ms += 5;
    let moved = vault.copy("a", "b", true).unwrap();
    assert_eq!((moved.created_at, moved.due_at()), (before.created_at, before.due_at()));
    assert_eq!((vault.names(), vault.accepted("b")), (vec!["b".to_owned(), "taken".to_owned()], vec![1]));
    vault.check();
}

#[test]
fn copy_reflects_final_source() {
    let mut vault = Vault::new();
    vault.create_as("a", 1, |create| create.history = settings(1)).unwrap();
    vault.write("a", 2).unwrap();
    let (source, id) = (vault.found("a"), vault.new_id());
    vault.stage(&source, "b", id, [1, 2]).unwrap();
    vault.stage(&source, "b", id, [2, 1]).unwrap();
    vault.check();
    assert_eq!((vault.names().len(), vault.deleted("")), (1, vec![]), "a staged copy is not visible");
    vault.write("a", 3).unwrap();
    assert_eq!(vault.finish(&source, "b", id, true), Err(Refusal::CopyIncomplete));
    vault.stage(&source, "b", id, [3]).unwrap();
    let copied = vault.finish(&source, "b", id, false).unwrap();
    assert_eq!(vault.finish(&source, "b", id, false), Ok(copied), "a retry succeeds");
    assert_eq!(vault.states("b"), [(2, Past), (3, Current)]);
    vault.check();
}

#[test]
fn purges_abandoned_copy() {
    let mut vault = Vault::new();
    let source = vault.create("a", 1).unwrap();
    let id = vault.new_id();
    assert_eq!(vault.finish(&source, "b", id, false), Err(Refusal::CopyGone));
    vault.stage(&source, "b", id, [1]).unwrap();
    let staged = secret_name("b").hidden(id.as_bytes());
    assert_eq!(
        vault.undelete(&staged),
        Err(Refusal::SecretNotFound),
        "a staged copy is not a deleted secret"
    );
    vault.now_ms += 59_999;
    vault.stage(&source, "b", id, [1]).unwrap();
    vault.now_ms += 59_999;
    assert!(vault.purge().is_empty(), "each step extends the deadline");
    vault.now_ms += 1;
    assert_eq!(vault.purge(), [staged]);
    assert_eq!(vault.finish(&source, "b", id, false), Err(Refusal::CopyGone));
    vault.check();
}

/// Otherwise two secrets would set conflicting passwords for one database role.
#[test]
fn target_allows_move_but_not_copy() {
    let mut vault = Vault::new();
    let with_target = |create: &mut CreateSecret| {
        automatic(create);
        (create.format, create.target) = (SecretFormat::UserPass, Some(target()));
    };
    let Secret { name, id, current: expected, .. } = vault.create_as("a", 1, with_target).unwrap();
    assert_eq!(vault.copy("a", "b", false), Err(Refusal::TargetNotCopied));
    let prepare = PrepareRotation { name: name.clone(), id, expected, sealed: sealed(2), author: None };
    vault.run(Command::PrepareRotation(prepare)).unwrap();
    assert_eq!(vault.copy("a", "c", true), Err(Refusal::RotationPending));
    vault.secret(Command::PromoteVersion(PromoteVersion { name, id, expected, attempt: 0 })).unwrap();
    let moved = vault.copy("a", "d", true).unwrap();
    assert_eq!((moved.target.is_some(), vault.accepted("d")), (true, vec![2]));
    vault.check();
}

#[test]
fn restores_deleted_secret_under_new_name() {
    let mut vault = Vault::new();
    vault.create_as("a", 1, automatic).unwrap();
    let hidden = vault.hide("a").unwrap();
    vault.create("a", 2).unwrap();
    vault.now_ms += 600_000;
    let (source, id) = (secrets::get(&vault.rows, &hidden).unwrap().unwrap(), vault.new_id());
    vault.stage(&source, "b", id, [1]).unwrap();
    let back = vault.finish(&source, "b", id, true).unwrap();
    assert_eq!(back.due_at(), Some(vault.now().plus(Seconds::new(60))));
    assert_eq!((back.hidden, vault.accepted("b"), vault.deleted("")), (None, vec![1], vec![]));
    vault.check();
}

#[test]
fn prefix_restore_includes_history_and_deleted() {
    let mut vault = Vault::new();
    vault.run(Command::Bootstrap(Bootstrap { fingerprint: model::caller(), mac: None })).unwrap();
    for name in ["a/kept", "a/deleted", "b"] {
        vault.create(name, 1).unwrap();
        vault.write(name, 2).unwrap();
    }
    let old = vault.hide("a/deleted").unwrap();
    let is_under = |record: &ContentRecord| match record {
        ContentRecord::Secret(secret) => secret.name.as_str().starts_with("a/"),
        ContentRecord::History(history) => history.name.as_str().starts_with("a/"),
        ContentRecord::Version(stored) => stored.name.as_str().starts_with("a/"),
        _ => false,
    };
    let backup: Vec<_> = vault.back_up().into_iter().filter(is_under).collect();
    let new = vault.hide("a/kept").unwrap();
    vault.undelete(&old).unwrap();
    vault.write("b", 3).unwrap();
    vault.restore([1; 16], Some("a/"), backup);
    assert_eq!((vault.names(), vault.deleted("")), (vec!["a/kept".to_owned(), "b".to_owned()], vec![old]));
    assert_eq!((vault.states("a/kept"), vault.accepted("b")), (vec![(1, Past), (2, Current)], vec![3]));
    assert_eq!(vault.undelete(&new), Err(Refusal::SecretNotFound));
    vault.check();
}
