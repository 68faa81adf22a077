//! `run -- phpunit` gave tests the development database. Each framework's test runner must get its own values from the
//! environment that `init` names.

use std::fs;
use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::{prerequisite, tools};

use super::{Checkout, NEXT, PROBES, SYMFONY, VITE, command, start};

const DEVELOPMENT: (&str, &str) = (".env", "T_DB=dev-db\nT_KEY=key\n");
const TEST: (&str, &str) = (".env.test", "T_DB=test-db\n");
const PHPUNIT: &str = "phpunit ProbeTest.php";
const DJANGO_SETTINGS: &str = "import sys, environ
if 'test' in sys.argv:
    environ.Env.read_env('.env.test')
environ.Env.read_env('.env')
";
const DJANGO_TEST: &str = "import os, pathlib, django.test
class Probe(django.test.SimpleTestCase):
    def test_records_its_variables(self):
        pathlib.Path('seen').write_text(os.environ['T_DB'] + ' ' + os.environ['T_KEY'])
";

/// Runs the test of the application in `runners/APP`, which writes two variables to the file `seen`.
fn check(app: &str, files: &[(&str, &str)], script: &str, environment: &str) {
    let vault = start();
    let checkout = Checkout::new(&vault, app, &[DEVELOPMENT]);
    checkout.output(Command::new("cp").args(["-R", &format!("{PROBES}/runners/{app}/."), "."]));
    files.iter().for_each(|(file, text)| checkout.append(file, text));
    let seen = |shell: &mut Command| {
        checkout.output(shell.args(["-c", &format!("({script}) >&2 && cat seen && rm seen")]))
    };
    let in_test = || seen(&mut command(&vault, &["run", "-e", environment, "--", "sh"]));
    assert_eq!(
        seen(Command::new("sh").env_clear().env("PATH", "/usr/local/bin:/usr/bin:/bin")),
        "test-db key"
    );

    let shown = checkout.cli("init --yes");
    assert!(
        shown.lines().any(|line| line.contains("your tests would get dev's") && line.contains("T_DB")),
        "{shown}"
    );
    assert_eq!(seen(&mut command(&vault, &["run", "--", "sh"])), "dev-db key");

    let shown = checkout.cli("init --yes --with-test");
    assert!(shown.contains(&format!("run -e {environment} -- PROGRAM")), "{shown}");
    assert_eq!(in_test(), "test-db key");
    checkout.follow(&shown);
    assert_eq!(fs::read_to_string(checkout.path.join(".env")).unwrap_or_default(), "");
    assert_eq!(in_test(), "test-db key", "after following the advice: {shown}");
}

fn require_php(package: &str, folder: &str) {
    prerequisite::require_program("phpunit");
    prerequisite::require(package, Path::new("/usr/share/php").join(folder).exists());
}

#[test]
fn phpunit_keeps_laravels_test_database() {
    require_php("php-laravel-framework", "Illuminate/Foundation");
    let app = [("artisan", ""), (".env", "APP_ENV=local\n"), (".env.testing", "T_DB=unused\nT_KEY=key\n")];
    check("laravel", &app[..2], PHPUNIT, "test");
    check("laravel", &app, PHPUNIT, "testing");
}

#[test]
#[ignore = "needs Symfony: cargo xtask soak loaders"]
fn phpunit_keeps_symfonys_test_database() {
    require_php("php-symfony-dotenv", "Symfony/Component/Dotenv");
    check("symfony", &[SYMFONY, TEST], PHPUNIT, "test");
    let own = ("phpunit.xml", "<phpunit><php><env name='T_DB' value='test-db'/></php></phpunit>");
    check("symfony", &[SYMFONY, own], PHPUNIT, "test");
}

#[test]
#[ignore = "needs Rails: cargo xtask soak loaders"]
fn rails_test_keeps_its_database() {
    prerequisite::require_program("ruby");
    check("rails", &[("Gemfile", "gem 'dotenv-rails'"), TEST], "ruby bin/rails test", "test");
}

#[test]
#[ignore = "needs Jest and Vitest: cargo xtask soak loaders"]
fn jest_and_vitest_keep_their_database() {
    let modules = tools::installed("node-test-runners").join("node_modules");
    let script = |runner: &str| format!("NODE_PATH='{0}' '{0}'/.bin/{runner}", modules.display());
    check("next", &[NEXT, TEST], &script("jest --cacheDirectory .cache"), "test");
    check("vite", &[VITE, TEST], &script("vitest run"), "test");
}

#[test]
#[ignore = "needs Django: cargo xtask soak loaders"]
fn djangos_runner_and_pytest_keep_their_database() {
    let python = tools::installed("python-loaders").join("bin/python");
    for (module, file) in [
        ("django test --settings settings", (".env.test", "T_DB=test-db\nT_KEY=key\n")),
        ("pytest", ("pytest.ini", "env =\n    D:T_DB=test-db\n")),
    ] {
        let files =
            [("manage.py", ""), ("settings.py", DJANGO_SETTINGS), ("test_probe.py", DJANGO_TEST), file];
        check("django", &files, &format!("'{}' -m {module}", python.display()), "test");
    }
}
