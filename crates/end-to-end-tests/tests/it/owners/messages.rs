//! Messages about requests, grants and the logins of admins. The tests of `app` cover their queue.

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::{Receiver, URL_CREDENTIAL};
use serde_json::{Value, json};

use super::company::{Company, PROJECTS};
use super::{grant, in_shop};
use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};
use crate::terminal::{command, expect_code, run, run_piped};
use crate::vault::ADMIN;

const VAULT_URL: &str = "https://vault.example.com";

fn add(company: &Company, words: &str) -> Receiver {
    let receiver = Receiver::start();
    let words = Vec::from_iter(["notify", "add"].into_iter().chain(words.split(' ')));
    expect_code(&run_piped(&company.vault, &words, receiver.url()), 0, "added destination");
    receiver
}

fn choose(name: &str) -> String {
    in_shop("destinations", &json!({"name": name, "is_chosen": true}))
}

/// Makes Alan a member of `shop` who may ask for `prod`.
pub(super) async fn allow_requests(ada: &Caller) {
    ada.json(&in_shop("access", &json!({"kind": "person", "name": "alan", "access": {"dev": "write"}})))
        .await;
    ada.json(&in_shop("request-rules", &json!({"environment": "prod", "enabled": true}))).await;
}

/// Returns the ID of the request.
pub(super) async fn ask(person: &Caller, reason: &str) -> String {
    let body = json!({"environment": "prod", "level": "read", "duration_secs": 7_200, "reason": reason});
    person.json(&in_shop("access-requests", &body)).await["id"].as_str().unwrap().to_owned()
}

pub(super) async fn decide(person: &Caller, id: &str, action: &str, reason: &str) {
    person.json(&format!("POST /v1/admin/access-requests/{id}/{action} {}", json!({"reason": reason}))).await;
}

/// Waits for this many accepted messages, other than those about problems and gaps.
async fn bodies(receiver: &Receiver, count: usize) -> Vec<Value> {
    until("the messages arrive", async || {
        let accepted = receiver.requests().into_iter().filter(|request| request.status == 200);
        let bodies = accepted.map(|request| serde_json::from_str::<Value>(&request.body).unwrap());
        let is_wanted = |body: &Value| {
            body["type"].as_str().is_none_or(|kind| kind == "message" || kind.starts_with("access."))
        };
        Some(Vec::from_iter(bodies.filter(is_wanted))).filter(|bodies| bodies.len() >= count)
    })
    .await
}

/// Returns each webhook as its type, project, holder, actor and reason.
async fn lines(receiver: &Receiver, count: usize) -> Vec<String> {
    let line = |body: &Value| {
        let fields =
            ["project", "holder", "actor", "reason"].map(|key| body["data"][key].as_str().unwrap_or("-"));
        format!("{} {}", body["type"].as_str().unwrap(), fields.join(" ").replace("userpass/", ""))
            .trim()
            .to_owned()
    };
    bodies(receiver, count).await.iter().map(line).collect()
}

#[tokio::test]
async fn every_step_reaches_only_the_chosen_destinations() {
    let company = Company::start().await;
    let [old, other, team] =
        ["old", "other --access chosen", "team --access chosen"].map(|it| add(&company, it));
    let all = add(&company, "all --access all");
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    let words = ["project", "notify", "shop", "--add", "team"];
    let chosen = command(&company.vault, &words).env("VAULT_TOKEN", ada.token()).output().unwrap();
    expect_code(&chosen, 0, "yes, like all projects");
    expect_code(
        &run(&company.vault, &["project", "notify", "shop", "--add", "other", "--dry-run"]),
        0,
        "dry run",
    );
    let offers = ada.expect(&format!("GET {PROJECTS}/shop/destinations"), 200).await;
    assert!(!offers.contains(URL_CREDENTIAL) && !offers.contains("\"old\""), "{offers}");
    assert_eq!(ada.send(&choose("old")).await, ada.send(&choose("missing")).await);
    ada.expect(&choose("old"), 404).await;
    ada.expect(&in_shop("destinations", &json!({"name": "all", "is_chosen": false})), 409).await;
    alan.expect(&choose("other"), 403).await;

    decide(&ada, &ask(&alan, "one").await, "deny", "no").await;
    decide(&alan, &ask(&alan, "two").await, "withdraw", "").await;
    let id = ask(&alan, "three").await;
    assert_eq!(ask(&alan, "three").await, id);
    decide(&ada, &id, "approve", "").await;
    alan.json(&in_shop("end-access", &json!({"reason": "done"}))).await;
    for (level, reason) in [("write", "direct"), ("none", "enough")] {
        let body = json!({"kind": "person", "name": "bob", "access": {"prod": level}, "duration_secs": 60, "reason": reason});
        ada.json(&in_shop("temporary-access", &body)).await;
    }
    for _ in 0..2 {
        ada.json(&grant("group", "bea-team", "read")).await;
    }
    company.post("admin/projects/shop/rename", json!({"to": "store"})).await;
    let invitation = json!({"name": "eve", "access": {"dev": "read"}});
    ada.json(&format!("POST {PROJECTS}/store/invitations {invitation}")).await;
    let expected = [
        "access.requested /secret/shop alan alan one",
        "access.denied /secret/shop alan ada no",
        "access.requested /secret/shop alan alan two",
        "access.withdrawn /secret/shop alan alan",
        "access.requested /secret/shop alan alan three",
        "access.granted /secret/shop alan ada",
        "access.ended /secret/shop alan alan done",
        "access.given_temporary /secret/shop bob ada direct",
        "access.ended /secret/shop bob ada enough",
        "access.given_lasting /secret/shop bea-team ada",
        "access.given_lasting /secret/store eve ada",
    ];
    assert_eq!(lines(&team, expected.len()).await, expected);
    assert_eq!(lines(&all, expected.len() + 1).await[1..], expected);

    // A replacement keeps the owners' choices.
    let moved = add(&company, "team --replace");
    let body = json!({"kind": "person", "name": "bob", "access": {"dev": "read"}});
    for project in ["shop-eu", "store"] {
        company.post(&format!("admin/projects/{project}/access"), body.clone()).await;
    }
    assert_eq!(lines(&moved, 1).await, ["access.given_lasting /secret/store bob bootstrap-admin"]);
    for silent in [old, other] {
        assert_eq!(lines(&silent, 0).await, [""; 0]);
    }
    expect_code(&run(&company.vault, &["notify", "list"]), 0, "access in chosen projects");
}

#[tokio::test]
async fn a_chat_message_has_one_link_and_a_reason_stays_text() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    allow_requests(&ada).await;
    let [slack, teams] = ["slack", "teams"].map(|format| {
        add(&company, &format!("{format} --format {format} --access all --link-to {VAULT_URL}/"))
    });
    let id = ask(&company.sign_in("alan").await, "<!here> *now* [a](https://a.example)").await;
    let link = format!("{VAULT_URL}/ui/requests/{id}");
    let texts = [
        "userpass/alan asks for read access to shop/prod for 2h.".to_owned(),
        "Reason: ‹!here› *now* [a](https:\u{200b}//a.example)".to_owned(),
        format!("hyperion-vault access approve {id}"),
    ];

    let message = bodies(&slack, 1).await.remove(0);
    assert_eq!(message["text"], "hyperion-vault (slack): Access requested");
    let blocks =
        Vec::from_iter(message["blocks"].as_array().unwrap().iter().map(|block| block["text"].clone()));
    assert_eq!(
        blocks[1..4],
        texts.clone().map(|text| json!({"type": "plain_text", "text": text, "emoji": false}))
    );
    assert_eq!(
        blocks[4..],
        [json!({"type": "mrkdwn", "text": format!("<{link}|Open the request>"), "verbatim": true})]
    );

    let card = bodies(&teams, 1).await.remove(0)["attachments"][0]["content"].take();
    let lines = Vec::from_iter(card["body"].as_array().unwrap().iter().map(|block| block["inlines"].clone()));
    assert_eq!(lines[1..], texts.map(|text| json!([{"type": "TextRun", "text": text}])));
    assert_eq!(card["actions"][0]["url"], link);

    for (options, cause) in [
        (json!({"access": "all", "vault_url": "https://a.example|b>"}), "must be a URL"),
        (json!({"access": "mine"}), "none, chosen or all"),
        (json!({"access": "all", "format": "heartbeat", "problems": true}), "heartbeat cannot"),
    ] {
        let mut body = options;
        body["url"] = slack.url().into();
        let refusal = company.admin.expect(&format!("PUT /v1/admin/notifications/bad {body}"), 400).await;
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[tokio::test]
async fn messages_name_the_layers_that_the_access_reads() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    allow_requests(&ada).await;
    ada.json(&in_shop("layers", &json!({"environments": ["prod"], "add": ["dev"]}))).await;
    let [hook, slack] =
        ["hook --access all", "slack --format slack --access all"].map(|it| add(&company, it));
    decide(&ada, &ask(&company.sign_in("alan").await, "why").await, "approve", "").await;
    ada.json(&grant("person", "bob", "read")).await;
    for body in bodies(&hook, 3).await {
        assert_eq!(body["data"]["layers"], json!(["shop/dev"]), "{body}");
    }
    let message = bodies(&slack, 1).await.remove(0).to_string();
    assert!(message.contains("This includes reading the layers: shop/dev"), "{message}");
}

#[tokio::test]
async fn the_last_destination_of_an_on_call_rule_stays() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let team = Receiver::start();
    let put = |name: &str, access: &str| {
        let body = json!({"url": team.url(), "access": access, "problems": false, "admin_logins": true, "replace": true});
        format!("PUT /v1/admin/notifications/{name} {body}")
    };
    company.admin.json(&put("team", "chosen")).await;
    let rule =
        in_shop("request-rules", &json!({"environment": "prod", "enabled": true, "on_call": "bea-team"}));
    ada.expect(&rule, 409).await;
    ada.json(&choose("team")).await;
    ada.json(&rule).await;

    let remove = "DELETE /v1/admin/notifications/team";
    let unchoose = in_shop("destinations", &json!({"name": "team", "is_chosen": false}));
    for (caller, change) in
        [(&company.admin, remove), (&company.admin, &put("team", "none")), (&ada, &unchoose)]
    {
        let refusal = caller.expect(change, 409).await;
        assert!(refusal.contains("only team is told"), "{refusal}");
    }
    company.admin.json(&put("other", "all")).await;
    company.admin.json(remove).await;

    // A deleted environment holds no destination, so it cannot come back without one.
    company.post("admin/projects/shop/delete", json!({"environment": "prod"})).await;
    company.admin.json("DELETE /v1/admin/notifications/other").await;
    let refusal = company.admin.expect(&in_shop("undelete", &json!({"environment": "prod"})), 409).await;
    assert!(refusal.contains("nobody would be told"), "{refusal}");
}

#[tokio::test]
async fn an_emergency_falls_back_to_the_destinations_of_problems_and_outlasts_a_restore() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let rule = json!({"environment": "prod", "enabled": true, "on_call": "bea-team"});
    let refusal = ada.expect(&in_shop("request-rules", &rule), 409).await;
    assert!(
        refusal.contains("nobody would be told when someone on call takes access to shop/prod"),
        "{refusal}"
    );
    let alerts = add(&company, "alerts");
    ada.json(&in_shop("request-rules", &rule)).await;
    let earlier = backup(&company.vault).await;
    alerts.respond_with(503);
    let bea = company.sign_in("bea").await;
    for reason in ["one", "two"] {
        ask(&bea, reason).await;
        bea.json(&in_shop("end-access", &json!({}))).await;
    }
    assert_eq!(restore(&company.vault, "", earlier).await.status(), 204);
    alerts.respond_with(200);
    expect_code(&run(&company.vault, &["notify", "test", "alerts"]), 0, "accepted");
    assert_eq!(
        lines(&alerts, 2).await,
        ["one", "two"].map(|it| format!("access.emergency /secret/shop bea bea {it}"))
    );
}

#[tokio::test]
async fn another_clusters_waiting_messages_are_not_restored() {
    let company = Company::start().await;
    let theirs = add(&company, "team --access all");
    theirs.respond_with(503);
    let ada = company.sign_in("ada").await;
    allow_requests(&ada).await;
    // The first message is in the destination's own row.
    ask(&company.sign_in("alan").await, "theirs").await;
    let file = backup(&company.vault).await;

    let other = Company::start().await;
    let ours = add(&other, "team --access all");
    assert_eq!(restore(&other.vault, "?other_cluster=true", file).await.status(), 204);
    expect_code(&run(&other.vault, &["lease", "resume", "--yes"]), 0, "");
    let admin = Caller::sign_in(&other.vault, ADMIN).await;
    admin.json(&grant("person", "bob", "read")).await;
    assert_eq!(lines(&ours, 1).await, ["access.given_lasting /secret/shop bob bootstrap-admin"]);
}

#[tokio::test]
async fn the_web_form_sets_and_shows_what_a_destination_receives() {
    let company = Company::start().await;
    let url = Receiver::start().url().to_owned();
    let options = format!("access=chosen&admin_logins=yes&vault_url={VAULT_URL}");
    let form =
        format!("POST /ui/notifications save=&name=team&format=webhook&problems=no&{options}&url={url}");
    company.admin.expect(&form, 200).await;
    let listed = company.admin.json("GET /v1/admin/notifications").await;
    let stored = ["problems", "access", "admin_logins", "vault_url"].map(|field| listed[0][field].clone());
    assert_eq!(stored, [json!(false), json!("chosen"), json!(true), json!(VAULT_URL)]);
    let page = company.admin.expect("GET /ui/notifications", 200).await;
    assert!(page.contains("access in chosen projects, admin logins"), "{page}");
    assert!(company.admin.expect("GET /ui/notifications?name=team", 200).await.contains(VAULT_URL));
}

#[tokio::test]
async fn only_logins_with_an_admins_rights_are_announced() {
    let company = Company::start().await;
    let _problems = add(&company, "problems");
    let security = add(&company, "security --admin-logins");
    company.post("auth/userpass/users/bob", json!({"token_roles": ["admin"]})).await;
    company.post("identity/group/name/bea-team", json!({"roles": ["admin"]})).await;
    let revoker = r#"path "auth/token/revoke-accessor" { capabilities = ["update"] }"#;
    company.post("sys/policies/acl/revoker", json!({"policy": revoker})).await;
    company.post("auth/userpass/users/alan", json!({"token_policies": ["revoker"]})).await;
    for name in ["ada", "alan", "bob", "bea"] {
        company.sign_in(name).await;
    }
    assert_eq!(lines(&security, 2).await, ["access.admin_login - bob bob", "access.admin_login - bea bea"]);
}
