//! The stored form of an audit device, to which every node copies its audit log.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::auth::AuthName;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AuditDevice {
    /// Random. A node remembers under it how far it has copied.
    #[n(0)]
    pub id: u64,
    #[n(1)]
    pub sink: Sink,
    #[n(2)]
    pub request: DeviceRequest,
}

impl AuditDevice {
    /// The mount under which devices are stored. No auth mount begins with a slash.
    #[must_use]
    pub fn namespace() -> AuthName {
        AuthName::parse("/audit-devices").unwrap_or_default()
    }
}

/// Where the records go. Each node checks a file against its own settings whenever it opens it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Sink {
    #[n(0)]
    Discard,
    #[n(1)]
    Stdout,
    #[n(2)]
    File {
        #[n(0)]
        path: String,
        /// Whether a new file is readable by its group.
        #[n(1)]
        is_group_readable: bool,
    },
}

/// What the client sent, and expects to read back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeviceRequest {
    #[n(0)]
    pub kind: String,
    #[n(1)]
    pub description: String,
    #[n(2)]
    pub is_local: bool,
    #[n(3)]
    pub options: BTreeMap<String, String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::ClusterSetting;

    #[test]
    fn encoding_is_stable() {
        let setting = ClusterSetting::AuditDevice(Box::new(AuditDevice {
            id: 7,
            sink: Sink::File { path: "p".to_owned(), is_group_readable: true },
            request: DeviceRequest {
                kind: "k".to_owned(),
                description: "d".to_owned(),
                is_local: false,
                options: BTreeMap::from([("a".to_owned(), "b".to_owned())]),
            },
        }));
        let bytes = minicbor::to_vec(&setting).unwrap();
        assert_eq!(hex::encode(&bytes), "82181a8183078202826170f584616b6164f4a161616162");
        assert_eq!(minicbor::decode::<ClusterSetting>(&bytes).unwrap(), setting);
    }
}
