//! Holds KV, every secrets engine and every auth method to every service of the host.
//!
//! The rows come from the server's registries, so a new engine or method fails here until each of its cells has a check or
//! a reason why the service does not apply.

mod auth;
mod mounts;

use std::pin::Pin;

/// Takes the type of the mount or auth method, and starts its own server.
type Check = fn(&'static str) -> Pin<Box<dyn Future<Output = ()>>>;

enum Cell {
    Tested(Check),
    /// Holds the reason.
    Inapplicable(&'static str),
}

async fn run_column(service: Service, kinds: Vec<&'static str>, cell: fn(&str, Service) -> Option<Cell>) {
    assert!(!kinds.is_empty());
    for kind in kinds {
        match cell(kind, service) {
            Some(Cell::Tested(check)) => check(kind).await,
            Some(Cell::Inapplicable(reason)) => {
                assert!(!reason.is_empty(), "{kind} needs a reason for {service:?}")
            }
            None => panic!("{service:?} is neither tested nor declared inapplicable for {kind}"),
        }
    }
}

/// Defines each service together with the tests of its column.
macro_rules! services {
    ($($service:ident $column:ident,)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        enum Service {
            $($service,)+
        }

        $(mod $column {
            use super::{Service, auth, mounts, run_column};

            #[tokio::test]
            async fn covers_every_mount_type() {
                run_column(Service::$service, mounts::kinds(), mounts::cell).await;
            }

            #[tokio::test]
            async fn covers_every_auth_method() {
                run_column(Service::$service, auth::kinds(), auth::cell).await;
            }
        })+
    };
}

services! {
    AccessReview access_review,
    Offboarding offboarding,
    RestorePreview restore_preview,
    FullDisk full_disk,
    Shares shares_of_limits,
    Rewrap rewrap,
    Pause pause_for_copies,
}

#[test]
fn a_new_type_has_no_cells() {
    assert!(mounts::cell("new", Service::Pause).is_none() && auth::cell("new", Service::Pause).is_none());
}
