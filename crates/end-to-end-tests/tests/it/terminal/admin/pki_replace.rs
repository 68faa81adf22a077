//! `pki replace-intermediate` and other changes to a CA, checked with OpenSSL.

use serde_json::Value;

use super::pki_setup::openssl;
use super::{Cli, start};

const REPLACE: &str = "pki replace-intermediate";

impl Cli<'_> {
    fn set_up_ca(&self) {
        self.save("root.pem", self.ok("setup pki --domains example.com"));
    }

    fn data(&self, line: &str) -> Value {
        self.json(line)["data"].take()
    }

    fn default_issuer(&self, field: &str) -> String {
        self.ok(&format!("read /pki/issuer/default --field {field}")).trim().to_owned()
    }

    fn issue_to(&self, file: &str) {
        let issued = self.data("write /pki/issue/default common_name=example.com");
        self.save(
            file,
            ["certificate", "issuing_ca"].map(|field| issued[field].as_str().unwrap()).join("\n"),
        );
    }

    /// Verifies a chain with the root's CRL and that of the intermediate `issuer`.
    #[track_caller]
    fn expect_verdict(&self, file: &str, issuer: &str, verdict: &str) {
        let issuers = ["pki-root/issuer/default", &format!("pki/issuer/{issuer}")];
        self.save("crls.pem", issuers.map(|path| self.ok(&format!("read /{path}/crl --field crl"))).concat());
        let line =
            format!("verify -crl_check_all -CRLfile crls.pem -CAfile root.pem -untrusted {file} {file}");
        let (_, output) = openssl(self.vault, &line);
        assert!(output.contains(verdict), "{output}");
    }

    /// Has the root certify the default issuer's key again.
    fn sign_again(&self, terms: &str) -> String {
        let key = self.default_issuer("key_id");
        self.save(
            "ca.csr",
            self.ok(&format!("write /pki/intermediate/cross-sign key_ref={key} --field csr")),
        );
        self.ok(&format!("write /pki-root/root/sign-intermediate csr=@ca.csr {terms} --field certificate"))
    }
}

#[test]
fn previews_replaces_and_revokes() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    cli.issue_to("old.pem");
    cli.save("never-imported.pem", cli.sign_again("common_name=Spare"));
    let old = cli.default_issuer("issuer_id");
    cli.expect(&format!("{REPLACE} --dry-run"), 0, "Intermediate CA 2 (a new ec key, for 1825d)");
    cli.expect(REPLACE, 1, "pass --yes");
    cli.expect(&format!("{REPLACE} --yes --revoke"), 1, "needs --issuer");
    cli.expect(&format!("{REPLACE} --yes --mount pki-root --root-mount pki"), 1, "not an intermediate");
    assert_eq!(cli.ok("list /pki/keys").lines().count(), 1);

    cli.expect(&format!("{REPLACE} --yes"), 0, "now issuing with example.com Intermediate CA 2");
    cli.issue_to("new.pem");
    cli.expect_verdict("old.pem", &old, ": OK");
    for _ in 0..2 {
        assert_eq!(cli.json(&format!("{REPLACE} --yes --issuer {old} --revoke"))["new"], Value::Null);
    }
    cli.expect_verdict("old.pem", &old, "certificate revoked");
    cli.expect_verdict("never-imported.pem", &old, "certificate revoked");
    cli.expect_verdict("new.pem", "default", ": OK");

    cli.ok("setup pki --domains example.org --mount other --root-mount other-root");
    let moved = format!(
        "{REPLACE} --yes --root-mount other-root --revoke --issuer {}",
        cli.default_issuer("issuer_id")
    );
    cli.expect(&moved, 1, "add --new-root");
    cli.expect(&format!("{moved} --new-root"), 1, "revoke it at its own parent");
    assert_eq!(cli.default_issuer("common_name"), "example.com Intermediate CA 3");
}

#[test]
fn the_successor_inherits_restrictions_and_settings() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    cli.ok("write /pki/config/issuers default_follows_latest_issuer=true");
    cli.save(
        "ca.csr",
        cli.ok("write /pki/intermediate/generate/internal key_type=ec key_bits=521 --field csr"),
    );
    let sign = "write /pki-root/root/sign-intermediate csr=@ca.csr common_name=Shop organization=Example ttl=400d \
                max_path_length=1 ext_key_usage=ServerAuth permitted_dns_domains=example.com,example.org \
                excluded_ip_ranges=10.0.0.0/9,::/0 permitted_uri_domains=.example.com --field certificate";
    cli.save("old.pem", cli.ok(sign));
    cli.ok("write /pki/intermediate/set-signed certificate=@old.pem");
    cli.ok("write /pki/issuer/default leaf_not_after_behavior=truncate crl_distribution_points=http://ca.test/old");
    assert!(cli.expect(&format!("{REPLACE} --yes"), 0, "fixed URLs").contains("for 400d"));
    cli.save("new.pem", cli.default_issuer("certificate"));

    let show = "x509 -noout -ext basicConstraints,keyUsage,extendedKeyUsage,nameConstraints -in";
    let [old, new] = ["old.pem", "new.pem"].map(|file| openssl(&vault, &format!("{show} {file}")).1);
    assert!(old == new && new.contains("10.0.0.0/255.128.0.0"), "{old}{new}");
    let text = openssl(&vault, "x509 -text -nameopt RFC2253 -in new.pem").1;
    assert!(text.contains("CN=Shop 2,O=Example") && text.contains("P-521"), "{text}");
    assert_eq!(cli.default_issuer("leaf_not_after_behavior"), "truncate");
    assert_eq!(cli.default_issuer("crl_distribution_points"), "[]");

    cli.save("odd.pem", cli.sign_again("common_name=Odd serial_number=7"));
    cli.ok("write /pki/intermediate/set-signed certificate=@odd.pem");
    cli.expect(&format!("{REPLACE} --yes"), 1, "cannot inherit the old one's subject attribute");
}

/// Each run may write to one more path, so it stops one step later than the run before.
#[test]
fn continues_after_an_interruption_at_every_step() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    cli.ok("write /pki/issuer/default issuer_name=first");
    cli.ok(
        "write /pki/roles/pinned issuer_ref=first allowed_domains=a.test,b.test allow_localhost=false ttl=1h",
    );
    let mut role = cli.data("read /pki/roles/pinned");
    let operator = Cli { token: cli.ok("write auth/token/create policies=ca --field token"), ..cli.clone() };
    let mut policy = String::new();
    let mut allow = |path: &str, capability: &str| {
        policy.extend(["path \"", path, "\" { capabilities = [\"read\", \"", capability, "\"] }\n"]);
        cli.piped("write sys/policies/acl/ca policy=-", &policy, 0, "");
    };
    allow("pki*", "list");
    for path in [
        "pki/intermediate/generate/*",
        "pki-root/root/sign-intermediate",
        "pki/intermediate/set-signed",
        "pki/issuer/+",
        "pki/roles/pinned",
        "pki/config/issuers",
        "pki/key/+",
    ] {
        operator.expect(&format!("{REPLACE} --yes"), 4, "run the same command again");
        cli.issue_to("leaf.pem");
        allow(path, "update");
    }
    operator.expect(&format!("{REPLACE} --yes"), 0, "now issuing with example.com Intermediate CA 2");
    assert_eq!(
        ["keys", "issuers"].map(|folder| cli.ok(&format!("list /pki/{folder}")).lines().count()),
        [2, 3]
    );
    role["issuer_ref"] = cli.default_issuer("issuer_id").into();
    assert_eq!(cli.data("read /pki/roles/pinned"), role);
    cli.expect_verdict("leaf.pem", "default", ": OK");
    cli.expect(&format!("{REPLACE} --dry-run"), 0, "Intermediate CA 3 (a new ec key");
}

#[test]
fn refuses_a_replacement_that_could_not_issue() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    cli.ok("write /pki/roles/plain allow_any_name=true");
    cli.ok("mount edit pki --default-ttl 25d");
    cli.expect(&format!("{REPLACE} --ttl 20d --yes"), 1, "the role default, plain would outlast");
    let old = cli.default_issuer("issuer_id");
    cli.expect(&format!("{REPLACE} --ttl 20d --issuer {old} --revoke --dry-run"), 0, "will be refused");

    cli.ok("write /pki-root/config/issuers default_follows_latest_issuer=true");
    let preview = format!("{REPLACE} --new-root --dry-run");
    for (terms, code, words) in [
        ("ttl=85d", 0, "until the root expires at"),
        ("ttl=20d", 1, "replace the root first"),
        ("not_before=2090-01-01T00:00:00Z not_after=2091-01-01T00:00:00Z", 1, "is not valid yet"),
    ] {
        cli.ok(&format!("write /pki-root/root/generate/internal common_name=Next key_type=ec {terms}"));
        cli.expect(&preview, code, words);
    }
    cli.ok("write /pki-root/issuer/default/revoke");
    cli.expect(&preview, 1, "Next is revoked");
    assert_eq!(cli.ok("list /pki/keys").lines().count(), 1);
}

#[test]
fn suggests_the_successor_for_a_role_that_was_left_behind() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    let old = cli.default_issuer("issuer_id");
    cli.ok(&format!("{REPLACE} --yes"));
    cli.ok(&format!("write /pki/roles/pinned issuer_ref={old}"));
    cli.expect(&format!("{REPLACE} --issuer {old} --dry-run"), 0, "issuer_ref to default in the role pinned");
}

#[test]
fn addresses_follow_a_moved_mount_or_cause_a_warning() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("setup pki --domains example.com --mount first --ca-url http://ca.test");
    cli.expect("mount move first pki --yes", 0, "will reject its certificates");
    cli.issue_to("leaf.pem");
    let text = openssl(&vault, "x509 -text -in leaf.pem").1;
    assert!(text.contains("http://ca.test/v1/pki/ocsp") && !text.contains("/first/"), "{text}");
    assert!(cli.ok("read /pki/config/cluster --field path").trim().ends_with("/v1/pki"));
    assert_eq!(cli.json("write /pki/issue/default common_name=example.com")["warnings"], Value::Null);

    cli.ok("write sys/remount from=pki to=pk");
    cli.expect("write /pk/issue/default common_name=example.com", 0, "this mount is at pk/");
    cli.expect("setup pki --domains example.com --mount pk", 0, "which is another mount");
}

#[tokio::test]
async fn the_crl_bundle_fails_while_the_root_in_use_is_disabled() {
    let vault = start();
    let count_crls = async || {
        let response = vault.request(reqwest::Method::GET, "/v1/pki/bundle/crl").send().await.unwrap();
        response.text().await.unwrap().matches("-BEGIN").count()
    };
    let cli = Cli::admin(&vault);
    cli.set_up_ca();
    cli.expect("mount disable pki-root --yes", 0, "the CAs below it");
    cli.expect("read /pki/bundle/crl", 1, "lack the CRL of example.com Root CA");
    cli.expect("mount restore pki-root --to old-root", 0, "addresses below old-root");
    assert_eq!(count_crls().await, 2);

    cli.ok("setup pki --domains example.org --mount other");
    cli.ok(&format!("{REPLACE} --new-root --yes"));
    cli.ok("mount disable old-root --yes");
    assert_eq!(count_crls().await, 3);
}
