//! The engine says what a real OpenBao said.

#![allow(clippy::unwrap_used, clippy::panic)]

use super::*;

const DECISIONS: &str = include_str!("../../tests/vectors/openbao_decisions.txt");

/// `PATH=CAPABILITIES …`, with `;` between the policies.
fn acl(token: &str) -> Acl {
    let policies: Vec<_> = token.split(" ; ").map(policy).collect();
    Acl::compile(&[], &policies.iter().collect::<Vec<_>>())
}

fn policy(rules: &str) -> Policy {
    let rule = |rule: &str| {
        let (path, capabilities) = rule.split_once('=').unwrap();
        let capabilities: Vec<_> = capabilities.split(',').filter(|name| !name.is_empty()).collect();
        format!("path {path:?} {{ capabilities = {capabilities:?} }}\n")
    };
    Policy::parse(&rules.split(' ').map(rule).collect::<String>()).unwrap()
}

fn operation(text: &str) -> Operation {
    match text {
        "create" => Operation::Create,
        "update" => Operation::Update,
        "patch" => Operation::Patch,
        "read" => Operation::Read,
        "delete" => Operation::Delete,
        "delete-latest" => Operation::DeleteCurrent,
        "delete-versions" => Operation::DeleteVersions,
        "undelete-versions" => Operation::UndeleteVersions,
        "destroy-versions" => Operation::DestroyVersions,
        "read-metadata" => Operation::ReadMetadata,
        "create-metadata" => Operation::CreateMetadata,
        "update-metadata" => Operation::UpdateMetadata,
        "patch-metadata" => Operation::PatchMetadata,
        _ => panic!("{text}"),
    }
}

fn answer(holder: &Principal, question: &[&str]) -> String {
    let yes_or_no = |is_granted| if is_granted { "yes".to_owned() } else { "no".to_owned() };
    match question {
        ["capabilities", path] => holder.acl.capabilities(path).join(","),
        ["secret", what, name] => {
            yes_or_no(holder.authorize(operation(what), &SecretName::parse(name).unwrap()).is_ok())
        }
        ["list", path] => yes_or_no(holder.acl.lists(path)),
        ["call", needed, path] => {
            let needed: Vec<_> = needed.split(',').map(|name| Capability::parse(name).unwrap()).collect();
            yes_or_no(holder.acl.permits(path, CapabilitySet::of(&needed)))
        }
        ["below", mount] => yes_or_no(holder.acl.reaches_below(mount)),
        _ => panic!("{question:?}"),
    }
}

#[test]
fn openbao_and_the_engine_decide_alike() {
    let (mut holder, mut token, mut decisions) = (None, "", 0);
    for line in DECISIONS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(rules) = line.strip_prefix("token ") {
            token = rules;
            holder = Some(Principal {
                token: TokenName::parse("t").unwrap(),
                fingerprint: TokenFingerprint::of(b"t"),
                role: None,
                acl: Arc::new(acl(rules)),
            });
            continue;
        }
        let (question, expected) = line.rsplit_once(' ').unwrap();
        let question: Vec<_> = question.split(' ').collect();
        assert_eq!(answer(holder.as_ref().unwrap(), &question), expected, "{token}\n{line}");
        decisions += 1;
    }
    assert_eq!(decisions, 800);
}
