//! The parts of AWS that an IAM login needs on the client and on the server. The client-only build has no AWS SDK.

pub mod ambient;
pub mod login;
mod region;
mod reply;
mod request;
mod transport;

pub use region::{GLOBAL_STS_HOST, Region};
pub use reply::{CallError, Reply};
pub use request::{ALGORITHM, Credentials, FORM_TYPE, Request, STS_VERSION, authority, form};
pub use transport::Transport;
