//! Calls `getaddrinfo`, so that the hosts file, search domains and name service modules apply.

use std::io;
use std::net::ToSocketAddrs;
use std::thread;

use crate::LookupError;
use crate::resolver::Lookup;

/// `EAI_AGAIN` and `EAI_FAIL` in glibc, musl and macOS. The standard library exposes these only through its message.
const OUTAGE_MESSAGES: [&str; 3] = ["Temporary failure", "Try again", "Non-recoverable"];
/// `WSAHOST_NOT_FOUND` and `WSANO_DATA` on Windows. Any other code is a failure of this machine or of a name server.
const UNKNOWN_NAME_CODES: [i32; 2] = [11_001, 11_004];

/// The call cannot be cancelled. On a thread of its own, it neither ends with the caller's runtime nor delays its shutdown.
pub(crate) fn look_up(lookup: Lookup) -> io::Result<()> {
    let run = move || {
        let found = (lookup.host.as_str(), 0).to_socket_addrs();
        lookup.finish(found.map(Vec::from_iter).map_err(|error| classify(&error)));
    };
    thread::Builder::new().name("dns-lookup".to_owned()).spawn(run).map(drop)
}

fn classify(error: &io::Error) -> LookupError {
    let message = error.to_string();
    let is_outage = match error.raw_os_error() {
        Some(code) => !UNKNOWN_NAME_CODES.contains(&code),
        None => OUTAGE_MESSAGES.iter().any(|part| message.contains(part)),
    };
    if is_outage { LookupError::Unavailable(message) } else { LookupError::Unknown(message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_an_outage_from_an_unknown_name() {
        let is_outage = |error| matches!(classify(&error), LookupError::Unavailable(_));
        let messages = ["Temporary failure in name resolution", "Try again", "Name or service not known"];
        assert_eq!(messages.map(io::Error::other).map(is_outage), [true, true, false]);
        assert_eq!([11_002, 11_001].map(io::Error::from_raw_os_error).map(is_outage), [true, false]);
    }

    #[tokio::test]
    async fn resolves_localhost() {
        let found = crate::resolve_current("localhost", 7).await.unwrap();
        assert!(found[0].ip().is_loopback() && found[0].port() == 7, "{found:?}");
    }
}
