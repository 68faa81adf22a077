//! The declarations of every engine are complete, because reviews, help and forms have nothing else to go by.

use std::collections::BTreeSet;

use hyperion_vault_engine::{FieldKind, Route, Verb, resolve};

use super::registered;

fn assert_described(route: &Route) {
    let (action, mut names) = (route.action, BTreeSet::new());
    assert!(!route.title.is_empty() && !route.help.is_empty(), "{action} needs a title and help");
    assert_eq!(route.path_fields().len(), route.pattern.matches('{').count(), "{action}");
    for field in route.fields {
        assert!(!field.help.is_empty() && names.insert(field.name), "{action}: {field:?}");
        if let (FieldKind::Choice(values), Some(default)) = (field.kind, field.default) {
            assert!(values.contains(&default), "{action}: {field:?}");
        }
    }
}

fn assert_reviewable(route: &Route, routes: &'static [Route]) {
    let action = route.action;
    let mut same_action = routes.iter().filter(|other| other.action == action);
    assert!(
        same_action.all(|other| (other.remedy(), other.resource) == (route.remedy(), route.resource)),
        "{action}"
    );
    let Some(remedy) = route.remedy() else { return };
    assert!(route.resource.is_some() && !remedy.advice.is_empty(), "{action}");
    if let Some(path) = remedy.rotation_path("name") {
        assert_eq!(resolve(routes, Verb::Write, &path).expect(action).0.resource, route.resource, "{action}");
    }
}

#[test]
fn every_route_is_declared_in_full() {
    for engine in registered() {
        assert!(!engine.description().1.is_empty(), "{}", engine.kind());
        for route in engine.routes() {
            assert_described(route);
            assert_reviewable(route, engine.routes());
        }
    }
}
