//! A decision asks the directory who is still in the rule's groups.

use hyperion_vault_fixtures::webhook::Receiver;

use super::{ASK, READ, Shop, start};
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, Slapd};

#[tokio::test]
async fn whoever_has_left_a_group_neither_approves_nor_gets_access() {
    let slapd = Slapd::start().await;
    let vault = start();
    let Shop { admin, .. } = Shop::create(&vault);
    admin.ok("write sys/auth/ldap type=ldap");
    admin.save("config.json", slapd.config().to_string());
    admin.ok("write auth/ldap/config @config.json");
    let [cy, dee, eve] = [("leads", "cy"), ("devs", "dee"), ("night", "eve")].map(|(group, name)| {
        slapd.add_user(name, "password");
        slapd.add_group(group, name);
        admin.ok(&format!("group create {group} --sso ldap"));
        admin.log_in(&format!("auth/ldap/login/{name} password"), "password")
    });
    let set_member = |group: &str, member: &str| {
        slapd.change(
            &format!("cn={group},{GROUPS}"),
            "modify",
            &format!("replace: member\nmember: {member}"),
        );
    };
    let chat = Receiver::start();
    admin.piped("notify add chat --access all", chat.url(), 0, "");
    admin.ok("project requests shop -e prod --on --requesters devs --approvers leads --on-call night");

    let approve = format!("access approve {}", dee.ask(ASK));
    for (group, name, code, cause) in
        [("leads", "cy", 4, "not an approver"), ("devs", "dee", 1, "may no longer ask")]
    {
        set_member(group, SERVICE);
        cy.expect(&approve, code, cause);
        dee.expect(READ, 4, "");
        set_member(group, &format!("uid={name},{PEOPLE}"));
    }
    cy.ok(&approve);
    assert_eq!(dee.ok(READ), "for-prod");
    set_member("night", SERVICE);
    eve.expect(ASK, 3, "no such project");

    // Without the directory, the memberships that it last confirmed count.
    dee.ok("access end shop");
    drop(slapd);
    cy.ok(&format!("access approve {}", dee.ask(ASK)));
    assert_eq!(dee.ok(READ), "for-prod");
}
