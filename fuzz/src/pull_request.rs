//! The refs in the claims of a CI job, which name its preview.

use hyperion_vault_core::project_preview::{GITHUB_CLAIMS, GITLAB_CLAIMS, PullRequest, slug};
use hyperion_vault_core::service_token::TokenMetadata;

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let names = [GITHUB_CLAIMS.as_slice(), GITLAB_CLAIMS.as_slice()].map(|claims| {
        let metadata = TokenMetadata::parse(claims.iter().map(|(_, key)| (*key, &*text))).ok()?;
        PullRequest::of_login("auth_jwt_0", &metadata)?.name
    });
    for name in names.iter().flatten() {
        // A dot, slash or wildcard could select another path.
        assert!(name.as_str().bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'), "{name}");
        assert_eq!(slug(name.as_str()), name.as_str());
    }
    names.iter().any(Option::is_some)
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["refs/pull/12/merge", "refs/heads/main", "Fix/../Größe*"].map(Vec::from).into()
}
