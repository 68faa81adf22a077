//! Validates a JWT's claims against a role. The signature must already be verified.

use std::time::Duration;

use hyperion_vault_core::auth::{ClusterSetting, JwtRole};
use hyperion_vault_core::identity::Alias;
use hyperion_vault_core::service_token::LoginClaims;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::glob;
use serde_json::{Map, Value};

use super::role::requires_groups;

/// Allowed clock skew between the issuer and the vault, unless the role sets one.
const SKEW_DEFAULT: Seconds = Seconds::new(60);

/// The most values of one bound claim that a token records.
const RECORDED_VALUES_MAX: usize = 16;
/// Tells GitLab's merge requests from its other jobs.
const PIPELINE_SOURCE: &str = "pipeline_source";

pub(super) type Claims = Map<String, Value>;

/// The identity extracted from the claims.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Subject {
    pub name: String,
    pub metadata: Vec<(String, String)>,
    /// The values of the role's groups claim.
    pub groups: Vec<String>,
    pub recorded: LoginClaims,
}

/// A failed claim check. Never includes claim values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ClaimRefusal {
    #[error("claim \"exp\" is missing or invalid")]
    MissingExpiry,
    #[error("the token is expired")]
    Expired,
    #[error("the token isn't valid yet")]
    NotYet,
    #[error("claim \"iss\" does not match the configured issuer")]
    Issuer,
    #[error("claim \"aud\" does not match the role's bound_audiences")]
    Audience,
    #[error("the token has an audience, and the role has no bound_audiences")]
    UnboundAudience,
    #[error("claim \"sub\" does not match the role's bound_subject")]
    Subject,
    #[error("claim \"aud\" or \"azp\" does not match the vault's client ID")]
    Client,
    #[error("claim \"nonce\" does not match this sign-in")]
    Nonce,
    #[error("the userinfo subject does not match the ID token")]
    SubjectMismatch,
    #[error("claim {0:?} does not match the role's bound_claims")]
    Bound(String),
    #[error(
        "claim \"pipeline_source\" names a merge request, and the role is for a branch or tag; see its field refuse_merge_requests"
    )]
    MergeRequest,
    #[error("user claim {0:?} is missing, empty or not a scalar")]
    User(String),
    #[error(
        "the issuer omitted claim {0:?} because the user has too many groups; configure it to send only the groups assigned to this application"
    )]
    GroupsOmitted(String),
    #[error(
        "claim {0:?} is missing; have the issuer send it, or set groups_claim_required=false on the role"
    )]
    GroupsMissing(String),
    #[error("claim {0:?} must be a group name or a list of them")]
    GroupsMalformed(String),
}

impl ClaimRefusal {
    /// Returns the `detail` value for the audit record.
    pub(super) fn detail(&self) -> &'static str {
        match self {
            ClaimRefusal::MissingExpiry | ClaimRefusal::Expired => "expired JWT",
            ClaimRefusal::NotYet => "JWT not yet valid",
            ClaimRefusal::Issuer => "JWT iss claim mismatch",
            ClaimRefusal::Audience | ClaimRefusal::UnboundAudience | ClaimRefusal::Client => {
                "JWT aud claim mismatch"
            }
            ClaimRefusal::Subject | ClaimRefusal::SubjectMismatch => "JWT sub claim mismatch",
            ClaimRefusal::Nonce => "JWT nonce mismatch",
            ClaimRefusal::Bound(_) | ClaimRefusal::MergeRequest => "JWT bound claim mismatch",
            ClaimRefusal::User(_) => "JWT user claim missing or invalid",
            ClaimRefusal::GroupsMalformed(_) => "JWT groups claim invalid",
            ClaimRefusal::GroupsMissing(_) => "JWT groups claim missing",
            ClaimRefusal::GroupsOmitted(_) => "JWT groups claim omitted by the issuer",
        }
    }
}

/// Validates the claims and extracts the subject. `issuer` is the required `iss` value, if any.
pub(super) fn validate(
    role: &JwtRole,
    issuer: Option<&str>,
    claims: &Claims,
    now: Timestamp,
) -> Result<Subject, ClaimRefusal> {
    check_times(claims, now.as_unix_ms() / 1_000, role.clock_skew.unwrap_or(SKEW_DEFAULT).get())?;
    if issuer.is_some_and(|issuer| claims.get("iss").and_then(Value::as_str) != Some(issuer)) {
        return Err(ClaimRefusal::Issuer);
    }
    let values = |name: &str| find(claims, name).map(texts).unwrap_or_default();
    if role.bound_audiences.is_empty() && !values("aud").is_empty() {
        return Err(ClaimRefusal::UnboundAudience);
    }
    check_bindings(role, claims.get("sub").and_then(Value::as_str), values)?;
    let name = user(role, claims).ok_or_else(|| ClaimRefusal::User(role.user_claim.clone()))?;
    let metadata = role.claim_mappings.iter();
    let metadata = metadata.filter_map(|(claim, key)| Some((key.clone(), text(find(claims, claim)?)?)));
    let groups = role.groups_claim.as_deref().map(|claim| groups(claims, claim)).transpose()?;
    if let Some(claim) = &role.groups_claim
        && requires_groups(role)
    {
        let found = find(claims, claim).filter(|found| !found.is_null());
        let found = found.ok_or_else(|| ClaimRefusal::GroupsMissing(claim.clone()))?;
        if found.is_object() || found.as_array().is_some_and(|all| all.iter().any(|one| text(one).is_none()))
        {
            return Err(ClaimRefusal::GroupsMalformed(claim.clone()));
        }
    }
    let groups = groups.unwrap_or_default();
    Ok(Subject { name, metadata: metadata.collect(), groups, recorded: recorded(role, values) })
}

/// Applies the role's bindings again, to what a login has recorded. A claim that was not bound then matches nothing.
pub(super) fn check_recorded(role: &JwtRole, recorded: &LoginClaims) -> Result<(), ClaimRefusal> {
    let subject = recorded.get("sub").and_then(|values| values.first());
    check_bindings(role, subject.map(String::as_str), |name| recorded.get(name).cloned().unwrap_or_default())
}

fn check_bindings(
    role: &JwtRole,
    subject: Option<&str>,
    values: impl Fn(&str) -> Vec<String>,
) -> Result<(), ClaimRefusal> {
    let bound = &role.bound_audiences;
    if !bound.is_empty() && !values("aud").iter().any(|audience| bound.contains(audience)) {
        return Err(ClaimRefusal::Audience);
    }
    if !admits_subject(role, subject, Case::Exact) {
        return Err(ClaimRefusal::Subject);
    }
    for name in role.bound_claims.keys() {
        if !admits_claim(role, name, &values(name), Case::Exact) {
            return Err(ClaimRefusal::Bound(name.clone()));
        }
    }
    let is_merge_request =
        |source: &String| matches!(source.as_str(), "merge_request_event" | "external_pull_request_event");
    if role.refuses_merge_requests() && values(PIPELINE_SOURCE).iter().any(is_merge_request) {
        return Err(ClaimRefusal::MergeRequest);
    }
    Ok(())
}

/// Returns the values that [`check_bindings`] has accepted, and those of the claims that have fields of their own.
fn recorded(role: &JwtRole, values: impl Fn(&str) -> Vec<String>) -> LoginClaims {
    let mut recorded = LoginClaims::new();
    for name in role.bound_claims.keys() {
        let matching =
            values(name).into_iter().filter(|value| admits_claim(role, name, &[value], Case::Exact));
        recorded.insert(name.clone(), matching.take(RECORDED_VALUES_MAX).collect());
    }
    recorded.extend(["aud", "sub", PIPELINE_SOURCE].map(|name| (name.to_owned(), values(name))));
    recorded.retain(|_, values| !values.is_empty());
    recorded
}

/// Returns the value of the role's user claim.
pub(super) fn user(role: &JwtRole, claims: &Claims) -> Option<String> {
    find(claims, &role.user_claim).and_then(text).filter(|user| !user.is_empty())
}

/// Fails if the issuer withheld the groups, because a missing group could drop a `deny` rule. Entra ID marks this with a
/// distributed claim (OpenID Connect Core 1.0, section 5.6.2) or with `hasgroups`.
pub(super) fn groups(claims: &Claims, name: &str) -> Result<Vec<String>, ClaimRefusal> {
    if let Some(groups) = find(claims, name) {
        return Ok(texts(groups));
    }
    let name = name.trim_start_matches('/');
    let is_distributed = claims.get("_claim_names").is_some_and(|names| names.get(name).is_some());
    let has_groups =
        name == "groups" && claims.get("hasgroups").and_then(text).is_some_and(|has| has == "true");
    if is_distributed || has_groups {
        Err(ClaimRefusal::GroupsOmitted(name.to_owned()))
    } else {
        Ok(Vec::new())
    }
}

/// Applies a role's bindings to the two claims that an alias records: its name and the groups of its last login.
pub(super) fn may_admit(role: &ClusterSetting, alias: &Alias, last_role: Option<&ClusterSetting>) -> bool {
    let ClusterSetting::JwtRole(role) = role else { return true };
    let name = alias.name.as_str();
    let groups_claim = match last_role {
        Some(ClusterSetting::JwtRole(last)) if alias.reported_groups.is_some() => {
            last.groups_claim.as_deref()
        }
        _ => None,
    };
    (role.user_claim != "sub" || admits_subject(role, Some(name), Case::Ignored))
        && admits_claim(role, &role.user_claim, &[name], Case::Ignored)
        && groups_claim.is_none_or(|claim| admits_claim(role, claim, &alias.last_groups(), Case::Ignored))
}

#[derive(Clone, Copy)]
pub(super) enum Case {
    Exact,
    /// An alias stands for every spelling of its name.
    Ignored,
}

fn admits_subject(role: &JwtRole, subject: Option<&str>, case: Case) -> bool {
    let Some(bound) = &role.bound_subject else { return true };
    subject.is_some_and(|subject| claim_matches(bound, subject, false, case))
}

pub(super) fn admits_claim(role: &JwtRole, name: &str, values: &[impl AsRef<str>], case: Case) -> bool {
    let Some(allowed) = role.bound_claims.get(name) else { return true };
    values.iter().any(|value| {
        allowed.iter().any(|bound| claim_matches(bound, value.as_ref(), role.bound_claims_are_globs, case))
    })
}

fn claim_matches(bound: &str, value: &str, is_glob: bool, case: Case) -> bool {
    match case {
        Case::Ignored => claim_matches(&bound.to_lowercase(), &value.to_lowercase(), is_glob, Case::Exact),
        Case::Exact if is_glob => glob::matches(bound, value),
        Case::Exact => bound == value,
    }
}

fn check_times(claims: &Claims, now_secs: u64, skew_secs: u64) -> Result<(), ClaimRefusal> {
    let end = claims.get("exp").and_then(seconds).ok_or(ClaimRefusal::MissingExpiry)?;
    if end.saturating_add(skew_secs) <= now_secs {
        return Err(ClaimRefusal::Expired);
    }
    for name in ["nbf", "iat"] {
        let Some(claim) = claims.get(name) else { continue };
        if seconds(claim).is_none_or(|begin| begin > now_secs.saturating_add(skew_secs)) {
            return Err(ClaimRefusal::NotYet);
        }
    }
    Ok(())
}

/// A `NumericDate` (RFC 7519, section 2), which may have a fraction.
fn seconds(claim: &Value) -> Option<u64> {
    let with_fraction = || Duration::try_from_secs_f64(claim.as_f64()?).ok();
    claim.as_u64().or_else(|| Some(with_fraction()?.as_secs()))
}

/// Returns whether the claim is present.
pub(super) fn has(claims: &Claims, name: &str) -> bool {
    find(claims, name).is_some()
}

/// Looks up a claim by name or by JSON pointer (RFC 6901), such as `/kubernetes.io/namespace`.
fn find<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    let Some(path) = name.strip_prefix('/') else { return claims.get(name) };
    let (first, rest) = path.split_once('/').map_or((path, None), |(first, rest)| (first, Some(rest)));
    let found = claims.get(&first.replace("~1", "/").replace("~0", "~"))?;
    rest.map_or(Some(found), |rest| found.pointer(&format!("/{rest}")))
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(is_true) => Some(is_true.to_string()),
        _ => None,
    }
}

/// Converts a scalar or array claim to a list of strings.
pub(super) fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Array(values) => values.iter().filter_map(text).collect(),
        value => text(value).into_iter().collect(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::identity::{AliasName, IdentityId};
    use hyperion_vault_core::service_token::TokenText;
    use std::collections::BTreeMap;

    use hyperion_vault_engine::fields::Fields;
    use serde_json::json;

    use super::super::role::apply;
    use super::*;

    const NOW_SECS: u64 = 1_800_000_000;
    const ISSUER: &str = "https://token.actions.githubusercontent.com";

    /// A subset of the documented claims of a GitHub Actions token.
    fn github() -> Value {
        json!({
            "iss": ISSUER, "aud": "https://vault.example", "sub": "repo:org/app:ref:refs/heads/main",
            "repository": "org/app", "repository_id": "74", "ref": "refs/heads/main", "environment": "prod",
            "run_attempt": "1", "exp": NOW_SECS + 300, "nbf": NOW_SECS - 5, "iat": NOW_SECS,
        })
    }

    fn role() -> JwtRole {
        JwtRole {
            user_claim: "sub".to_owned(),
            bound_audiences: vec!["https://vault.example".to_owned()],
            bound_claims: BTreeMap::from([("repository".to_owned(), vec!["org/app".to_owned()])]),
            claim_mappings: BTreeMap::from([("ref".to_owned(), "branch".to_owned())]),
            ..JwtRole::default()
        }
    }

    fn check_claims(role: &JwtRole, claims: &Value) -> Result<Subject, ClaimRefusal> {
        validate(role, Some(ISSUER), claims.as_object().unwrap(), Timestamp::from_unix_ms(NOW_SECS * 1_000))
    }

    fn with(name: &str, value: &Value) -> Value {
        let mut claims = github();
        claims[name] = value.clone();
        claims
    }

    #[test]
    fn extracts_subject_from_claims() {
        let subject = check_claims(&role(), &github()).unwrap();
        assert_eq!(subject.name, "repo:org/app:ref:refs/heads/main");
        assert_eq!(subject.metadata, [("branch".to_owned(), "refs/heads/main".to_owned())]);
        assert!(subject.groups.is_empty());
        let role = JwtRole { groups_claim: Some("groups".to_owned()), ..role() };
        let grouped = with("groups", &json!(["ops", "org/app"]));
        assert_eq!(check_claims(&role, &grouped).unwrap().groups, ["ops", "org/app"]);
    }

    #[test]
    fn errors_omit_claim_values() {
        let bound = |name: &str| ClaimRefusal::Bound(name.to_owned());
        for (claims, refusal) in [
            (with("iss", &json!("https://issuer.example")), ClaimRefusal::Issuer),
            (with("iss", &json!([ISSUER])), ClaimRefusal::Issuer),
            (with("aud", &json!("other")), ClaimRefusal::Audience),
            (with("aud", &Value::Null), ClaimRefusal::Audience),
            (with("repository", &json!("org/other")), bound("repository")),
            (with("repository", &json!({"org/app": 1})), bound("repository")),
            (with("sub", &json!("")), ClaimRefusal::User("sub".to_owned())),
            (with("exp", &Value::Null), ClaimRefusal::MissingExpiry),
            (with("exp", &json!("2100-01-01")), ClaimRefusal::MissingExpiry),
        ] {
            let refused = check_claims(&role(), &claims).unwrap_err();
            assert_eq!(refused, refusal);
            assert!(!refused.to_string().contains("other"));
        }
    }

    #[test]
    fn allows_one_minute_of_skew() {
        for (name, secs, is_accepted) in [
            ("exp", NOW_SECS - 59, true),
            ("exp", NOW_SECS - 60, false),
            ("nbf", NOW_SECS + 60, true),
            ("nbf", NOW_SECS + 61, false),
            ("iat", NOW_SECS + 61, false),
        ] {
            assert_eq!(
                check_claims(&role(), &with(name, &json!(secs))).is_ok(),
                is_accepted,
                "{name} {secs}"
            );
        }
        assert!(check_claims(&role(), &with("exp", &json!(1_800_000_000.5))).is_ok());
        assert!(check_claims(&role(), &with("exp", &json!(-1))).is_err());
    }

    #[test]
    fn role_sets_the_skew() {
        for (skew, age, is_accepted) in [(0, 0, false), (300, 299, true), (300, 300, false)] {
            let role = JwtRole { clock_skew: Some(Seconds::new(skew)), ..role() };
            assert_eq!(
                check_claims(&role, &with("exp", &json!(NOW_SECS - age))).is_ok(),
                is_accepted,
                "{skew} {age}"
            );
        }
    }

    /// Without the claim, a member of a group escaped its `deny` rules.
    #[test]
    fn only_older_or_exempt_roles_accept_a_missing_groups_claim() {
        let write = |old, body: &str| apply(Some(old), &Fields::parse(body.as_bytes()).unwrap()).unwrap();
        let body = r#"{"groups_claim": "groups"}"#;
        let new = write(role(), body);
        let older = write(JwtRole { groups_claim: Some("groups".to_owned()), ..role() }, body);
        let exempt = write(new.clone(), r#"{"groups_claim_required": false}"#);
        for claims in [with("other", &json!(1)), with("groups", &Value::Null)] {
            assert_eq!(check_claims(&new, &claims), Err(ClaimRefusal::GroupsMissing("groups".to_owned())));
            assert!(check_claims(&older, &claims).is_ok() && check_claims(&exempt, &claims).is_ok());
        }
        for claims in [json!({"ops": 1}), json!(["a", {"name": "ops"}])].map(|groups| with("groups", &groups))
        {
            assert_eq!(check_claims(&new, &claims), Err(ClaimRefusal::GroupsMalformed("groups".to_owned())));
            assert!(check_claims(&older, &claims).is_ok());
        }
        assert!(check_claims(&new, &with("groups", &json!([]))).is_ok());
    }

    #[test]
    fn rejects_group_overage_if_the_role_uses_groups() {
        let grouped = JwtRole { groups_claim: Some("groups".to_owned()), ..role() };
        for claims in [with("_claim_names", &json!({"groups": "src1"})), with("hasgroups", &json!(true))] {
            assert_eq!(
                check_claims(&grouped, &claims),
                Err(ClaimRefusal::GroupsOmitted("groups".to_owned()))
            );
            assert!(check_claims(&role(), &claims).is_ok());
        }
        assert!(check_claims(&grouped, &with("_claim_names", &json!({"address": "src1"}))).is_ok());
    }

    #[test]
    fn requires_bound_audience() {
        let unbound = JwtRole { bound_audiences: Vec::new(), ..role() };
        assert_eq!(check_claims(&unbound, &github()), Err(ClaimRefusal::UnboundAudience));
        assert!(check_claims(&unbound, &with("aud", &Value::Null)).is_ok());
        assert!(check_claims(&role(), &with("aud", &json!(["other", "https://vault.example"]))).is_ok());
    }

    /// Uses the claim layout of a Kubernetes bound service account token.
    #[test]
    fn binds_nested_claims() {
        let claims = with("kubernetes.io", &json!({"namespace": "prod", "serviceaccount": {"name": "app"}}));
        for (namespace, is_accepted) in [("prod", true), ("dev", false)] {
            let bound = ("/kubernetes.io/namespace".to_owned(), vec![namespace.to_owned()]);
            let role = JwtRole {
                bound_claims: BTreeMap::from([bound]),
                user_claim: "/kubernetes.io/serviceaccount/name".to_owned(),
                ..role()
            };
            assert_eq!(
                check_claims(&role, &claims).map(|subject| subject.name).ok(),
                is_accepted.then(|| "app".to_owned())
            );
        }
    }

    #[test]
    fn globs_are_opt_in() {
        let bound = BTreeMap::from([("ref".to_owned(), vec!["refs/heads/*".to_owned()])]);
        let literal = JwtRole { bound_claims: bound, ..role() };
        assert!(check_claims(&literal, &github()).is_err());
        assert!(check_claims(&JwtRole { bound_claims_are_globs: true, ..literal }, &github()).is_ok());
    }

    #[test]
    fn an_alias_is_ruled_out_only_by_what_it_records() {
        let name = |text| AliasName::parse(text).unwrap();
        let id = IdentityId::from_bytes([1; 16]);
        let mut alias = Alias::new(id, TokenText::default(), name("Ada"), Timestamp::EPOCH);
        alias.reported_groups = Some(vec![name("staff")]);
        for (claim, bound, is_glob, expected) in [
            ("sub", "ada", false, true),
            ("sub", "bob", false, false),
            ("sub", "a*", true, true),
            ("sub", "a*", false, false),
            ("groups", "Staff", false, true),
            ("groups", "admins", false, false),
            ("department", "sales", false, true),
        ] {
            let role = ClusterSetting::JwtRole(JwtRole {
                user_claim: "sub".to_owned(),
                groups_claim: Some("groups".to_owned()),
                bound_claims: [(claim.to_owned(), vec![bound.to_owned()])].into(),
                bound_claims_are_globs: is_glob,
                ..JwtRole::default()
            });
            assert_eq!(may_admit(&role, &alias, Some(&role)), expected, "{claim} {bound}");
            assert_eq!(may_admit(&role, &alias, None), expected || claim == "groups", "{claim} {bound}");
        }
    }
}
