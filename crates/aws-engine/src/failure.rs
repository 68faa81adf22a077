//! A failed call to AWS, and what it means for the caller.

use hyperion_vault_aws::CallError;
use hyperion_vault_engine::{CallOutcome, EngineError};

pub(crate) const NO_SUCH_ENTITY: &str = "NoSuchEntity";
/// AWS does not know the access key, perhaps not yet.
pub(crate) const UNKNOWN_KEY: &str = "InvalidClientTokenId";
pub(crate) const ACCESS_DENIED: &str = "AccessDenied";

/// A call that AWS refused or did not answer.
#[derive(Debug)]
pub struct Failure {
    pub service: &'static str,
    pub action: &'static str,
    pub cause: CallError,
}

impl Failure {
    /// Whether AWS refused the call with this error code.
    pub(crate) fn is(&self, code: &str) -> bool {
        matches!(&self.cause, CallError::Refused(found) if found == code)
    }

    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self.cause, CallError::Refused(_))
    }

    pub(crate) fn refuses_key(&self) -> bool {
        [UNKNOWN_KEY, "SignatureDoesNotMatch", "ExpiredToken"].iter().any(|code| self.is(code))
    }

    /// Whether AWS refuses a role's call whoever asks for its credentials.
    pub fn is_denial(&self, has_caller_input: bool) -> bool {
        let CallError::Refused(code) = &self.cause else { return false };
        match code.as_str() {
            // That call is denied only for a caller's MFA code.
            ACCESS_DENIED => self.action != "GetSessionToken",
            // AWS does not say by its code which value is wrong.
            "InvalidInput" | "ValidationError" => !has_caller_input,
            // In other calls it is the new user that is missing, which is expected.
            NO_SUCH_ENTITY => matches!(
                self.action,
                "CreateUser"
                    | "AttachUserPolicy"
                    | "AddUserToGroup"
                    | "ListGroupPolicies"
                    | "ListAttachedGroupPolicies"
            ),
            "LimitExceeded"
            | "MalformedPolicyDocument"
            | "PackedPolicyTooLarge"
            | "PolicyNotAttachable"
            | "RegionDisabledException" => true,
            _ => false,
        }
    }

    pub(crate) fn outcome(&self) -> CallOutcome {
        let cause = self.to_error().to_string();
        match self.cause {
            CallError::Unavailable(_) => CallOutcome::Unavailable(cause),
            CallError::Refused(_) if self.refuses_key() => CallOutcome::LoginRefused(cause),
            CallError::Refused(_) => CallOutcome::Failed(cause),
        }
    }

    /// AWS's own message is not available, because it can quote a credential.
    fn advice(&self, code: &str) -> &'static str {
        match (code, self.action) {
            (ACCESS_DENIED, "AssumeRole") => {
                "check that the mount's identity may assume the role and tag its session, and the role's trust policy \
                 and external ID"
            }
            (ACCESS_DENIED, "GetSessionToken") => "check the MFA device and its code",
            (ACCESS_DENIED, "CreateUser") => {
                "allow this action for the mount's identity, on a resource that matches the role's user_path and the \
                 mount's username_template"
            }
            (ACCESS_DENIED, _) => "allow this action for the mount's identity",
            _ if self.refuses_key() => "check the access key and region in config/root, and the node's clock",
            ("ValidationError", "AssumeRole") => {
                "check the role's ARN, and that the lifetime is within its maximum session duration, which is one hour \
                 if the mount's identity is itself a role"
            }
            ("RegionDisabledException", _) => "activate STS in that region, or set sts_region in config/root",
            ("PackedPolicyTooLarge", _) => "use fewer or shorter policies and tags",
            ("LimitExceeded", _) => "the account or user has reached one of IAM's quotas",
            (NO_SUCH_ENTITY, "ListAccessKeys") => "IAM does not show the new user yet, so try again",
            (NO_SUCH_ENTITY, _) => "check that the role's policies and groups exist",
            _ => "check the settings of the role",
        }
    }

    pub(crate) fn to_error(&self) -> EngineError {
        let call = format!("{}:{}", self.service, self.action);
        let code = match &self.cause {
            CallError::Refused(code) => code.as_str(),
            CallError::Unavailable(cause) => {
                return EngineError::External(format!("AWS is unavailable for {call}: {cause}"));
            }
        };
        let message = format!("AWS refused {call} with {code}; {}", self.advice(code));
        match code {
            NO_SUCH_ENTITY if self.action == "ListAccessKeys" => EngineError::External(message),
            NO_SUCH_ENTITY
            | "InvalidInput"
            | "MalformedPolicyDocument"
            | "PackedPolicyTooLarge"
            | "PolicyNotAttachable"
            | "ValidationError" => EngineError::Invalid(message),
            _ => EngineError::External(message),
        }
    }
}

impl From<Failure> for EngineError {
    fn from(failure: Failure) -> EngineError {
        failure.to_error()
    }
}
