//! `read --credential-process`: AWS keys in the form in which the AWS SDKs take them from another program.

use anyhow::bail;
use hyperion_vault_admin::{Account, Admin, Response};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::secret_json;
use hyperion_vault_platform::SystemClock;
use serde::Serialize;

use crate::output::{report_error, secret_line};

/// boto3 and the AWS CLI run the command before every call once the keys have under 15 minutes left. Keys that last less
/// than this are reused for under five minutes.
const REUSABLE_SECONDS_MIN: u64 = 20 * 60;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ProcessCredentials<'a> {
    version: u8,
    access_key_id: &'a str,
    secret_access_key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    session_token: Option<&'a str>,
    /// Makes the SDK run the command again in time.
    expiration: String,
}

pub(super) async fn print(admin: &Admin, response: &Response) -> anyhow::Result<()> {
    let (Some(Account::Aws(keys)), Some(lease)) = (response.account(), response.lease()) else {
        bail!("the response has no AWS keys; --credential-process needs a path such as aws/creds/ROLE");
    };
    let ttl_secs = match keys.ttl {
        Some(of_session) => of_session,
        // An IAM user ends with its lease or token, and nothing renews them. A token without expiry has a TTL of 0.
        None => match admin.client().token_life().await.map(|life| life.ttl_secs) {
            Ok(of_token @ 1..) => lease.ttl_secs.min(of_token),
            _ => lease.ttl_secs,
        },
    };
    if ttl_secs < REUSABLE_SECONDS_MIN {
        let advice = match keys.ttl {
            Some(_) => "ask for ttl=1h, and raise the role's max_sts_ttl if it is lower",
            None => "use a session role, or lengthen the mount's config/lease and the token's lifetime",
        };
        report_error(&format!(
            "warning: these keys last {} min, and boto3 and the AWS CLI fetch new ones for every call in the last \
             15 min; {advice}",
            ttl_secs.div_ceil(60)
        ));
    }
    secret_line(&secret_json::to_vec(&ProcessCredentials {
        version: 1,
        access_key_id: &keys.access_key,
        secret_access_key: keys.secret_key.expose(),
        session_token: keys.session_token.as_ref().map(|token| token.expose()),
        expiration: rfc3339(SystemClock.now().plus(Seconds::new(ttl_secs))),
    })?)
}
