//! Requests to the mount of a secrets engine. None of them checks anything first, so each needs one capability.

use std::fmt;

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_core::full_path::FullPath;
use serde::de::DeserializeOwned;

use crate::error::{invalid, not_found};
use crate::mounts::mount_path;
use crate::request::data;
use crate::{Admin, AdminError, Body, Response, Result};

/// A mount that is expected to have a certain type.
pub(crate) struct Engine<'a> {
    pub(crate) admin: &'a Admin,
    kind: &'static str,
    mount: &'a str,
}

/// A key, connection or role in a mount.
#[derive(Clone, Copy)]
pub(crate) struct Named<'a> {
    pub(crate) noun: &'static str,
    pub(crate) name: &'a str,
}

impl<'a> Named<'a> {
    /// Returns the mount and name of `/MOUNT/FOLDER/NAME`. The folder must be that of such items or of `route`, because
    /// items of different kinds can have the same name.
    fn split_full_path(self, route: &str) -> Result<(&'a str, &'a str)> {
        let home = match self.noun {
            "connection" => "config".to_owned(),
            noun => noun.replace(' ', "-") + "s",
        };
        match self.name.rsplitn(3, '/').collect::<Vec<_>>().as_slice() {
            [name, folder, mount] if *folder == home || route.split('/').next() == Some(*folder) => {
                Ok((*mount, *name))
            }
            _ => Err(invalid(format!("the full path of a {} is /MOUNT/{home}/NAME", self.noun))),
        }
    }
}

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.noun, self.name)
    }
}

impl<'a> Engine<'a> {
    pub(crate) fn new(admin: &'a Admin, kind: &'static str, mount: &'a str) -> Result<Engine<'a>> {
        Ok(Engine { admin, kind, mount: mount_path(mount)? })
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>> {
        let listing = self.admin.list(&format!("{}/{folder}", self.mount), &[]).await;
        Ok(listing.map_err(|error| self.explain(error))?.keys)
    }

    /// Sends a request to `route`, in which `{}` stands for the item's name. The caller reports the warnings.
    pub(crate) async fn send_quietly(
        &self,
        verb: PathVerb,
        route: &str,
        item: Named<'_>,
        body: Option<&Body>,
    ) -> Result<Response> {
        let response = self.admin.send_quietly(verb, &self.path(route, item)?, &[], body).await;
        self.found(response, item)
    }

    pub(crate) async fn send(
        &self,
        verb: PathVerb,
        route: &str,
        item: Named<'_>,
        body: Option<&Body>,
    ) -> Result<Response> {
        self.found(self.admin.send(verb, &self.path(route, item)?, &[], body).await, item)
    }

    /// Like [`Engine::send`], for a response that must have `data`.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        verb: PathVerb,
        route: &str,
        item: Named<'_>,
        body: Option<&Body>,
    ) -> Result<T> {
        let path = self.path(route, item)?;
        let response = self.found(self.admin.send(verb, &path, &[], body).await, item)?;
        data(Some(response), verb, &path)?.ok_or_else(|| self.wrong_type())
    }

    fn found(&self, response: Result<Option<Response>>, item: Named<'_>) -> Result<Response> {
        response.map_err(|error| self.explain(error))?.ok_or_else(|| not_found(item))
    }

    pub(crate) fn path(&self, route: &str, item: Named<'_>) -> Result<String> {
        if FullPath::is_full(item.name) {
            let (mount, name) = item.split_full_path(route)?;
            return Engine::new(self.admin, self.kind, mount)?.path(route, Named { name, ..item });
        }
        // A slash would select another route, such as `keys/NAME/rotate`.
        if item.name.contains('/') || matches!(item.name, "" | "." | "..") {
            return Err(invalid(format!("the name of a {} must be a single path segment", item.noun)));
        }
        Ok(format!("{}/{}", self.mount, route.replacen("{}", item.name, 1)))
    }

    pub(crate) fn explain(&self, error: AdminError) -> AdminError {
        if error.is_unsupported() {
            return self.wrong_type();
        }
        match error.has_code(ErrorCode::MountNotFound) {
            true => AdminError::NoEngine { kind: self.kind, mount: self.mount.to_owned() },
            false => error,
        }
    }

    fn wrong_type(&self) -> AdminError {
        invalid(format!("the mount {} is not a {} mount", self.mount, self.kind))
    }
}
