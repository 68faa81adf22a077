//! The CLI of each release works against the server of the other, so that they can be upgraded in either order.

use std::fs;
use std::process::{Command, Stdio};

use hyperion_vault_fixtures::executable;

use crate::terminal::{command, expect_code};
use crate::test_env;
use crate::vault::Vault;

/// Command lines, in order, each with a part of its output. They cover the messages that the CLI sends or parses.
const STEPS: &[(&str, &str)] = &[
    ("status", "ready"),
    ("cluster status", "commits succeed"),
    ("kms status", "master key"),
    ("kms rewrap-status", "no rewrap is running"),
    ("secret put app/key --value-file one.txt --description first", "created app/key"),
    ("secret put app/key --value-file two.txt", "version 2"),
    ("secret set app/key --keep 5", "updated the settings"),
    ("secret rollback app/key --to 1", "version 3"),
    ("secret get app/key", "one"),
    ("secret get app/key --json", r#""format":"opaque""#),
    ("secret history app/key", "current"),
    ("secret put app/blob --binary --value-file blob.bin", "created app/blob"),
    ("secret get app/blob --json", r#""value":"//4A""#),
    (
        "secret put app/db --kind automatic --rotate-every 1d --username app --generator 24 --require 0123",
        "created",
    ),
    ("secret rotate app/db", "version 2"),
    ("secret put app/map --field-file KEY=one.txt", "created app/map"),
    ("secret find KEY --keys", "app/map"),
    ("secret mv app/key app/moved", "moved"),
    ("secret list app/", "first"),
    ("secret share app/moved", ""),
    ("share list", "EXPIRES"),
    ("secret delete app/moved --yes", "deleted"),
    ("secret undelete app/moved", "app/moved"),
    ("role create reader --allow read:app/*", "created role reader"),
    ("role edit reader --allow read:/secret/other/*", "/secret/other/*"),
    ("role set reader --allow read:app/map", "updated role"),
    ("token create job --role reader", "hvt_"),
    ("token list", "job"),
    ("access who-can read app/map", "job"),
    ("init --name shop --yes", "shop/dev"),
    ("env create prod --from dev --yes", "shop/prod"),
    ("run -e prod -- printenv DB_HOST", "db.internal"),
    ("user invite bob --in shop --write dev", "/ui/invitation#"),
    ("user invite ada --role reader", "/ui/invitation#"),
    ("group create staff --member ada", "staff"),
    ("access people", "ada"),
    ("project show shop", "bob"),
    ("session list ada", "ACCESSOR"),
    ("lockout list", ""),
    ("notify list", ""),
    ("backup all.jsonl", "all.jsonl"),
    ("restore all.jsonl --dry-run", "secrets: 0 added"),
    ("secret put app/moved --value-file two.txt", "updated"),
    ("restore all.jsonl --secret app/moved --yes", "restored app/moved"),
    ("secret get app/moved", "one"),
];

fn run_steps(cli: &str, server: &str) {
    let mut vault = Vault::prepare(&[]);
    server.clone_into(&mut vault.program);
    vault.resume();
    let files: [(&str, &[u8]); 4] = [
        ("one.txt", b"one"),
        ("two.txt", b"two"),
        ("blob.bin", &[0xff, 0xfe, 0]),
        (".env", b"DB_HOST=db.internal\n"),
    ];
    let folder = vault.home().join("checkout");
    fs::create_dir(&folder).unwrap();
    for (name, content) in files {
        fs::write(folder.join(name), content).unwrap();
    }
    let usual = command(&vault, &[]);
    let run = |line: &str| {
        let environment = usual.get_envs().filter_map(|(name, value)| Some((name, value?)));
        let mut command = Command::new(cli);
        command.args(line.split(' ')).env_clear().envs(environment).current_dir(&folder);
        command.stdin(Stdio::null()).output().unwrap()
    };
    for (line, words) in STEPS {
        println!("{line}");
        expect_code(&run(line), 0, words);
    }
    expect_code(&run("secret get app/nothing"), 3, "");
}

#[test]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
fn released_cli_works_with_this_server() {
    run_steps(&test_env::released_binary(), executable::path());
}

#[test]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
fn this_cli_works_with_released_server() {
    run_steps(executable::path(), &test_env::released_binary());
}
