//! Classifies PKCS#11 errors as transient failures, misconfiguration or tampering.

use cryptoki::error::{Error, RvError};

use crate::provider::{KmsError, Outage};

/// A failed operation on the token.
pub(super) enum Failure {
    Call(Error),
    /// No slot holds a token with this label.
    NoToken(String),
    /// The configuration does not match the token.
    Setup(String),
    Tampered,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Call(error)
    }
}

impl Failure {
    /// Whether all sessions and handles must be discarded.
    pub(super) fn is_connection_lost(&self) -> bool {
        matches!(self, Failure::Call(Error::Pkcs11(code, _)) if outage(*code).is_some_and(|outage| outage != Outage::Throttled))
    }

    pub(super) fn into_error(self, key_label: &str) -> KmsError {
        let detail = |cause: &str| format!("PKCS#11 key {key_label:?}: {cause}");
        match self {
            Failure::Call(Error::Pkcs11(code, function)) => {
                let cause = format!("C_{function:?} returned {code:?}");
                match outage(code) {
                    Some(outage) => KmsError::Unavailable { outage, detail: detail(&cause) },
                    None => KmsError::Misconfigured { detail: detail(&format!("{cause}; {}", advice(code))) },
                }
            }
            Failure::Call(error) => {
                KmsError::Misconfigured { detail: detail(&format!("{error}; check VAULT_PKCS11_MODULE")) }
            }
            // A network HSM that is unreachable has no token.
            Failure::NoToken(label) => KmsError::Unavailable {
                outage: Outage::Unreachable,
                detail: detail(&format!(
                    "no token has the label {label:?}; check the HSM and VAULT_PKCS11_TOKEN_LABEL"
                )),
            },
            Failure::Setup(cause) => KmsError::Misconfigured { detail: detail(&cause) },
            Failure::Tampered => KmsError::Tampered {
                detail: detail("the wrapped data key was modified, or the key or context is wrong"),
            },
        }
    }
}

/// Whether a module may have returned this error because authentication failed.
pub(super) fn may_be_wrong_tag(error: &Error) -> bool {
    use RvError::{
        DataInvalid, EncryptedDataInvalid, FunctionFailed, GeneralError, SignatureInvalid, UnknownErrorCode,
        VendorDefined,
    };
    matches!(
        error,
        Error::Pkcs11(
            EncryptedDataInvalid
                | DataInvalid
                | SignatureInvalid
                | GeneralError
                | FunctionFailed
                | VendorDefined(_)
                | UnknownErrorCode(_),
            _
        )
    )
}

/// Whether the token rejected the PIN.
pub(super) fn is_wrong_pin(error: &Error) -> bool {
    use RvError::{PinIncorrect, PinInvalid, PinLenRange};
    matches!(error, Error::Pkcs11(PinIncorrect | PinInvalid | PinLenRange, _))
}

/// Returns `None` if a retry cannot succeed.
fn outage(code: RvError) -> Option<Outage> {
    match code {
        RvError::SessionCount | RvError::DeviceMemory | RvError::HostMemory => Some(Outage::Throttled),
        RvError::SessionHandleInvalid
        | RvError::SessionClosed
        | RvError::UserNotLoggedIn
        | RvError::ObjectHandleInvalid
        | RvError::KeyHandleInvalid
        | RvError::CryptokiNotInitialized
        | RvError::SlotIdInvalid
        | RvError::DeviceRemoved
        | RvError::TokenNotPresent => Some(Outage::Unreachable),
        RvError::DeviceError
        | RvError::GeneralError
        | RvError::FunctionFailed
        | RvError::FunctionCanceled
        | RvError::OperationActive
        | RvError::VendorDefined(_)
        | RvError::UnknownErrorCode(_) => Some(Outage::Faulty),
        _ => None,
    }
}

fn advice(code: RvError) -> &'static str {
    match code {
        RvError::PinLocked | RvError::PinExpired | RvError::UserPinNotInitialized => "reset the user PIN",
        RvError::KeyFunctionNotPermitted => "the key must allow CKA_ENCRYPT and CKA_DECRYPT",
        RvError::MechanismInvalid | RvError::MechanismParamInvalid | RvError::KeyTypeInconsistent => {
            "the token and key must support CKM_AES_GCM with associated data"
        }
        _ => "see the HSM's documentation for this error",
    }
}
