//! Route declarations, from which the host derives authorization, auditing, reviews, help and forms.

use hyperion_vault_core::policy::{Capability, Requirement};

use crate::field::Field;
use crate::fields::{Fields, InvalidFields};
use crate::resource::{Disclosure, Remedy, Resource};
use crate::storage::Table;

/// The action on a path. Several HTTP methods can map to the same verb.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Read,
    List,
    Write,
    Patch,
    Delete,
}

/// The capability that a token needs on the request path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The capability of the verb. For [`Verb::Write`], that is `update`.
    Verb,
    /// `sudo` in addition to the capability of the verb.
    Sudo,
    /// `update` if the table has a row whose key is the first path parameter, otherwise `create`. The host checks this
    /// again if a transaction writes that row.
    Upsert(&'static Table),
    /// Needs no token, and ignores one. The host refuses such a route if it is disclosing or begins a lease. A public
    /// read also answers `HEAD`. See [`Route::may_be_guess`] for lockouts.
    Public,
}

/// Whether a route serves the public material of a certificate authority. The plain HTTP listener has only such routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Publication {
    None,
    /// The response answers one of countless questions, as OCSP does.
    OnDemand,
    /// The host keeps the latest response, and serves it while the mount's key is unavailable. It stops at the time given
    /// to [`Host::valid_until`](crate::Host::valid_until), or once a row is written that the handler looked for.
    /// It doesn't notice a deletion, so one that matters must come with such a write.
    Kept,
}

/// How a route uses the replicated state, which determines how fresh that state must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Reports stored settings. The host first waits for a read barrier, if there is a leader.
    Inspect,
    /// Computes a result from the local state, without a consensus round. Before rejecting a request because of that
    /// state, the handler must call [`Host::catch_up`](crate::Host::catch_up) and look again.
    Compute,
    /// Changes state. The host first waits for a read barrier.
    Change,
}

/// Where the web UI offers a route: on the page of its item, or else of its mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// The everyday use of an item. The page opens with the first of these.
    Tab,
    Button,
    Menu,
    Hidden,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    pub verb: Verb,
    /// The path below the mount. `{}` matches one segment, as in `sign/{}/{}`. A final `{*}` matches the rest of the path,
    /// which may contain slashes but has lost any trailing ones.
    pub pattern: &'static str,
    /// Names the operation in audit records and metrics, such as `transit.encrypt`. Routes may share a name.
    pub action: &'static str,
    pub access: Access,
    /// For a write that is newer than its engine: the last segment of a route beside it that is as powerful. See
    /// [`Requirement::LikeSibling`].
    pub sibling: Option<&'static str>,
    pub effect: Effect,
    /// The action as a button would name it, such as `Rotate`.
    pub title: &'static str,
    /// One or two sentences for users.
    pub help: &'static str,
    /// The kind of item that the route lists, or that its parameter [`Field::NAME`] names.
    pub resource: Option<&'static Resource>,
    /// Describes the placeholders of the pattern, in order. Further entries are ignored.
    path_fields: &'static [Field],
    pub fields: &'static [Field],
    /// The fields of the response that people look for. If any are declared, a screen shows only these. The first
    /// three of an item's description are the columns of its list, unless the listing declares those of its `key_info`.
    pub outputs: &'static [Field],
    /// Routes that share an action must agree on a lasting disclosure, because audit records name only the action.
    pub disclosure: Option<Disclosure>,
    /// Set if the route can issue a credential that the vault cannot revoke: what a person can do about it before it
    /// expires, as a sentence.
    pub expiry_advice: Option<&'static str>,
    /// Whether the route only removes access or data. It then works on a full disk.
    pub only_removes: bool,
    /// Whether the route's change only keeps an existing credential working. It then works on a nearly full disk.
    pub is_upkeep: bool,
    /// Whether omitted fields keep their stored values. A form then starts with these, and sends only the changes.
    pub edits: bool,
    /// Of several routes with one action, only the first is offered.
    pub placement: Placement,
    /// A flag in the item's description. If it is false, the web UI does not offer the route.
    pub offered_if: Option<&'static str>,
    /// Flags of the request that must all be true for the response to have data.
    pub data_flags: &'static [Field],
    /// Whether a successful response has data. A change is audited in advance, with the status that follows from this.
    pub returns_data: bool,
    /// Whether the body of a write is passed on as [`Request::raw_body`](crate::Request::raw_body), not parsed as JSON.
    pub takes_raw_body: bool,
    /// Whether a change succeeds with [`Status::Created`](crate::Status::Created).
    pub creates: bool,
    /// Whether the work continues after the response, which the Vault API reports as 202.
    pub starts_job: bool,
    pub publication: Publication,
    /// Whether the route replaces the secret of its item. A problem names it when a scheduled rotation is late.
    pub rotates: bool,
    /// If a request sets this field, its response has a warning, for which the Vault API returns 200 instead of 204.
    pub warning_field: Option<&'static Field>,
}

impl Route {
    #[must_use]
    pub const fn new(verb: Verb, pattern: &'static str, action: &'static str, effect: Effect) -> Route {
        let returns_data = !matches!(verb, Verb::Delete);
        Route {
            verb,
            pattern,
            action,
            access: Access::Verb,
            sibling: None,
            effect,
            is_upkeep: false,
            edits: false,
            placement: Placement::Menu,
            offered_if: None,
            data_flags: &[],
            title: "",
            help: "",
            resource: None,
            path_fields: &[Field::NAME],
            fields: &[],
            outputs: &[],
            disclosure: None,
            expiry_advice: None,
            only_removes: matches!(verb, Verb::Delete),
            returns_data,
            takes_raw_body: false,
            creates: false,
            starts_job: false,
            publication: Publication::None,
            rotates: false,
            warning_field: None,
        }
    }

    #[must_use]
    pub const fn with_access(self, access: Access) -> Route {
        Route { access, ..self }
    }

    #[must_use]
    pub const fn as_powerful_as(self, sibling: &'static str) -> Route {
        Route { sibling: Some(sibling), ..self }
    }

    /// Implies [`Access::Public`].
    #[must_use]
    pub const fn published(self, publication: Publication) -> Route {
        Route { access: Access::Public, publication, ..self }
    }

    #[must_use]
    pub const fn titled(self, title: &'static str, help: &'static str) -> Route {
        Route { title, help, ..self }
    }

    #[must_use]
    pub const fn on(self, resource: &'static Resource) -> Route {
        Route { resource: Some(resource), ..self }
    }

    /// Needed unless the only placeholder is [`Field::NAME`].
    #[must_use]
    pub const fn with_path_fields(self, path_fields: &'static [Field]) -> Route {
        Route { path_fields, ..self }
    }

    #[must_use]
    pub const fn with_fields(self, fields: &'static [Field]) -> Route {
        Route { fields, ..self }
    }

    #[must_use]
    pub const fn with_outputs(self, outputs: &'static [Field]) -> Route {
        Route { outputs, ..self }
    }

    /// Returns the same operation at another path.
    #[must_use]
    pub const fn at(self, pattern: &'static str) -> Route {
        Route { pattern, ..self }
    }

    #[must_use]
    pub const fn for_upkeep(self) -> Route {
        Route { is_upkeep: true, ..self }
    }

    #[must_use]
    pub const fn editing(self) -> Route {
        Route { edits: true, ..self }
    }

    #[must_use]
    pub const fn placed(self, placement: Placement) -> Route {
        Route { placement, ..self }
    }

    #[must_use]
    pub const fn offered_if(self, flag: &'static str) -> Route {
        Route { offered_if: Some(flag), ..self }
    }

    #[must_use]
    pub const fn with_data_if(self, data_flags: &'static [Field]) -> Route {
        Route { data_flags, ..self }
    }

    /// Declares [`Disclosure::Transient`].
    #[must_use]
    pub const fn disclosing(self) -> Route {
        Route { disclosure: Some(Disclosure::Transient), ..self }
    }

    /// Declares [`Disclosure::Leased`].
    #[must_use]
    pub const fn leasing(self) -> Route {
        Route { disclosure: Some(Disclosure::Leased), ..self }
    }

    #[must_use]
    pub const fn with_expiry_advice(self, advice: &'static str) -> Route {
        Route { expiry_advice: Some(advice), ..self }
    }

    /// Declares [`Disclosure::Expiring`], with its [`Route::expiry_advice`].
    #[must_use]
    pub const fn expiring(self, advice: &'static str) -> Route {
        Route { disclosure: Some(Disclosure::Expiring), ..self }.with_expiry_advice(advice)
    }

    /// Declares [`Disclosure::Lasting`]. The route needs a resource.
    #[must_use]
    pub const fn exposing(self, remedy: &'static Remedy) -> Route {
        Route { disclosure: Some(Disclosure::Lasting(remedy)), ..self }
    }

    /// Implied by [`Verb::Delete`].
    #[must_use]
    pub const fn removing(self) -> Route {
        Route { only_removes: true, ..self }
    }

    #[must_use]
    pub const fn without_data(self) -> Route {
        Route { returns_data: false, ..self }
    }

    #[must_use]
    pub const fn with_data(self) -> Route {
        Route { returns_data: true, ..self }
    }

    #[must_use]
    pub const fn starting_job(self) -> Route {
        Route { starts_job: true, ..self }
    }

    #[must_use]
    pub const fn with_raw_body(self) -> Route {
        Route { takes_raw_body: true, ..self }
    }

    #[must_use]
    pub const fn creating(self) -> Route {
        Route { creates: true, ..self }
    }

    /// Not needed for the rotation that a [`Remedy`] names.
    #[must_use]
    pub const fn rotating(self) -> Route {
        Route { rotates: true, ..self }
    }

    #[must_use]
    pub const fn warning_if(self, field: &'static Field) -> Route {
        Route { warning_field: Some(field), ..self }
    }

    /// Whether a request with this body sets the [`Route::warning_field`].
    #[must_use]
    pub fn warns(&self, body: &[u8]) -> bool {
        self.warning_field.is_some_and(|field| Fields::parse(body).is_ok_and(|sent| field.is_set_in(&sent)))
    }

    /// Whether the route serves the public material of a certificate authority, without a token.
    #[must_use]
    pub fn is_published(&self) -> bool {
        self.access == Access::Public && self.publication != Publication::None
    }

    /// Whether a rejected request counts towards the lockout of its address. Raw bodies are the messages of protocols
    /// such as OCSP and ACME, which contain nothing to guess and in which errors are routine.
    #[must_use]
    pub fn may_be_guess(&self) -> bool {
        self.access == Access::Public && !matches!(self.verb, Verb::Read | Verb::List) && !self.takes_raw_body
    }

    /// Declares [`Disclosure::Supplied`]. The route needs a resource.
    #[must_use]
    pub const fn receiving(self, remedy: &'static Remedy) -> Route {
        Route { disclosure: Some(Disclosure::Supplied(remedy)), ..self }
    }

    /// Whether the response can contain plaintext, keys or credentials. The client must then be on the IP allowlist.
    #[must_use]
    pub const fn discloses(&self) -> bool {
        match self.disclosure {
            Some(
                Disclosure::Transient | Disclosure::Leased | Disclosure::Expiring | Disclosure::Lasting(_),
            ) => true,
            Some(Disclosure::Supplied(_)) | None => false,
        }
    }

    /// Returns the remedy if the caller knows a lasting secret after the request.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static Remedy> {
        match self.disclosure? {
            Disclosure::Lasting(remedy) | Disclosure::Supplied(remedy) => Some(remedy),
            Disclosure::Transient | Disclosure::Leased | Disclosure::Expiring => None,
        }
    }

    /// Returns what the route requires of the caller's policies, or `None` if it is public.
    #[must_use]
    pub fn requirement(&self) -> Option<Requirement> {
        let capability = match self.verb {
            Verb::Read => Capability::Read,
            Verb::List => Capability::List,
            Verb::Write => Capability::Update,
            Verb::Patch => Capability::Patch,
            Verb::Delete => Capability::Delete,
        };
        if let Some(sibling) = self.sibling {
            return Some(Requirement::LikeSibling { sibling, needs_sudo: self.access == Access::Sudo });
        }
        match self.access {
            Access::Verb => Some(Requirement::Only(capability)),
            Access::Sudo => Some(Requirement::WithSudo(capability)),
            Access::Upsert(_) => Some(Requirement::CreateOrUpdate),
            Access::Public => None,
        }
    }

    /// Describes the placeholders of the pattern, in order.
    #[must_use]
    pub fn path_fields(&self) -> &'static [Field] {
        self.path_fields.get(..self.pattern.matches('{').count()).unwrap_or(self.path_fields)
    }

    /// Returns the path parameter that names the item, which the audit record carries.
    #[must_use]
    pub fn name_in<'a>(&self, parameters: &[&'a str]) -> Option<&'a str> {
        let position = self.path_fields.iter().position(|field| field.name == Field::NAME.name);
        parameters.get(position.unwrap_or(0)).copied()
    }

    /// Returns the pattern with each placeholder replaced by the value of its field.
    #[must_use]
    pub fn path(&self, value: impl FnMut(&Field) -> String) -> String {
        let mut values = self.path_fields.iter().map(value);
        let segments = self.pattern.split('/').map(|segment| match segment {
            "{}" | "{*}" => values.next().unwrap_or_default(),
            literal => literal.to_owned(),
        });
        segments.collect::<Vec<_>>().join("/")
    }

    /// Returns whether the response has data if a request with this body succeeds.
    #[must_use]
    pub fn has_data(&self, body: &[u8]) -> bool {
        let is_set = |flag: &Field| {
            let sent = Fields::parse(body).and_then(|fields| fields.flag(flag.name));
            sent.ok().flatten().unwrap_or(flag.default == Some("true"))
        };
        self.returns_data && self.data_flags.iter().all(is_set)
    }

    /// Splits a body into the fields and the raw body of a request, of which one is empty.
    pub fn parse_body<'a>(&self, body: &'a [u8]) -> Result<(Fields<'a>, &'a [u8]), InvalidFields> {
        let (json, raw): (&[u8], &[u8]) = if self.takes_raw_body { (&[], body) } else { (body, &[]) };
        Ok((crate::nulls::clear(Fields::parse(json)?, self.fields), raw))
    }

    /// Returns the path parameters if `path` matches. It is decoded, and has no leading or trailing slash.
    #[must_use]
    pub fn parameters<'a>(&self, path: &'a str) -> Option<Vec<&'a str>> {
        // A request is compared with each route in turn, and most differ in the first letter.
        if !self.pattern.starts_with('{') && self.pattern.bytes().next() != path.bytes().next() {
            return None;
        }
        let count = if self.pattern.ends_with("{*}") { self.pattern.split('/').count() } else { usize::MAX };
        let mut segments = path.splitn(count, '/');
        let mut parameters = Vec::new();
        for expected in self.pattern.split('/') {
            match segments.next()? {
                "" => return None,
                segment if matches!(expected, "{}" | "{*}") => parameters.push(segment),
                segment if segment == expected => {}
                _ => return None,
            }
        }
        segments.next().is_none().then_some(parameters)
    }
}

/// Returns the first route that matches, with its path parameters.
#[must_use]
pub fn resolve<'a>(
    routes: &'static [Route],
    verb: Verb,
    path: &'a str,
) -> Option<(&'static Route, Vec<&'a str>)> {
    routes.iter().filter(|route| route.verb == verb).find_map(|route| Some((route, route.parameters(path)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_match_whole_segments() {
        let route = Route::new(Verb::Write, "keys/{}/rotate", "rotate", Effect::Change);
        assert_eq!(route.parameters("keys/a/rotate"), Some(vec!["a"]));
        for path in ["keys//rotate", "keys/a", "keys/a/b/rotate", "keys/a/rotate/x", "keysx/a/rotate"] {
            assert_eq!(route.parameters(path), None, "{path}");
        }
    }

    #[test]
    fn final_parameter_can_match_the_rest() {
        let route = Route::new(Verb::Read, "issuer/{}/ocsp/{*}", "ocsp", Effect::Compute);
        assert_eq!(route.parameters("issuer/a/ocsp/b//c"), Some(vec!["a", "b//c"]));
        assert_eq!((route.parameters("issuer/a/ocsp"), route.parameters("issuer/a/b/ocsp/c")), (None, None));
    }
}
