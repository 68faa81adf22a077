//! A team's ordinary commands, which use only what the latest release has.
//!
//! Each line is `[INPUT |] ARGUMENTS`, run as an admin. A line that starts with `=` must print the same at both servers, and one
//! that starts with `!` must fail. Output with `--json` must keep its fields. The site fills in `{issuer}` and `{jwt}`.

pub(super) const SETUP: &str = r#"
project create platform -e common
base-url | env set --in platform -e common BASE_URL
mount create payroll
write sys/mounts/transit type=transit
write sys/auth/approle type=approle
write sys/auth/sso type=oidc
write auth/sso/config oidc_discovery_url={issuer}
write auth/sso/role/staff role_type=jwt user_claim=sub bound_audiences=vault bound_subject=sam groups_claim=groups token_ttl=1h token_max_ttl=8h
setup github --repository org/support --issuer {issuer} --role support --folder support
setup gitlab --project org/support --issuer {issuer} --role builds --folder builds
support-key | secret put support/key
group create support --role support --sso sso --sso-group helpdesk
{jwt} | write auth/sso/login role=staff jwt=-
password-of-sam | user create sam
user link userpass/sam sso/sam
"#;

pub(super) const EVERYDAY: &str = r#"
{jwt} | write auth/sso/login role=staff jwt=-
password-of-kim | user create kim-{period}
password-of-lee | user create lee-{period} --json
group create team-{period} --member kim-{period} --json
group edit team-{period} --add-member lee-{period}
user invite guest-{period} --json
project create shop-{period} -e dev,staging,prod --json
project edit shop-{period} --add-owner kim-{period}
first | env set --in shop-{period} -e prod API_KEY
second | env set --in shop-{period} -e prod API_KEY
for-tests | env set --in shop-{period} -e dev API_KEY
project share platform -e common --with shop-{period} --yes
project layer shop-{period} -e prod --add platform/common --yes --json
project grant shop-{period} --group team-{period} --write dev --json
project grant shop-{period} lee-{period} --read prod --for 2h --reason INC-7 --json
token create web-{period} --in shop-{period} --read prod --expires-in 300d --json
env create preview --in shop-{period}
setup github --repository org/shop-{period} --in shop-{period} --read prod --json
setup github --repository org/shop-{period} --in shop-{period} --previews preview
setup gitlab --project org/shop-{period} --in shop-{period} --read staging --json
salary | secret put /payroll/{period}
secret put db-{period} --kind automatic --rotate-every 30d
secret rotate db-{period}
secret share db-{period}
role create job-{period} --allow read:db-{period}
token create job-{period} --role job-{period}
path "transit/encrypt/{period}" { capabilities = ["update"] } | write sys/policies/acl/encrypt-{period} policy=-
write transit/keys/{period} type=aes256-gcm96
write auth/approle/role/job-{period} token_policies=encrypt-{period} token_ttl=1h
"#;

pub(super) const READS: &str = r#"
= env export --in shop-{period} -e prod
= env get --in shop-{period} -e prod BASE_URL
= run --in shop-{period} -e dev -- printenv API_KEY
= secret get /payroll/{period}
= secret get support/key
! secret get missing
project show shop-{period}
"#;

/// Some of these describe what a restore leaves behind, such as temporary access, shares and the audit log.
pub(super) const REPORTS: &str = r#"
! access check kim-{period} read shop-{period}/prod
! group edit team-{period} --add-member nobody
access check lee-{period} read shop-{period}/prod --json
access check sam read support/key --json
access who-can read shop-{period}/prod --json
access people --json
access uses --unused 30d --json
env list --in shop-{period} -e prod --json
env history --in shop-{period} -e prod --json
project list --json
project show shop-{period} --json
group show team-{period} --json
group show support --json
user show kim-{period} --json
user list --json
role list --json
token list --json
share list --json
auth list --json
mount list --json
secret list --json
read auth/approle/role/job-{period} --json
read transit/keys/{period} --json
audit search --rights --json
kms status --json
cluster status --json
status --json
"#;

/// Renames, removes and undoes what [`EVERYDAY`] made.
pub(super) const CHANGES: &str = r#"
env rollback --in shop-{period} -e prod API_KEY
env mv --in shop-{period} -e dev API_KEY TEST_KEY
env rename staging test --in shop-{period} --yes
project rename shop-{period} store-{period} --yes --json
= env export --in store-{period} -e prod
env delete test --in store-{period} --yes
env create test --in store-{period}
project create shop-{period} -e dev
project create copy-{period} --from store-{period} --yes
project grant store-{period} lee-{period} --end prod --json
project layer store-{period} -e prod --remove platform/common --yes
group edit team-{period} --remove-member lee-{period}
user disable lee-{period}
user enable lee-{period}
user offboard lee-{period} --yes --json
user delete kim-{period} --yes
another-password | user create kim-{period}
auth move approle machines --yes
auth move machines approle --yes
secret mv /payroll/{period} /payroll/old-{period}
secret delete /payroll/old-{period} --yes
token revoke job-{period} --yes
project delete copy-{period} --yes
restore nightly.jsonl --prefix support/ --yes
kms rewrap
"#;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expected {
    Success,
    SameOutput,
    Failure,
}

pub(super) struct Step {
    pub(super) expected: Expected,
    pub(super) input: String,
    pub(super) line: String,
}

impl Step {
    pub(super) fn parse_all(text: &str) -> Vec<Step> {
        text.trim().lines().map(Step::parse).collect()
    }

    fn parse(text: &str) -> Step {
        let (expected, text) = match text.split_at(2) {
            ("= ", rest) => (Expected::SameOutput, rest),
            ("! ", rest) => (Expected::Failure, rest),
            _ => (Expected::Success, text),
        };
        let (input, line) = text.split_once(" | ").unwrap_or(("", text));
        Step { expected, input: input.to_owned(), line: line.to_owned() }
    }
}
