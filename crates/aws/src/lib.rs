//! The one AWS configuration of the server and the client, and the requests of an IAM login.
//!
//! [`Environment`] reads the standard variables and profile with `aws-config`. KMS, S3, STS and IAM all take their region,
//! endpoints, certificates and credentials from it.

mod ambient;
mod chain;
mod endpoint;
mod environment;
mod held;
pub mod login;
mod port;
mod profiles;
mod region;
mod reply;
mod request;
mod sdk_client;
mod transport;

pub use ambient::{Ambient, FETCH_MAX};
pub use chain::CredentialError;
pub use endpoint::{Service, Variant};
pub use environment::{
    ConfigError, Environment, REGION_DEFAULT, credentials_without_profile, must_not_be_empty,
};
pub use port::AwsApi;
pub use profiles::{has_implicit_profile, profile_settings};
pub use region::{GLOBAL_STS_HOST, Region};
pub use reply::{CallError, Page, Reply, is_throttling};
pub use request::{
    ALGORITHM, Credentials, FORM_TYPE, IAM_VERSION, Request, RequestError, STS_VERSION, authority,
};
pub use sdk_client::{describe, sdk_client};
pub use transport::Transport;
