//! The mounts of KV and other secrets engines, including disabled ones.

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, MountPath};
use serde::Serialize;
use serde_json::json;

use crate::error::{invalid, not_found, unless_denied};
use crate::listing::text;
use crate::request::data;
use crate::{Admin, AdminError, Body, Fields, Result};

const DISABLED: &str = "sys/deleted-mounts";
const MOUNTS: &str = "sys/mounts";
const KV: &str = "kv";
const LEASE_TTLS: [&str; 2] = ["default_lease_ttl", "max_lease_ttl"];
const ID_DIGITS: usize = 32;

#[derive(Debug, Serialize)]
pub struct Mount {
    pub path: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// `None` unless it is a KV mount.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u8>,
    pub description: String,
    /// The settings of a KV version 2 mount, if they were read, or the lease TTLs of another engine.
    #[serde(flatten)]
    pub config: Option<Fields>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountType<'a> {
    Kv {
        version: u8,
    },
    /// Another secrets engine, such as `transit`.
    Engine(&'a str),
}

/// A mount that can still be restored.
#[derive(Debug, Serialize)]
pub struct DisabledMount {
    pub id: String,
    /// Empty if the token cannot list disabled mounts, as is `purge_time`.
    pub path: String,
    pub purge_time: String,
}

/// `None` leaves a setting unchanged. All but the description and the TTLs require KV version 2.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MountSettings {
    pub description: Option<String>,
    pub max_versions: Option<u64>,
    pub cas_required: Option<bool>,
    pub delete_version_after_secs: Option<u64>,
    /// 0 selects the server's default, as it does for `max_ttl_secs`.
    pub default_ttl_secs: Option<u64>,
    pub max_ttl_secs: Option<u64>,
}

impl MountSettings {
    /// In a version 1 mount, a write to `config` would create a secret.
    fn config(&self, mount_type: MountType<'_>) -> Result<Body> {
        let config = Body::default()
            .with_optional("max_versions", self.max_versions)
            .with_optional("cas_required", self.cas_required)
            .with_optional("delete_version_after", self.delete_version_after_secs);
        match mount_type {
            MountType::Kv { version: 1 } if !config.is_empty() => {
                Err(invalid("a KV version 1 mount keeps no versions, so it has only a description"))
            }
            MountType::Engine(kind) if !config.is_empty() => Err(invalid(format!(
                "a {kind} mount stores no secrets, so it has no settings for their versions"
            ))),
            _ => Ok(config),
        }
    }

    fn ttls(&self) -> Body {
        Body::default()
            .with_optional("default_lease_ttl", self.default_ttl_secs)
            .with_optional("max_lease_ttl", self.max_ttl_secs)
    }
}

impl Mount {
    fn new(path: &str, entry: &Fields) -> Mount {
        let is_versioned =
            entry.get("options").and_then(|options| options.get("version")) == Some(&json!("2"));
        let kind = text(entry, "type");
        let ttl = |name: &&str| Some(((*name).to_owned(), entry.get("config")?.get(name)?.clone()));
        Mount {
            path: path.trim_end_matches('/').to_owned(),
            kind: kind.to_owned(),
            version: (kind == KV).then_some(if is_versioned { 2 } else { 1 }),
            description: text(entry, "description").to_owned(),
            config: (kind != KV).then(|| LEASE_TTLS.iter().filter_map(ttl).collect()),
        }
    }

    #[must_use]
    pub fn mount_type(&self) -> MountType<'_> {
        self.version.map_or(MountType::Engine(&self.kind), |version| MountType::Kv { version })
    }
}

/// Validates a path locally, because `auth/NAME` and `NAME/tune` would select other routes.
pub(crate) fn mount_path(path: &str) -> Result<&str> {
    let path = path.trim_matches('/');
    if path != BUILT_IN_MOUNT {
        MountPath::parse(path).map_err(|error| invalid(format!("invalid mount path: {error}")))?;
    }
    Ok(path)
}

/// A read of a path below a mount describes that mount, and adds its `path`.
pub(crate) fn is_exact(entry: &Fields) -> bool {
    !entry.contains_key("path")
}

fn item(path: &str) -> String {
    format!("mount {path}")
}

impl Admin {
    pub async fn mounts(&self) -> Result<Vec<Mount>> {
        let listed = self.send(PathVerb::Read, MOUNTS, &[("include_built_in", "true")], None).await?;
        let entries: Fields = data(listed, PathVerb::Read, MOUNTS)?.unwrap_or_default();
        Ok(entries.iter().filter_map(|(path, entry)| Some(Mount::new(path, entry.as_object()?))).collect())
    }

    /// Describes a mount, with its settings if the token may read them.
    pub async fn mount(&self, path: &str) -> Result<Mount> {
        let mut mount = self.mount_entry(mount_path(path)?).await?;
        if mount.version == Some(2) {
            let config = format!("{}/config", mount.path);
            mount.config = unless_denied(self.get(&config).await)?.flatten();
            if mount.config.is_none() {
                self.warn(&format!("the settings are not shown, because the token lacks read on {config}"));
            }
        }
        Ok(mount)
    }

    /// Whether the token can see an enabled mount at exactly `path`.
    pub async fn has_mount(&self, path: &str) -> bool {
        async { self.mount_entry(mount_path(path)?).await }.await.is_ok()
    }

    /// Uses whichever route the token may.
    pub(crate) async fn mount_entry(&self, path: &str) -> Result<Mount> {
        let denied = match self.get::<Fields>(&format!("sys/mounts/{path}")).await {
            Ok(entry) => {
                return Ok(Mount::new(path, &entry.filter(is_exact).ok_or_else(|| not_found(item(path)))?));
            }
            Err(error) if error.is_denied() => error,
            Err(error) => return Err(error.missing_if(ErrorCode::MountNotFound, item(path))),
        };
        let candidates = match unless_denied(self.mount_containing(path).await)? {
            Some(mount) => Vec::from_iter(mount),
            None => unless_denied(self.mounts().await)?.ok_or(denied)?,
        };
        candidates.into_iter().find(|mount| mount.path == path).ok_or_else(|| not_found(item(path)))
    }

    /// Works for any token that has access in the mount.
    pub async fn mount_containing(&self, path: &str) -> Result<Option<Mount>> {
        let entry: Option<Fields> = self.get(&format!("sys/internal/ui/mounts/{path}")).await?;
        Ok(entry.map(|entry| Mount::new(text(&entry, "path"), &entry)))
    }

    pub async fn create_mount(
        &self,
        path: &str,
        mount_type: MountType<'_>,
        settings: &MountSettings,
    ) -> Result<()> {
        let path = mount_path(path)?;
        let config = settings.config(mount_type)?;
        // The server would adopt the built-in mount.
        if path == BUILT_IN_MOUNT {
            return Err(AdminError::Exists { item: item(path) });
        }
        let body = match mount_type {
            MountType::Kv { version } => {
                Body::default().with("type", KV).with("options", json!({"version": version.to_string()}))
            }
            MountType::Engine(kind) => Body::default().with("type", kind),
        };
        let body = body
            .with_optional("description", settings.description.clone())
            .with_object("config", &settings.ttls());
        self.put(&format!("sys/mounts/{path}"), &body).await?;
        if config.is_empty() {
            return Ok(());
        }
        // Removing the mount again would leave it among the disabled ones.
        let configured = self.put(&format!("{path}/config"), &config).await;
        configured
            .inspect_err(|_| self.warn(&format!("mount {path} was created with default settings; edit it")))
    }

    /// Changes the named settings. `version` converts the mount to that KV version first.
    pub async fn edit_mount(&self, path: &str, version: Option<u8>, settings: &MountSettings) -> Result<()> {
        let path = mount_path(path)?;
        let mut config = settings.config(MountType::Kv { version: version.unwrap_or(2) })?;
        if version.is_none() && !config.is_empty() {
            config = settings.config(self.mount_entry(path).await?.mount_type())?;
        }
        let tuning = settings
            .ttls()
            .with_optional("description", settings.description.clone())
            .with_optional("options", version.map(|version| json!({"version": version.to_string()})));
        if !tuning.is_empty() {
            let tuned = self.put(&format!("sys/mounts/{path}/tune"), &tuning).await;
            tuned.map_err(|error| error.missing_if(ErrorCode::MountNotFound, item(path)))?;
        }
        if config.is_empty() {
            return Ok(());
        }
        self.put(&format!("{path}/config"), &config).await.inspect_err(|_| {
            if !tuning.is_empty() {
                self.warn("only the description, TTLs or KV version were changed");
            }
        })
    }

    /// Fails if the mount is built in or known to be missing. Returns it if the token can read it.
    pub async fn check_removable_mount(&self, path: &str) -> Result<Option<Mount>> {
        match mount_path(path)? {
            BUILT_IN_MOUNT => Err(invalid(format!("the built-in mount {path} cannot be moved or disabled"))),
            path => match self.mount_entry(path).await {
                // It is disabled but still has leases, for which another request waits again.
                Err(error) if error.has_code(ErrorCode::Conflict) => Ok(None),
                entry => unless_denied(entry),
            },
        }
    }

    pub async fn move_mount(&self, from: &str, to: &str) -> Result<()> {
        let body = Body::default().with("from", mount_path(from)?).with("to", to);
        self.put("sys/remount", &body)
            .await
            .map_err(|error| error.missing_if(ErrorCode::MountNotFound, item(from)))
    }

    pub async fn disable_mount(&self, path: &str) -> Result<()> {
        self.delete(&format!("sys/mounts/{}", mount_path(path)?)).await.map(drop)
    }

    pub async fn disabled_mounts(&self) -> Result<Vec<DisabledMount>> {
        let listed = self.list(DISABLED, &[]).await?.key_info.into_iter().filter_map(|(id, info)| {
            let info = info.as_object()?;
            let path = text(info, "path").trim_end_matches('/').to_owned();
            Some(DisabledMount { id, path, purge_time: text(info, "purge_time").to_owned() })
        });
        let mut mounts: Vec<_> = listed.collect();
        mounts.sort_by_cached_key(|mount| (mount.path.clone(), mount.purge_time.clone()));
        Ok(mounts)
    }

    /// Finds a disabled mount by its former path or its ID. An ID needs no permission to list.
    pub async fn disabled_mount(&self, path_or_id: &str) -> Result<DisabledMount> {
        let key = path_or_id.trim_matches('/');
        let is_id = key.len() == ID_DIGITS && key.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut mounts = match self.disabled_mounts().await {
            Err(error) if error.is_denied() && is_id => {
                return Ok(DisabledMount {
                    id: key.to_owned(),
                    path: String::new(),
                    purge_time: String::new(),
                });
            }
            mounts => mounts?,
        };
        mounts.retain(|mount| mount.id == key || mount.path == key);
        if mounts.len() > 1 {
            let ids: Vec<_> = mounts.iter().map(|mount| mount.id.as_str()).collect();
            let ids = ids.join(", ");
            return Err(invalid(format!(
                "several disabled mounts had the path {key}; use an ID (oldest first): {ids}"
            )));
        }
        mounts.pop().ok_or_else(|| not_found(format!("disabled mount {key}")))
    }

    /// Enables a disabled mount again, at its former path unless `to` is given.
    pub async fn restore_mount(&self, mount: &DisabledMount, to: Option<&str>) -> Result<()> {
        self.put(&format!("{DISABLED}/{}", mount.id), &Body::default().with_optional("path", to)).await
    }

    /// Permanently deletes a disabled mount and its secrets.
    pub async fn destroy_mount(&self, mount: &DisabledMount) -> Result<()> {
        self.delete(&format!("{DISABLED}/{}", mount.id)).await.map(drop)
    }
}
