//! Input files: byte-order marks, UTF-16 and line endings.

use std::fs;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::has;

use super::{command, expect_code, read_value, run, run_piped, run_with_input};
use crate::vault::{ADMIN, Vault};

/// Encodes `text` as Notepad (UTF-8) and PowerShell (UTF-16) do, with a BOM and CRLF.
fn saved(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

/// A BOM must not become part of a value, or invalidate a token, target or backup.
#[tokio::test]
async fn accepts_windows_encodings() {
    let vault = Vault::start(&[]);
    let keep = |name: &str, bytes: &[u8]| fs::write(vault.home().join(name), bytes).unwrap();
    for (number, bytes) in saved("hunter2\n").iter().enumerate() {
        let name = format!("value/{number}");
        keep("value", bytes);
        expect_code(&run(&vault, &["secret", "put", &name, "--value-file", "value"]), 0, "created ");
        assert_eq!(read_value(&vault, &name).await, "hunter2");
        expect_code(&run_piped(&vault, &["secret", "verify", &name], bytes), 0, "valid");
    }
    for bytes in saved(&format!("{ADMIN}\n")) {
        keep("token", &bytes);
        let mut list = command(&vault, &["role", "list"]);
        list.env_remove("VAULT_TOKEN").env("VAULT_TOKEN_FILE", "token");
        expect_code(&list.output().unwrap(), 0, "admin");
        let mut login = command(&vault, &["login"]);
        expect_code(&run_with_input(login.env_remove("VAULT_TOKEN"), &bytes), 0, "token saved");
    }
    let mut copied = command(&vault, &["role", "list"]);
    expect_code(&copied.env("VAULT_TOKEN", format!("\u{feff}{ADMIN}")).output().unwrap(), 0, "admin");
    let target = "{\"type\": \"postgres\",\n\"hosts\": [\"127.0.0.1:1\"], \"sslmode\": \"disable\"}\n";
    for (number, bytes) in saved(target).iter().enumerate() {
        keep("target", bytes);
        let name = format!("target/{number}");
        let put = ["secret", "put", &name, "--kind", "automatic", "--rotate-every", "30d", "--username", "a"];
        expect_code(
            &run_piped(&vault, &[&put[..], &["--target", "target"]].concat(), "first"),
            0,
            "created ",
        );
    }
    assert!(run(&vault, &["backup", "backup"]).status.success());
    let [utf_8, utf_16] = saved(&fs::read_to_string(vault.home().join("backup")).unwrap());
    keep("backup.txt", &utf_8);
    expect_code(&run(&vault, &["backup", "verify", "backup.txt"]), 0, ": OK");
    expect_code(&run(&vault, &["restore", "backup.txt", "--yes"]), 0, "restored");
    keep("backup.txt", &utf_16);
    expect_code(
        &run(&vault, &["restore", "backup.txt", "--yes"]),
        1,
        "backup.txt: the backup is encoded as UTF-16",
    );
}

#[test]
fn policy_syntax_error_names_the_file() {
    let vault = Vault::start(&[]);
    fs::write(vault.home().join("a.hcl"), "path “a” {}").unwrap();
    for words in ["policy create a a.hcl", "policy create a a.hcl --dry-run", "policy edit default a.hcl"] {
        let refused = run(&vault, &Vec::from_iter(words.split(' ')));
        expect_code(&refused, 1, "a.hcl: ");
        expect_code(&refused, 1, "line 1: curly quotes");
    }
}

/// Each kind of file works as Windows saves it, or is refused with its name and the cause.
#[tokio::test]
async fn reads_or_refuses_every_kind_of_file() {
    let vault = Vault::start(&[]);
    expect_code(&run_piped(&vault, &["secret", "put", "shop/a", "--field", "A"], "1"), 0, "created");
    let csv = "name,url,username,password\nshop,,ada,hünter2\n";
    for (file, text, words) in [
        ("a.env", "A=hünter2\n", "secret import a.env --into env/NAME --yes"),
        ("a.csv", csv, "secret import a.csv --from chrome --into csv/NAME --yes"),
        ("a.txt", "hünter2\n", "secret put text/NAME --value-file a.txt"),
        ("a.txt", "hünter2\n", "write secret/data/field/NAME data.A=@a.txt"),
        ("a.json", "{\"data\": {\"A\": \"hünter2\"}}\n", "write secret/data/object/NAME @a.json"),
        ("a.password", "hünter2-hünter2\n", "user create NAME --password-file a.password"),
        ("a.hcl", "# hünter2\npath \"a\" {\ncapabilities = [\"read\"]\n}\n", "policy create NAME a.hcl"),
        ("a.toml", "# hünter2\nlayers = [\"shop/a\"]\n", "run --project a.toml -- printenv A"),
    ] {
        let attempt = |name: &str, bytes: &[u8]| {
            fs::write(vault.home().join(file), bytes).unwrap();
            run(&vault, &Vec::from_iter(words.replace("NAME", name).split(' ')))
        };
        let [utf_8, utf_16] = saved(text);
        expect_code(&attempt("narrow", &utf_8), 0, "");
        expect_code(&attempt("wide", &utf_16), 0, "");
        let windows_1252 = Vec::from_iter(text.chars().map(|letter| u8::try_from(letter).unwrap()));
        for (bytes, cause) in [(&windows_1252[..], "is not UTF-8"), (&utf_16[2..], "has a NUL character")] {
            let refused = attempt("refused", bytes);
            expect_code(&refused, 1, &format!("{file}: {cause}"));
            assert!(!String::from_utf8_lossy(&refused.stderr).contains("nter2"));
        }
    }
    for name in ["narrow", "wide"] {
        assert_eq!(read_value(&vault, &format!("text/{name}")).await, "hünter2");
        for (map, key) in
            [("env/NAME", "A"), ("csv/NAME/shop", "password"), ("field/NAME", "A"), ("object/NAME", "A")]
        {
            let value = run(&vault, &["secret", "get", &map.replace("NAME", name), "--field", key]).stdout;
            assert_eq!(value, "hünter2".as_bytes(), "{map}");
        }
    }
    let keystore = b"\xff\xfe\0\r\n\xfc\n";
    expect_code(&run_piped(&vault, &["secret", "put", "keystore", "--binary"], keystore), 0, "created");
    assert_eq!(run(&vault, &["secret", "get", "keystore"]).stdout, keystore);
}

#[tokio::test]
async fn flags_and_the_vault_api_take_the_same_durations() {
    let vault = Vault::start(&[]);
    for (text, secs) in
        [("2w", "1209600"), ("1w2d", "777600"), ("1h30m", "5400"), ("1.5h", "5400"), ("90", "90")]
    {
        let user = format!("user{secs}-{}", text.len());
        expect_code(&run_piped(&vault, &["user", "create", &user, "--ttl", text], "a long password"), 0, "");
        let path = format!("auth/userpass/users/{user}");
        expect_code(&run(&vault, &["write", &path, &format!("token_max_ttl={text}")]), 0, "");
        for field in ["token_ttl", "token_max_ttl"] {
            assert_eq!(run(&vault, &["read", &path, "--field", field]).stdout, secs.as_bytes(), "{text}");
        }
    }
    for text in ["1mo", "500ms"] {
        expect_code(&run(&vault, &["user", "create", "ada", "--ttl", text]), 2, "such as 90s");
    }
}

#[tokio::test]
async fn exact_preserves_every_byte() {
    let vault = Vault::start(&[]);
    let exact = "\u{feff}two\r\nlines\r\n";
    expect_code(&run_piped(&vault, &["secret", "put", "a", "--exact"], exact), 0, "created ");
    assert_eq!(run(&vault, &["secret", "get", "a"]).stdout, exact.as_bytes());
    expect_code(&run_piped(&vault, &["secret", "verify", "a", "--exact"], exact), 0, "valid");
    expect_code(&run_piped(&vault, &["secret", "verify", "a"], exact), 1, "not valid");
}

#[tokio::test]
async fn verifies_multiline_value_stored_without_final_newline() {
    let vault = Vault::start(&[]);
    expect_code(&run_piped(&vault, &["secret", "put", "a"], b"one\ntwo"), 0, "created");
    expect_code(&run_piped(&vault, &["secret", "verify", "a"], b"one\ntwo\n"), 0, "matches version 1");
    expect_code(&run_piped(&vault, &["secret", "verify", "a", "--exact"], b"one\ntwo\n"), 1, "not valid");
}

/// Regression test: OpenSSH rejected a stored key, because its final newline was dropped.
#[tokio::test]
async fn ssh_key_survives_put_and_get() {
    if !has("ssh-keygen") {
        return;
    }
    let vault = Vault::start(&[]);
    let keygen = |words: &[&str]| {
        Command::new("ssh-keygen").args(words).args(["-f", "key"]).current_dir(vault.home()).output().unwrap()
    };
    assert!(keygen(&["-t", "ed25519", "-N", ""]).status.success());
    let public_key = fs::read(vault.home().join("key.pub")).unwrap();
    for secret in [&["text"][..], &["map", "--field", "KEY"]] {
        expect_code(
            &run(&vault, &[&["secret", "put", "--value-file", "key"], secret].concat()),
            0,
            "created",
        );
        fs::write(vault.home().join("key"), run(&vault, &[&["secret", "get"], secret].concat()).stdout)
            .unwrap();
        assert_eq!(keygen(&["-y"]).stdout, public_key);
    }
    expect_code(&run(&vault, &["secret", "verify", "text", "--value-file", "key"]), 0, "valid");
}
