//! The stored form of a destination of notifications.
//!
//! It is a [setting](crate::auth::ClusterSetting), so it is sealed, authenticated, backed up and moved to new keys like
//! any other. The state machine never reads it.

use std::collections::BTreeSet;

use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use crate::auth::{AuthName, GuardedBytes};
use crate::name::Author;
use crate::project::{EnvironmentId, ProjectId};
use crate::time::{Seconds, Timestamp};

/// The first feature level with destinations, and with authors in the change log.
pub(crate) const NOTIFICATIONS_SINCE: u32 = 16;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Destination {
    #[n(0)]
    pub url: GuardedBytes,
    /// Only a webhook has one.
    #[n(1)]
    pub signing_key: Option<GuardedBytes>,
    #[n(2)]
    pub subscription: Subscription,
    #[n(3)]
    pub added_by: Option<Author>,
    #[n(4)]
    pub progress: Progress,
}

impl Destination {
    /// Far more than admins can add, because each restore adds those of its backup.
    pub const STORED_MAX: usize = 1_024;

    /// The mount under which destinations are stored. No auth mount begins with a slash.
    #[must_use]
    pub fn namespace() -> AuthName {
        AuthName::parse("/notifications").unwrap_or_default()
    }

    /// Compares everything but the progress of delivery.
    #[must_use]
    pub fn is_configured_like(&self, other: &Destination) -> bool {
        self.url == other.url
            && self.signing_key == other.signing_key
            && self.subscription == other.subscription
    }
}

/// What a destination receives.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Subscription {
    #[n(0)]
    pub format: Format,
    #[n(1)]
    pub problems: bool,
    /// The full path at or below which changes are sent, or `/` for every KV mount.
    #[n(2)]
    pub changes: Option<String>,
    /// How long a transient problem, the end of a problem, or the destination's own failure must last to count.
    #[n(3)]
    pub delay: Seconds,
    /// The time between the calls of a heartbeat.
    #[n(4)]
    pub interval: Option<Seconds>,
    /// `None` if it would select nothing, so that an unused field leaves the encoding of level 16.
    #[n(5)]
    pub access: Option<AccessSubscription>,
}

impl Subscription {
    /// Whether it receives the access events of a project.
    #[must_use]
    pub fn covers(&self, project: &ProjectId) -> bool {
        self.access.as_ref().is_some_and(|access| match &access.projects {
            ProjectSelection::None => false,
            ProjectSelection::Chosen(projects) => projects.contains(&ByteArray::from(*project)),
            ProjectSelection::All => true,
        })
    }

    /// The environments of whose changed variables it is told.
    #[must_use]
    pub fn environments(&self) -> &[ChosenEnvironment] {
        self.access.as_ref().and_then(|access| access.environments.as_deref()).unwrap_or_default()
    }

    #[must_use]
    pub fn has_admin_logins(&self) -> bool {
        self.access.as_ref().is_some_and(|access| access.admin_logins)
    }
}

/// Which [access events](crate::access_event) a destination receives, and what else owners have chosen it for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AccessSubscription {
    #[n(0)]
    pub projects: ProjectSelection,
    #[n(1)]
    pub admin_logins: bool,
    /// The origin of links. An admin sets it, because a requester could forge the `Host` header.
    #[n(2)]
    pub vault_url: Option<String>,
    /// See [`Subscription::environments`]. Never empty. It may include deleted ones, which are ignored.
    #[n(3)]
    pub environments: Option<Vec<ChosenEnvironment>>,
}

/// An environment whose owners have chosen a destination for its changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ChosenEnvironment {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub project: ProjectId,
    #[n(1)]
    pub id: EnvironmentId,
    /// The end of the change log at that time. Earlier changes are not sent.
    #[n(2)]
    pub since: LogCursor,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub enum ProjectSelection {
    #[default]
    #[n(0)]
    None,
    /// Owners add their own projects. It may include deleted ones, which are ignored.
    #[n(1)]
    Chosen(#[n(0)] BTreeSet<ByteArray<16>>),
    #[n(2)]
    All,
}

impl ProjectSelection {
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            ProjectSelection::None => "none",
            ProjectSelection::Chosen(_) => "chosen",
            ProjectSelection::All => "all",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Format {
    /// Standard Webhooks.
    #[n(0)]
    Webhook,
    #[n(1)]
    Slack,
    #[n(2)]
    Teams,
    /// Receives no messages, and is called while there is no problem.
    #[n(3)]
    Heartbeat,
}

impl Format {
    pub const ALL: [Format; 4] = [Format::Webhook, Format::Slack, Format::Teams, Format::Heartbeat];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Format::Webhook => "webhook",
            Format::Slack => "slack",
            Format::Teams => "teams",
            Format::Heartbeat => "heartbeat",
        }
    }

    #[must_use]
    pub const fn is_chat(self) -> bool {
        matches!(self, Format::Slack | Format::Teams)
    }
}

/// What the next leader needs to continue delivery.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Progress {
    /// Changes when an admin replaces or tests the destination, which ends the pause before a retry.
    #[n(0)]
    pub revision: u64,
    #[n(1)]
    pub cursor: LogCursor,
    /// The IDs of the problems whose start has been queued, and whose end has not.
    #[n(2)]
    pub announced: Vec<String>,
    /// Messages about problems, access, variables and gaps, oldest first. They are sent before `changes`.
    #[n(3)]
    pub notices: Vec<Message>,
    /// The message about the changes just before `cursor`. Later ones wait in the change log.
    #[n(4)]
    pub changes: Option<Message>,
    #[n(5)]
    pub failure: Option<Incident>,
    /// A loss of messages that no admin has acknowledged.
    #[n(6)]
    pub gap: Option<Incident>,
    /// A loss of messages that the destination has yet to be told of.
    #[n(7)]
    pub unsent_gap: Option<Incident>,
    /// Like `cursor`, for the changes to [`Subscription::environments`].
    #[n(8)]
    pub variables: Option<LogCursor>,
}

impl Progress {
    #[must_use]
    pub fn next_message(&self) -> Option<&Message> {
        self.notices.first().or(self.changes.as_ref())
    }

    pub fn remove_message(&mut self, id: &str) {
        self.notices.retain(|message| message.id != id);
        self.changes.take_if(|message| message.id == id);
    }

    pub fn note_gap(&mut self, since: Timestamp, cause: &str) {
        for gap in [&mut self.gap, &mut self.unsent_gap] {
            gap.get_or_insert_with(|| Incident { since, cause: cause.to_owned() });
        }
    }
}

/// A place in the change log. It can come back from a backup, so it names its cluster and the restore that it follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct LogCursor {
    #[n(0)]
    pub sequence: u64,
    /// The sequence number of the latest restore or salvage.
    #[n(1)]
    pub restored: u64,
    #[cbor(n(2), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
}

/// Stored before it is first sent, so that every attempt has the same ID and body.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Message {
    #[n(0)]
    pub id: String,
    #[n(1)]
    pub queued_at: Timestamp,
    #[n(2)]
    pub body: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Incident {
    #[n(0)]
    pub since: Timestamp,
    #[n(1)]
    pub cause: String,
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::auth::ClusterSetting;

    #[test]
    fn encoding_is_stable() {
        let at = Timestamp::from_unix_ms(5);
        let message = Message { id: "i".to_owned(), queued_at: at, body: "b".to_owned() };
        let mut progress = Progress {
            revision: 1,
            cursor: LogCursor { sequence: 3, restored: 2, cluster_id: [9; 16] },
            announced: vec!["p".to_owned()],
            notices: vec![message],
            ..Progress::default()
        };
        progress.note_gap(at, "c");
        let setting = ClusterSetting::Destination(Box::new(Destination {
            url: GuardedBytes::new(b"u".to_vec()),
            signing_key: Some(GuardedBytes::new(b"k".to_vec())),
            subscription: Subscription {
                format: Format::Teams,
                problems: true,
                changes: Some("/".to_owned()),
                delay: Seconds::new(6),
                interval: Some(Seconds::new(7)),
                access: None,
            },
            added_by: Author::parse("a").ok(),
            progress,
        }));
        let golden = "82181881854175416b8502f5612f06076161880183030250\
            0909090909090909090909090909090981617081836169056162f6f68205616382056163";
        assert_eq!(hex::encode(minicbor::to_vec(&setting).unwrap()), golden);
        assert_eq!(minicbor::decode::<ClusterSetting>(&hex::decode(golden).unwrap()).unwrap(), setting);
    }

    #[test]
    fn encoding_of_access_subscriptions_is_stable() {
        let projects = ProjectSelection::Chosen([ByteArray::from([1; 16])].into());
        let vault_url = Some("u".to_owned());
        let access = AccessSubscription { projects, admin_logins: true, vault_url, environments: None };
        let id = "01".repeat(16);
        assert_eq!(hex::encode(minicbor::to_vec(&access).unwrap()), format!("838201818150{id}f56175"));

        let since = LogCursor { sequence: 3, restored: 2, cluster_id: [1; 16] };
        let chosen = ChosenEnvironment { project: [1; 16], id: EnvironmentId::from_bytes([1; 16]), since };
        let access = AccessSubscription { environments: Some(vec![chosen]), ..access };
        let golden = format!("848201818150{id}f56175818350{id}50{id}83030250{id}");
        assert_eq!(hex::encode(minicbor::to_vec(access).unwrap()), golden);
    }
}
