//! `read`, `write`, `list` and `delete`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use hyperion_vault_fixtures::executable;
use serde_json::json;

use super::{Cli, start, utf_16};
use crate::terminal::{VALUE, run_in_pty};

#[test]
fn generic_commands_reach_any_path() {
    let vault = start();
    let cli = Cli::admin(&vault);
    writes_values_from_files(&cli);
    refuses_secret_arguments(&cli);
    hides_values_on_terminal(&cli);
    lists_and_deletes(&cli);
    stays_within_vault_api(&cli);
}

fn writes_values_from_files(cli: &Cli<'_>) {
    cli.save("notepad", utf_16("one\r\ntwo\r\n"));
    cli.piped("write secret/data/db data.password=- data.lines=@notepad options.cas=0", VALUE, 0, "version");
    assert_eq!(cli.ok("read secret/data/db --field password"), VALUE);
    assert_eq!(cli.ok("read /secret/data/db --field data.lines"), "one\r\ntwo\r\n");
    cli.piped("write secret/data/db -", utf_16("{\"data\": {\"port\": 1.10}}\r\n"), 0, "");
    assert_eq!(cli.ok("read secret/data/db --field port"), "1.10");
    assert_eq!(cli.json("read secret/data/db version=1")["data"]["data"]["password"], VALUE);
    cli.expect("read secret/data/db --field typo", 1, "its fields are [data.port, metadata.");
    cli.expect("read secret/data/db verison=1", 0, "warning: ");
    cli.piped("write cubbyhole/tls tls.crt=- --exact", "pem\n", 0, "wrote cubbyhole/tls");
    assert_eq!(cli.json("read cubbyhole/tls")["data"], json!({"tls.crt": "pem\n"}));
    cli.expect("write cubbyhole/tls a=-", 1, "standard input is empty");
    cli.expect("write cubbyhole/tls", 1, "no fields");
    assert_eq!(cli.json("write secret/metadata/db max_versions=5"), json!({}));
    assert_eq!(cli.ok("read sys/health --field sealed"), "false");
}

fn refuses_secret_arguments(cli: &Cli<'_>) {
    for (path, key) in [
        ("secret/data/new", "data.api-key"),
        ("secret/data/new", "api-key"),
        ("cubbyhole/new", "api-key"),
        ("sys/wrapping/wrap", "api-key"),
        ("auth/userpass/users/ada", "password"),
        ("auth/token/lookup", "token"),
    ] {
        cli.expect(
            &format!("write {path} {key}=hunter2"),
            1,
            &format!("{key}=- or in a file with {key}=@FILE"),
        );
    }
    cli.expect("read secret/data/new", 3, "secret/data/new does not exist");
}

fn hides_values_on_terminal(cli: &Cli<'_>) {
    cli.piped("write cubbyhole/a key=-", format!("{VALUE}\u{1b}[2J"), 0, "");
    for (line, expected) in
        [("read secret/data/db version=1", 0), ("read cubbyhole/a", 0), ("read cubbyhole/a --json", 1)]
    {
        let (code, screen) = run_in_pty(cli.vault, &line.split(' ').collect::<Vec<_>>(), &[]);
        assert!(code == Some(expected) && screen.contains("--reveal") && !screen.contains(VALUE), "{screen}");
    }
    for flag in ["--reveal", "--field=key"] {
        let (_, screen) = run_in_pty(cli.vault, &["read", "cubbyhole/a", flag], &[]);
        assert!(screen.contains(VALUE) && !screen.contains('\u{1b}'), "{screen}");
    }
    let (_, screen) = run_in_pty(cli.vault, &["read", "auth/token/lookup-self"], &[]);
    assert!(screen.contains("--reveal") && !screen.contains(&cli.token), "{screen}");
}

fn lists_and_deletes(cli: &Cli<'_>) {
    assert_eq!(cli.json("list identity/entity/name"), json!({"keys": []}));
    for name in ["a", "b"] {
        cli.ok(&format!("write identity/entity/name/{name}"));
    }
    assert_eq!(cli.ok("list identity/entity/name/"), "a\nb\n");
    assert_eq!(
        cli.expect("list identity/entity/name limit=1", 0, "incomplete; continue with after=a"),
        "a\n"
    );
    cli.expect("delete identity/entity/name/a", 1, "confirmation required");
    cli.expect("delete identity/entity/name/a --yes", 0, "deleted");
    assert_eq!(cli.ok("list identity/entity/name"), "b\n");
    cli.expect("list sys/nothing", 3, "failed to list sys/nothing: unsupported path");
}

fn stays_within_vault_api(cli: &Cli<'_>) {
    for path in ["../metrics", "sys/../../metrics", "sys/./health", "sys//health"] {
        cli.expect(&format!("read {path}"), 1, "must not contain");
    }
    for path in ["%2e%2e/metrics", "sys\\..\\..\\metrics", "sys/health?x"] {
        cli.expect(&format!("read {path}"), 3, "");
    }
    cli.expect("delete secrets/db --yes", 1, "native API");
    for token in ["", "hvt_wrong"] {
        Cli { token: token.to_owned(), ..cli.clone() }.expect("read sys/mounts", 4, "hyperion-vault login");
    }
}

/// Uses a mock, because the server starts a second page only after 50,000 keys.
#[test]
fn list_follows_pages() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let more = "The list is incomplete. Pass its last key as ?after= to continue.";
    let pages =
        [json!({"data": {"keys": ["a", "b c"]}, "warnings": [more]}), json!({"data": {"keys": ["d"]}})];
    let serve = move |page: serde_json::Value| {
        let (mut stream, body) = (listener.accept().unwrap().0, page.to_string());
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let mut head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        head.remove(0)
    };
    let server = std::thread::Builder::new().spawn(move || pages.map(serve)).unwrap();
    let mut list = Command::new(executable::path());
    let output =
        list.args(["list", "identity/group/name", "--address", &address]).env_clear().output().unwrap();
    assert_eq!((output.stdout.as_slice(), output.stderr.as_slice()), (&b"a\nb c\nd\n"[..], &b""[..]));
    assert_eq!(server.join().unwrap()[1], "GET /v1/identity/group/name?after=b%20c&list=true HTTP/1.1");
}
