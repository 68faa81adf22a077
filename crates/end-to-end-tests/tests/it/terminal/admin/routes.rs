//! Every report names the same routes to a secret. Each test compares them with what really works.

use serde_json::Value;

use super::projects::{token, user};
use super::{Cli, start};

const READ: &str = "secret get shop/prod";
const ALL_CLEAR: &str = "no grant, group or login gives";

fn texts(list: &Value, field: &str) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap().to_owned()).collect()
}

fn kept(cli: &Cli<'_>, question: &str) -> Vec<String> {
    texts(&cli.json(&format!("access kept {question}"))["kept"], "through")
}

/// Returns the status of the page with which an invited person chooses a password.
async fn open_invitation(cli: &Cli<'_>, printed: &str) -> u16 {
    let (_, rest) = printed.split_once('#').unwrap();
    let code = rest.split_whitespace().next().unwrap();
    let request = cli.vault.request(reqwest::Method::POST, "/ui/invitation");
    let request = request
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded");
    request.body(format!("code={code}")).send().await.unwrap().status().as_u16()
}

/// Regression test: the all-clear was printed while a former owner's invitation still worked.
#[tokio::test]
async fn what_a_former_owner_created_is_listed_until_it_ends() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let [ada, olga] = ["ada", "olga"].map(|name| user(&admin, name));
    admin.ok("project create shop -e dev,prod");
    admin.ok("project edit shop --add-owner ada --add-owner olga --owners-may-invite true");
    ada.ok("project grant shop ada --read dev,prod");
    let link = ada.ok("user invite carl --in shop --read prod");
    ada.ok("user invite dan --in shop --read prod");
    let replaced = olga.ok("user invite dan --in shop --read prod");
    let web = token(&ada, "web --in shop --read prod");
    let share = ada.ok("secret share shop/prod");
    for environment in ["dev", "prod"] {
        let request = vault.request(reqwest::Method::GET, &format!("/v1/secret/data/shop/{environment}"));
        let request = request.header("x-vault-token", &ada.token).header("x-vault-wrap-ttl", "1h");
        assert_eq!(request.send().await.unwrap().status(), 200);
    }
    admin.expect("project edit shop --remove-owner ada", 0, "the open invitation of userpass/carl");
    admin.ok("project grant shop ada --none prod");

    let question = "ada --in shop --none prod";
    let listed = kept(&admin, question);
    let check = admin.expect("access check ada read shop/prod", 4, "");
    assert_eq!(listed.len(), 4, "{listed:?}");
    for route in ["the token web", "invitation of userpass/carl", "the share ", "from secret/data/shop/prod"]
    {
        assert!(listed.iter().any(|through| through.contains(route)), "{route}: {listed:?}");
        assert!(check.contains(route), "{route}: {check}");
    }
    assert!(!check.contains("shop/dev") && !check.contains("userpass/dan"), "{check}");
    let for_owner = kept(&olga, question).join("\n");
    assert!(for_owner.contains("userpass/carl") && !for_owner.contains("the share"), "{for_owner}");

    assert_eq!(open_invitation(&admin, &link).await, 200);
    olga.ok(&format!("access kept {question} --end-kept"));
    assert_eq!(open_invitation(&admin, &link).await, 404);
    assert_eq!(open_invitation(&admin, &replaced).await, 200);
    web.expect(READ, 4, "");
    let rest = texts(&admin.json(&format!("access kept {question}"))["kept"], "id").join(",");
    admin.expect(&format!("access kept {question} --end {rest}"), 0, ALL_CLEAR);
    admin.piped("secret receive", share.trim(), 3, "");
}

/// Regression test: only offboarding knew of these, and the other reports gave an all-clear.
#[test]
fn passwords_and_secret_ids_are_in_every_report() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let [ada, olga] = ["ada", "olga"].map(|name| user(&admin, name));
    admin.ok("project create shop -e prod");
    admin.ok("project edit shop --add-owner olga");
    admin.ok("group create admins --role admin --member ada");
    for name in ["bob --role shop-prod-read", "eve"] {
        ada.piped(&format!("user create {name}"), "password", 0, "created");
    }
    ada.ok("write sys/auth/approle type=approle");
    ada.ok("write auth/approle/role/Deploy token_roles=shop-prod-read role_id=deploy");
    ada.ok("write auth/approle/role/open token_roles=shop-prod-read role_id=open bind_secret_id=false token_bound_cidrs=127.0.0.1/32");
    let secret_id = ada.ok("write auth/approle/role/Deploy/secret-id metadata={} --field secret_id");
    let job = admin.log_in("auth/approle/login role_id=deploy secret_id", secret_id.trim());
    admin.ok("group edit admins --remove-member ada");

    let question = "ada --in shop --none prod";
    let listed = kept(&admin, question);
    let check = admin.expect("access check ada read shop/prod", 4, "");
    let offboarding = admin.json("user clean-up ada --dry-run")["exposure"]["items"].to_string();
    assert_eq!(listed.len(), 3, "{listed:?}");
    for (route, item) in [
        ("the password of userpass/bob that they set", "/auth/userpass/users/bob"),
        ("the role ID of approle/open", "/auth/approle/role/open/role-id"),
        ("the secret ID ", "secret-id:"),
    ] {
        assert!(listed.iter().any(|through| through.contains(route)), "{route}: {listed:?}");
        assert!(check.contains(route), "{route}: {check}");
        assert!(offboarding.contains(item), "{item}: {offboarding}");
    }
    assert_eq!(kept(&olga, question), ["a credential or share that only an admin can see"]);

    // The tokens of a secret ID outlive it.
    admin.ok("delete auth/approle/role/open --yes");
    admin.ok(&format!("access kept {question} --end-kept"));
    for route in ["the secret ID ", "the token "] {
        job.ok(READ);
        let all = admin.json(&format!("access kept {question}"));
        let position = texts(&all["kept"], "through").iter().position(|it| it.starts_with(route));
        admin.ok(&format!("access kept {question} --end {}", texts(&all["kept"], "id")[position.unwrap()]));
    }
    job.expect(READ, 4, "");

    // Whoever knew the first password may have chosen the second.
    let bob = admin.log_in("auth/userpass/login/bob password", "password");
    bob.save("current", "password");
    bob.piped("user passwd --current-file current --new-file -", "another-password", 0, "changed");
    assert_eq!(kept(&admin, question), ["the password of userpass/bob that they may know"]);
    admin.ok("user confirm ada /auth/userpass/users/bob --yes");
    admin.expect(&format!("access kept {question}"), 0, ALL_CLEAR);
    assert!(!admin.expect("access check ada read shop/prod", 4, "").contains("userpass/bob"));
    admin.ok("user confirm ada /auth/userpass/users/bob --undo --yes");
    assert_eq!(kept(&admin, question).len(), 1);
}

#[test]
fn linked_logins_later_ends_layers_and_disabled_people_are_routes() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let [ada, bob] = ["ada", "bob"].map(|name| user(&admin, name));
    admin.ok("project create shop -e dev,prod");

    admin.ok("write sys/auth/staff type=userpass");
    admin.piped("write auth/staff/users/lovelace token_roles=shop-prod-read password=-", "password", 0, "");
    admin.ok("user link userpass/ada staff/lovelace");
    admin.log_in("auth/staff/login/lovelace password", "password").ok(READ);
    ada.expect(READ, 4, "");
    admin.expect("access check userpass/ada read shop/prod", 0, "their linked login staff/lovelace");
    for report in ["access who-can read shop/prod", "access people"] {
        admin.expect(report, 0, "staff/lovelace, userpass/ada");
    }

    // Regression test: the list before a deletion left out the other logins of those who have the role.
    admin.ok("role create old --allow read:shop/prod");
    admin.ok("user edit ada --add-role old");
    assert_eq!(kept(&admin, "--role old"), ["the role shop-prod-read of the login staff/lovelace"]);

    let long = admin.json("project grant shop bob --write prod --for 8h");
    let end = long[0]["ends_at"].as_str().unwrap();
    admin.expect(
        "project grant shop bob --read prod --for 1h",
        0,
        &format!("has write access to prod until {end}"),
    );
    admin.ok("project grant shop bob --end prod");

    admin.ok("project create platform -e common");
    admin.ok("project edit shop --add-owner bob");
    admin.ok("project share platform -e common --with shop --yes");
    let question = "bob --in platform --none common";
    assert_eq!(kept(&admin, question), ["owning the project shop"]);
    bob.ok("project layer shop -e prod --add platform/common --yes --allow-broken");
    bob.ok("project grant shop bob --read prod");
    bob.ok("secret get platform/common");
    admin.expect("project grant platform bob --none common", 0, "as a layer of shop/prod");

    admin.ok("group create oncall --role shop-prod-read --member bob");
    admin.ok("user disable bob");
    admin.expect("project grant shop bob --none prod", 0, "the group oncall, once they are enabled again");
    admin.expect(
        "access check bob read shop/prod",
        4,
        "once enabled again, can get this access through the group",
    );
    assert!(!admin.ok("access who-can read shop/prod").contains("bob"));
    admin.expect(
        "user enable bob",
        0,
        "userpass/bob has access again through owning the project shop; the group oncall\n",
    );
    bob.ok(READ);
    admin.expect("user enable bob", 0, "was not disabled, so nothing changed");
}

#[test]
fn an_owner_gets_what_a_leaver_saw_in_the_project_and_its_layers() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let [olga, eve] = ["olga", "eve"].map(|name| user(&admin, name));
    admin.ok("role create reader --allow read:*");
    admin.piped("user create bob --role reader", "password", 0, "created");
    let bob = admin.log_in("auth/userpass/login/bob password", "password");
    for project in ["shop -e prod", "platform -e common,private", "payroll -e prod"] {
        admin.ok(&format!("project create {project}"));
    }
    admin.ok("project edit shop --add-owner olga");
    admin.ok("project grant shop eve --read prod");
    admin.ok("project share platform -e common --with shop --yes");
    admin.ok("project layer shop -e prod --add platform/common --yes");
    for (project, environment) in
        [("shop", "prod"), ("platform", "common"), ("platform", "private"), ("payroll", "prod")]
    {
        let key = format!("{project}_{environment}").to_uppercase();
        let value = if project == "platform" { &key } else { "the same" };
        admin.piped(&format!("env set {key} --in {project} -e {environment}"), value, 0, "");
        bob.ok(&format!("secret get {project}/{environment}"));
    }
    admin.ok("env rename prod live --in shop --yes");
    admin.ok("user offboard bob --yes");

    let verdicts = || {
        let found = olga.json("access seen bob --in shop");
        let text = found.to_string().to_lowercase();
        assert!(!text.contains("payroll") && !text.contains("private"), "{text}");
        let all = found["exposure"]["verdicts"].as_array().unwrap().iter();
        Vec::from_iter(
            all.map(|one| ["id", "key", "verdict"].map(|field| one[field].as_str().unwrap()).join(" ")),
        )
    };
    let layer = "/secret/platform/common PLATFORM_COMMON unchanged";
    assert_eq!(verdicts(), [layer, "/secret/shop/live SHOP_PROD unchanged"]);
    // `elsewhere` would tell the owner that payroll has the old value.
    admin.piped("env set SHOP_PROD --in shop -e live", "another", 0, "");
    admin.ok("user delete bob --yes");
    assert_eq!(verdicts(), [layer, "/secret/shop/live SHOP_PROD changed"]);
    olga.expect("access seen bob --in shop", 0, "ask an admin to run");
    olga.expect("access seen nobody --in shop", 3, "no such person");
    olga.expect("access seen bob --in payroll", 4, "");
    eve.expect("access seen bob --in shop", 4, "");
}
