//! Full paths in commands, project files and references.

use super::{Cli, start};
use crate::terminal::program::{self, signal, wait_for_text};
use crate::vault::Vault;

fn with_mounts(vault: &Vault) -> Cli<'_> {
    let cli = Cli::admin(vault);
    cli.ok("mount create team/kv");
    cli.ok("mount create old --kv-version 1");
    for (name, value) in [("app/db", "built-in"), ("/team/kv/app/db", "team"), ("/old/app/db", "old")] {
        cli.piped(&format!("secret put {name}"), value, 0, &format!("created {name}"));
    }
    cli
}

#[tokio::test]
async fn commands_take_full_paths() {
    let vault = start();
    let cli = with_mounts(&vault);
    cli.save("in.env", "A=1\n");
    cli.piped("secret put /team/kv/app/db", "second", 0, "updated /team/kv/app/db (version 2)");
    cli.piped("secret verify /old/app/db", "old", 0, "valid");
    for (line, words) in [
        ("secret get app/db --mount team/kv", "second"),
        ("secret get /secret/app/db --mount old", "built-in"),
        ("secret history /team/kv/app/db", "past"),
        ("secret rollback /team/kv/app/db --to 1", "rolled back /team/kv/app/db"),
        ("secret set /team/kv/app/db --keep 5 --json", "/team/kv/app/db"),
        ("secret put /old/auto --kind automatic --rotate-every 1d", "created"),
        ("secret rotate /old/auto", "version 2"),
        ("secret diff app /old/app", "~ db"),
        ("secret import in.env --into /team/kv/env --yes", "imported 1 secret"),
        ("secret import in.env --into /team/kv/env --yes", "already up to date"),
        ("secret export /team/kv", "DB=team"),
        ("secret export /old/app --format k8s-secret", "name: \"app\""),
        ("secret find env --prefix /", "/team/kv/env"),
        ("secret list --complete /te", "/team/kv/"),
        ("secret list --complete /team/kv/a", "/team/kv/app/"),
        ("secret delete /team/kv/app/ --yes", "deleted /team/kv/app/db"),
        ("secret undelete /team/kv/app/", "restored /team/kv/app/db"),
        ("secret cp /team/kv/env copy", "copied /team/kv/env to copy"),
        ("read /secret/copy --field A", "1"),
        ("read /secret/data/copy --field A", "1"),
        ("list /team/kv/", "app/"),
        ("secret mv /team/kv/app/ /old", "moved 1 secret"),
        ("audit tail --name /old/db", "secret.move"),
        ("backup all.jsonl", ""),
        ("secret delete /old/db --forever --yes", ""),
        ("secret delete copy --forever --yes", ""),
        ("restore all.jsonl --prefix /old/ --yes", ""),
        ("secret get /old/db", "team"),
        ("compose up --from /old/app secrets", "DB=old"),
    ] {
        cli.expect(line, 0, words);
    }
    for (line, code, words) in [
        ("secret get copy", 3, "no such secret"),
        ("secret get /app/db", 3, "a full path starts with a mount"),
        ("secret get /old/../secret/app/db", 1, "'..'"),
        ("secret get old/app/db", 3, "write /old/app/db"),
        ("secret mv app/ /", 1, "must start with '/' and a mount"),
        ("watch /old/ app/", 1, "one watch for each mount"),
    ] {
        cli.expect(line, code, words);
    }
    cli.piped("secret put team/kv/key", "v", 1, "write /team/kv/");
    cli.piped("secret put /secret/team/kv/key", "v", 0, "created");
    cli.piped("secret put team/kv/key", "v", 0, "warning: team/kv/key means /secret/team/kv/key");
    cli.expect("secret cp /old/db old/other", 1, "write /old/other or /secret/old/other");
    assert_eq!(cli.once("team/kv/data/env", "read").ok("secret get /team/kv/env --field A"), "1");
    cli.once("team/kv/data/env", "read").expect("secret get /old/db", 4, "denied");
}

#[tokio::test]
async fn copy_from_a_full_path_refuses_a_forgotten_slash() {
    let vault = start();
    let cli = with_mounts(&vault);
    for line in ["secret cp /secret/app/db old/db", "secret mv /team/kv/app/ old"] {
        cli.expect(line, 1, "write /old/db or /secret/old/db");
    }
    cli.expect("secret get /secret/old/db", 3, "no such secret");
    cli.ok("secret cp /team/kv/app/db /secret/old/db");
    cli.expect("secret cp /team/kv/app/db old/second", 0, "copied");
}

#[tokio::test]
async fn run_combines_and_watches_mounts() {
    let vault = start();
    let cli = with_mounts(&vault);
    cli.piped("secret put /team/kv/env --field ALL", "${app/db}+${/old/app/db}+${/secret/app/db}", 0, "");
    let paths = ["team/kv/data/env", "team/kv/data/app/db", "old/app/db", "secret/data/app/db"];
    cli.create_policy("reader", &paths.map(|path| (path, "read")));
    let token = cli.ok("write auth/token/create policies=reader no_default_policy=true --field token");
    let reader = Cli { token, ..cli.clone() };
    let project =
        "layers = ['/team/kv/env']\nexpand-from = ['/team/kv/app/', 'app']\n[env]\nOLD = '/old/app/db'";
    cli.save(".hyperion-vault.toml", project);
    assert_eq!(reader.ok("run -- printenv ALL OLD"), "team+old+built-in\nold\n");
    for allowed in ["app", "/old/app", "/"] {
        let line = format!("run --all /team/kv/env --expand-from {allowed} -- true");
        reader.expect(&line, 1, "/team/kv/app/db is not among the sources");
    }
    reader.expect("run --all /team/kv/env --template T=<${ALL}> -- printenv T", 0, "<${app/db}+");

    cli.ok("mount create transit --type transit");
    cli.ok("transit key create /transit/keys/k");
    cli.expect("transit key show /transit/other/k", 1, "/MOUNT/keys/NAME");
    cli.piped("secret put a", "one", 0, "");
    let script = "trap 'exit 0' TERM; echo \"has $KEY $DB\"; while :; do sleep 0.05; done";
    let out = vault.home().join("out");
    let mut run =
        program::start(&vault, &["--all", "/old/app", "--on-rotate", "restart", "--poll", "1h"], script);
    wait_for_text(&out, "has one old").await;
    for (name, value, expected) in [("/old/app/db", "new", "has one new"), ("a", "two", "has two new")] {
        cli.piped(&format!("secret put {name}"), value, 0, "");
        wait_for_text(&out, expected).await;
    }
    signal(&run, "TERM");
    assert_eq!(run.wait().unwrap().code(), Some(0));
    assert_eq!(cli.ok("run --env V=/transit/keys/k#latest_version -- printenv V"), "1\n");
}
