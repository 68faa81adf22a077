//! Tests recovery recipients and identities against the `age` program.

use age::secrecy::ExposeSecret;
use hyperion_vault_core::limits::COMMAND_BYTES_MAX;
use hyperion_vault_fixtures::age::AgeKey;
use hyperion_vault_kms::{Identities, IdentitiesError, RECIPIENTS_MAX, Recipients, RecipientsError};

fn keys<const N: usize>(dir: &tempfile::TempDir) -> [AgeKey; N] {
    std::array::from_fn(|number| AgeKey::generate(&dir.path().join(number.to_string())))
}

fn recipients(text: &str) -> Recipients {
    Recipients::parse(text).unwrap().unwrap()
}

fn identities(text: &str) -> Result<Identities, IdentitiesError> {
    let mut identities = Identities::default();
    identities.add_file(text).map(|()| identities)
}

#[test]
fn any_one_recipient_decrypts() {
    let dir = tempfile::tempdir().unwrap();
    let [one, two, other] = keys(&dir);
    let encrypted = recipients(&format!("{},{}", one.recipient, two.recipient)).encrypt(b"key").unwrap();
    for (key, expected) in [(one, Some(b"key".to_vec())), (two, Some(b"key".to_vec())), (other, None)] {
        assert_eq!(key.decrypt(&encrypted), expected);
        let decrypted = identities(&key.identity()).unwrap().decrypt(&encrypted);
        assert_eq!(decrypted.map(|plaintext| plaintext.to_vec()), expected);
    }
}

#[test]
fn order_separators_and_comments_do_not_matter() {
    let dir = tempfile::tempdir().unwrap();
    let [one, two] = keys(&dir).map(|key| key.recipient);
    let public_keys = |text: String| recipients(&text).public_keys().map(str::to_owned).collect::<Vec<_>>();
    let expected = public_keys(format!("{one},{two}"));
    for text in [
        format!(" {two}, {one} {two},"),
        format!("\u{feff}# safe, upstairs\r\n{one}\r\n\r\n{two} # bank\r\n"),
    ] {
        assert_eq!(public_keys(text), expected);
    }
    assert!(Recipients::parse(" ,\n").unwrap().is_none());
}

#[test]
fn invalid_input_names_its_cause() {
    let dir = tempfile::tempdir().unwrap();
    let keys: [_; RECIPIENTS_MAX + 1] = keys(&dir);
    let (public, post_quantum) = (&keys[0].recipient, age::pq::Identity::generate().to_public());
    for (text, error) in [
        (format!("{public}\n{}", keys[1].identity()), RecipientsError::PrivateKey(2)),
        (public[1..].to_owned(), RecipientsError::Invalid(1)),
        (format!("{public},ssh-ed25519 AAAA"), RecipientsError::Invalid(2)),
        (format!("{public},{post_quantum}"), RecipientsError::Mixed),
        (keys.each_ref().map(|key| key.recipient.as_str()).join(","), RecipientsError::TooMany),
    ] {
        assert_eq!(Recipients::parse(&text).err(), Some(error));
    }
    for (text, error) in [
        (format!("# key\n{public}"), IdentitiesError::PublicKey(2)),
        ("-----BEGIN AGE ENCRYPTED FILE-----".to_owned(), IdentitiesError::Encrypted),
        (keys[0].identity().replace("KEY-1", "KEY-1Q"), IdentitiesError::Invalid(3)),
        ("# nothing\n\n".to_owned(), IdentitiesError::Empty),
    ] {
        assert_eq!(identities(&text).err(), Some(error));
    }
}

/// Commands carry up to 64 copies, and a quarter of their size may be ciphertext.
#[test]
fn largest_post_quantum_copies_fit_in_a_command() {
    let keys: Vec<_> = (0..RECIPIENTS_MAX).map(|_| age::pq::Identity::generate()).collect();
    let text: Vec<_> = keys.iter().map(|key| key.to_public().to_string()).collect();
    let encrypted = recipients(&text.join(",")).encrypt(&[7; 65]).unwrap();
    assert!(64 * (encrypted.len() + 512) < COMMAND_BYTES_MAX * 3 / 4, "{}", encrypted.len());
    let decrypted = identities(keys[3].to_string().expose_secret()).unwrap().decrypt(&encrypted);
    assert_eq!(*decrypted.unwrap(), [7; 65]);
}
