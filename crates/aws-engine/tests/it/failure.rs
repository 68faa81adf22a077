//! Which refusals by AWS count against a role.

use hyperion_vault_aws::CallError;
use hyperion_vault_aws_engine::Failure;

#[test]
fn an_invalid_value_counts_against_the_role_unless_the_caller_sent_one() {
    for (service, action, code, with_input) in [
        ("sts", "AssumeRole", "ValidationError", false),
        ("iam", "AttachUserPolicy", "InvalidInput", false),
        ("sts", "AssumeRole", "AccessDenied", true),
    ] {
        let failure = Failure { service, action, cause: CallError::Refused(code.to_owned()) };
        assert!(failure.is_denial(false), "{code}");
        assert_eq!(failure.is_denial(true), with_input, "{code}");
    }
}
