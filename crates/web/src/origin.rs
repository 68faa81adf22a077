//! Origin checks based on headers that cross-site scripts cannot forge.

use axum::http::HeaderMap;

const SEC_FETCH_SITE: &str = "sec-fetch-site";
const ORIGIN: &str = "origin";

/// Whether the request is same-origin. `host` is the request's host.
///
/// Browsers send `Sec-Fetch-Site` over secure connections and `Origin` with every `POST`. A request with neither is
/// rejected. Browsers write `Origin` and `Host` alike, so they are compared as text, without a parser.
pub(crate) fn is_same_origin(headers: &HeaderMap, host: &str) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text(SEC_FETCH_SITE), text(ORIGIN)) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, origin_host)| {
            !origin_host.is_empty() && origin_host.eq_ignore_ascii_case(host)
        }),
        (None, None) => false,
    }
}

/// Whether the request is cross-site, in which case the browser omits the session cookie.
pub(crate) fn is_cross_site(headers: &HeaderMap) -> bool {
    headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "cross-site")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    fn own(headers: &[(&'static str, &str)]) -> bool {
        let headers =
            headers.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()));
        is_same_origin(&headers.collect(), "vault.example:8200")
    }

    #[test]
    fn accepts_only_same_origin() {
        assert!(own(&[("sec-fetch-site", "same-origin")]));
        assert!(own(&[("origin", "http://vault.example:8200")]));
        // A reverse proxy may rewrite the host.
        assert!(own(&[("sec-fetch-site", "same-origin"), ("origin", "https://secrets.example")]));
        for foreign in [
            &[][..],
            &[("origin", "null")],
            &[("origin", "http://vault.example")],
            &[("origin", "http://vault.example:8200.attacker.example")],
            &[("sec-fetch-site", "same-site"), ("origin", "http://vault.example:8200")],
            &[("sec-fetch-site", "cross-site")],
            &[("sec-fetch-site", "none")],
        ] {
            assert!(!own(foreign), "{foreign:?}");
        }
    }
}
