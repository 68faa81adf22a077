//! What the state of a request means for the person who made it.

use hyperion_vault_api::access_requests::AccessRequest;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Pending,
    HasAccess,
    Denied,
    /// It was withdrawn or cancelled, it has expired, or its grant has ended or is blocked by a policy.
    NoAccess,
}

impl State {
    pub(super) fn of(request: &AccessRequest) -> State {
        match request.state.as_str() {
            "pending" => State::Pending,
            _ if request.blocked.is_some() => State::NoAccess,
            "granted" if request.active => State::HasAccess,
            "covered" => State::HasAccess,
            "denied" => State::Denied,
            // A newer server may have more states.
            _ => State::NoAccess,
        }
    }
}
