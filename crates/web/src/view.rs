//! View models for the templates.
//!
//! Fields hold data or user input, never markup. The `may…` fields hide controls that the user is not allowed to use.

mod access;
mod attention;
mod audit;
mod compare;
mod difference;
mod edit;
mod field;
mod frame;
mod health;
mod periods;
mod relocate;
mod role;
mod secret;
mod secrets;
mod share;
mod sign_in;
mod timeline;
mod token;
mod tree;
mod trouble;
mod value;

pub use access::{
    Access, Answer, Decision, Listing, ListingCounts, LoginRow, Machine, Person, Question, Reason, RoleRow,
    TokenRow,
};
pub use attention::{Attention, Concern};
pub use audit::{About, Audit, AuditFilter, AuditRecord, Ended, Proof, Trail};
pub use compare::{Compare, Compared, ComparedFilter, ComparedRow, Comparison};
pub use difference::{Difference, DifferenceRow, Part};
pub use edit::{Alphabet, Edit, Edited, Entry, EnvLine, EnvLineFate, Format, Generated, Generator, Pair};
pub use field::Field;
pub use frame::{Frame, Identity, Sections, Toast, Undo};
pub use health::{Backups, Health, KeyManagement, Lockout, Node, NodeState, Rewrapping, Rotations};
pub use relocate::{Relocate, Relocation};
pub use role::{Grants, Role, Rule};
pub use secret::{
    Deletion, Made, Reader, Reads, Reveal, Secret, SecretRead, SecretReads, SecretRights, Version,
    VersionState,
};
pub use secrets::{
    Copied, DeletedSecret, Folder, Holds, Place, Rotation, SecretFilter, SecretRow, Secrets, SecretsCounts,
    UsedLast,
};
pub use share::{MadeLink, Receive, Received, Share};
pub use sign_in::{Onward, SignIn, SignInProblem, SignInWith};
pub use token::{IssueToken, IssuedToken};
pub use tree::Branch;
pub use trouble::{Trouble, TroubleAlone, TroubleKind};
pub use value::{Content, Plaintext, Shown, Value, ValueOf};

/// Data that needs an audit search and is loaded lazily so that it does not delay the page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Later<T> {
    /// The section is omitted.
    Hidden,
    /// The browser fetches the section after the page loads.
    Asked,
    Here(T),
}
