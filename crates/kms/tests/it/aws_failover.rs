//! A node leaves a region whose KMS fails or hangs, and returns to its own.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_kms::{AwsProvider, KeyProvider, KmsError};
use parking_lot::Mutex;
use serde_json::json;

use crate::aws_regions::provider_at;
use crate::http_stand_in::serve;

const HOME: &str = "us-east-1";
const FAR: &str = "eu-central-1";
const KEY: &str = "arn:aws:kms:eu-central-1:1:key/mrk-a";

#[derive(Clone, Copy)]
enum Region {
    Works,
    Fails,
    Refuses,
    Hangs,
}

struct Regions {
    vault: AwsProvider,
    /// The state of the home region and of the far one.
    states: Arc<Mutex<(Region, Region)>>,
    called: Arc<Mutex<Vec<&'static str>>>,
}

impl Regions {
    async fn start() -> Regions {
        let states = Arc::new(Mutex::new((Region::Works, Region::Works)));
        let called = Arc::new(Mutex::new(Vec::new()));
        let endpoint = serve({
            let states = Arc::clone(&states);
            let called = Arc::clone(&called);
            move |head| {
                let (home, far) = *states.lock();
                let (region, state) =
                    if head.contains(&format!("/{HOME}/kms/")) { (HOME, home) } else { (FAR, far) };
                called.lock().push(region);
                response(state)
            }
        });
        Regions { vault: provider_at(&endpoint.await, HOME, KEY), states, called }
    }

    /// Makes one call, and returns its result and the regions that it reached.
    async fn call(&self, home: Region, far: Region) -> (Result<(), KmsError>, Vec<&'static str>) {
        *self.states.lock() = (home, far);
        let result = tokio::time::timeout(Duration::from_secs(20), self.vault.health()).await.unwrap();
        (result, std::mem::take(&mut self.called.lock()))
    }
}

fn response(state: Region) -> Option<(u16, String)> {
    let key = json!({"KeyId": KEY, "CiphertextBlob": "AAAA", "Plaintext": format!("{}=", "A".repeat(43))});
    match state {
        Region::Works => Some((200, key.to_string())),
        Region::Fails => Some((500, json!({"__type": "KMSInternalException"}).to_string())),
        Region::Refuses => Some((400, json!({"__type": "AccessDeniedException"}).to_string())),
        Region::Hangs => None,
    }
}

/// Regression test: after one error at home, a node stayed in the far region, also when that hung.
#[tokio::test]
async fn leaves_a_hanging_region_in_either_direction() {
    let regions = Regions::start().await;
    assert_eq!(regions.call(Region::Fails, Region::Works).await, (Ok(()), vec![HOME, FAR]));
    assert_eq!(regions.call(Region::Works, Region::Hangs).await, (Ok(()), vec![FAR, HOME]));
    assert_eq!(regions.call(Region::Hangs, Region::Works).await, (Ok(()), vec![HOME, FAR]));
}

#[tokio::test]
async fn returns_home_after_five_seconds() {
    let regions = Regions::start().await;
    assert_eq!(regions.call(Region::Fails, Region::Works).await.0, Ok(()));
    assert_eq!(regions.call(Region::Works, Region::Works).await.1.first(), Some(&FAR));
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5)).await;
    tokio::time::resume();
    assert_eq!(regions.call(Region::Works, Region::Works).await.1.first(), Some(&HOME));
}

/// Regression test: a silent far region turned a refusal at home into an outage, in which cached keys stay.
#[tokio::test]
async fn refusal_counts_if_it_comes_from_home() {
    let regions = Regions::start().await;
    assert!(matches!(
        regions.call(Region::Fails, Region::Refuses).await.0,
        Err(KmsError::Unavailable { .. })
    ));
    for far in [Region::Fails, Region::Refuses, Region::Hangs] {
        assert!(matches!(regions.call(Region::Refuses, far).await.0, Err(KmsError::Misconfigured { .. })));
    }
    assert_eq!(regions.call(Region::Refuses, Region::Works).await.0, Ok(()));
}
