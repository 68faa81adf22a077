//! Tests of moving an auth method.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::auth::{AuthMethod, AuthMount, ClusterSetting, Group};
use crate::grant::GrantMac;
use crate::service_token::{Accessor, TokenText};
use crate::state::Command;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

const NOW: Timestamp = Timestamp::from_unix_ms(5);
const MAC: GrantMac = GrantMac::from_bytes([1; 32]);

fn name(text: &str) -> AuthName {
    AuthName::parse(text).unwrap_or_default()
}

fn method() -> AuthMount {
    AuthMount {
        method: AuthMethod::Jwt,
        accessor: Accessor::from_bytes([2; 16]),
        description: TokenText::default(),
        default_ttl: None,
        max_ttl: None,
        inert: None,
        former_paths: None,
    }
}

/// A group mapping, or without a name the method's own row.
fn put(mount: &str, row: &str) -> PutClusterSetting {
    let setting = match (mount, row) {
        ("a", "") => ClusterSetting::Mount(method()),
        (_, "") => ClusterSetting::Mount(method().moved_from(&name("a"))),
        _ => ClusterSetting::Group(Group::default()),
    };
    PutClusterSetting { mount: name(mount), name: name(row), setting, mac: MAC, replaces: None }
}

fn part(part: u8, row: &str) -> MoveAuthMount {
    let settings = vec![PutClusterSetting { replaces: Some(MAC), ..put("b", row) }];
    MoveAuthMount { from: name("a"), to: name("b"), attempt: 7, part, is_last: part > 0, settings }
}

fn half_moved() -> State {
    let mut rows = State::new();
    for put in [put("a", ""), put("a", "ops"), put("b", "leftover")] {
        put.apply(Timestamp::EPOCH, &mut rows).unwrap();
    }
    assert_eq!(part(0, "").apply(NOW, &mut rows), Ok(Effect::Done.outcome()));
    rows
}

fn listed(rows: &State) -> Vec<String> {
    let all = cluster_settings::page_all(rows, None, 9).unwrap();
    all.iter().map(|row| format!("{}/{} {}", row.mount, row.name, row.created_at.as_unix_ms())).collect()
}

#[test]
fn only_the_last_part_changes_settings() {
    let mut rows = half_moved();
    assert_eq!(listed(&rows), ["a/ 0", "a/ops 0", "b/leftover 0"]);
    staged_move::sweep(&mut rows, NOW.plus_ms(599_999)).unwrap();
    part(1, "ops").apply(NOW, &mut rows).unwrap();
    assert_eq!(listed(&rows), ["b/ 5", "b/ops 0"]);
    assert_eq!(staged_move::get(&rows, 0), Ok(None));
    assert_eq!(put("a", "late").apply(NOW, &mut rows), Ok(Refusal::MountNotFound.outcome()));
    for reuse in [put("a", ""), put("a", "new")] {
        assert_eq!(reuse.apply(NOW, &mut rows), Ok(Effect::Done.outcome()));
    }
}

#[test]
fn an_overtaken_move_changes_nothing() {
    let changes: [fn(&mut State); 6] = [
        |rows| drop(put("a", "added").apply(NOW, rows)),
        |rows| {
            let mac = GrantMac::from_bytes([3; 32]);
            PutClusterSetting { mac, replaces: Some(MAC), ..put("a", "") }.apply(NOW, rows).unwrap();
        },
        |rows| {
            let group = cluster_settings::of_method(rows, &name("a")).unwrap().pop().unwrap();
            delete(&group, NOW, rows).unwrap();
        },
        |rows| drop(MoveAuthMount { attempt: 8, ..part(0, "") }.apply(NOW, rows)),
        |rows| drop(part(0, "").stage(Some(1), NOW, rows)),
        |rows| staged_move::sweep(rows, NOW.plus_ms(600_000)).unwrap(),
    ];
    for change in changes {
        let mut rows = half_moved();
        change(&mut rows);
        let before = rows.clone();
        assert_eq!(part(1, "ops").apply(NOW, &mut rows), Ok(Refusal::ClusterSettingChanged.outcome()));
        assert_eq!(rows, before);
    }
}

#[test]
fn encoding_is_stable() {
    let command = Command::MoveAuthMount(MoveAuthMount { settings: Vec::new(), ..part(1, "") });
    assert_eq!(hex::encode(minicbor::to_vec(&command).unwrap()), "8218be8186616161620701f580");
    let staged =
        StagedPart { attempt: 7, part: 1, staged_at: NOW, generation: Some(2), settings: Vec::new() };
    assert_eq!(hex::encode(minicbor::to_vec(staged).unwrap()), "850701050280");
    let moved = hex::encode(minicbor::to_vec(method().moved_from(&name("a"))).unwrap());
    assert_eq!(moved, format!("870250{}60f6f6f6816161", "02".repeat(16)));
}

#[test]
fn the_first_path_outlasts_any_number_of_moves() {
    let moved = (0..40).fold(method(), |mount, number| mount.moved_from(&name(&number.to_string())));
    let paths = moved.former_paths();
    assert_eq!((paths.first(), paths.len(), paths.last()), (Some(&name("0")), 16, Some(&name("39"))));
}
