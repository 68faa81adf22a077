//! `access kept`, and the list that follows every command that takes a right away.
//!
//! The offer to end the rest is a printed command and not a prompt, which would stop a script that runs in a terminal.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use hyperion_vault_admin::ListChange;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::remaining_access::{KeptAccess, KeptAccessRequest, KeptInProjectRequest, KeptItem};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::policy::ADMIN_ROLE;
use hyperion_vault_core::shell::ShellCommand;

use super::warn;
use crate::failure::{lacks_route, with_upgrade_hint};
use crate::http_status::{DENIED, NOT_FOUND};
use crate::output::{self, Format, printable, report_error, table};
use crate::project::{IN_PROJECT, Scope};

/// List what someone keeps after losing a right, and end it.
///
/// Name what they lost: a project with --in, or roles, policies and groups. With --in alone, they are taken to be a former
/// owner. For a group, admins also see what its members keep. Without a person or group, it lists what everyone would keep
/// if the roles, policies and groups were deleted. --end needs only the person or group, if you are an admin.
///
/// Exits with 1 if the list is incomplete.
#[derive(Args)]
#[command(
    group(ArgGroup::new("lost").args([IN_PROJECT, "role", "policy", "left", "end"]).required(true).multiple(true)),
    group(ArgGroup::new("rights").args(["role", "policy", "left"]).multiple(true).conflicts_with_all([IN_PROJECT, "none", "read"])),
    after_help = "Examples:
  hyperion-vault access kept ada --in shop
  hyperion-vault access kept bob --left oncall --end-kept"
)]
pub(super) struct RemainingAccess {
    /// A username, or an account such as ldap/ada
    #[arg(required_unless_present_any = ["group", "role", "policy", "left"], conflicts_with = "group")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    person: Option<String>,
    /// A group, instead of a person
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    #[command(flatten)]
    scope: Scope,
    /// Environment of the project to which they should have no access
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', requires = IN_PROJECT)]
    none: Vec<String>,
    /// Environment of the project that they should only be able to read
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', requires = IN_PROJECT)]
    read: Vec<String>,
    /// Role that they lost (repeatable)
    #[arg(long, value_name = "NAME")]
    role: Vec<String>,
    /// Policy that they lost (repeatable)
    #[arg(long, value_name = "NAME")]
    policy: Vec<String>,
    /// Group that they left (repeatable)
    #[arg(long, value_name = "GROUP")]
    left: Vec<String>,
    /// End the item with this ID, even if that changes other access too (repeatable)
    #[arg(long, value_name = "ID", value_delimiter = ',', conflicts_with = "end_kept")]
    end: Vec<String>,
    #[command(flatten)]
    ending: EndRemaining,
    #[command(flatten)]
    format: Format,
}

#[derive(Args, Default)]
pub(crate) struct EndRemaining {
    /// Also end the grants, tokens, CI logins and invitations through which they keep the access, unless those give other access too
    #[arg(long)]
    pub(crate) end_kept: bool,
}

/// Who lost what.
pub(crate) struct Loss {
    pub(crate) is_group: bool,
    /// Empty for everyone who would lose something by a deletion.
    pub(crate) name: String,
    pub(crate) lost: Lost,
}

#[derive(Clone)]
pub(crate) enum Lost {
    /// Access beyond the levels in `left`. Without any, the ownership.
    Project { name: String, left: BTreeMap<String, String> },
    Rights {
        roles: Vec<String>,
        policies: Vec<String>,
        groups: Vec<String>,
        /// The roles and policies that they got instead.
        given: Vec<String>,
    },
}

impl RemainingAccess {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let levels = [("read", &self.read), ("none", &self.none)];
        let left = levels
            .into_iter()
            .flat_map(|(level, all)| all.iter().map(move |name| (name.clone(), level.to_owned())));
        let lost = match self.scope.project.clone() {
            Some(name) => Lost::Project { name, left: left.collect() },
            None => Lost::Rights {
                roles: self.role.clone(),
                policies: self.policy.clone(),
                groups: self.left.clone(),
                given: Vec::new(),
            },
        };
        // Whatever someone holds is a part of an admin's rights, so that list has every ID.
        let has_only_ids = lost.is_empty();
        let lost = if has_only_ids { Lost::role(ADMIN_ROLE) } else { lost };
        let name = self.group.as_ref().or(self.person.as_ref()).cloned().unwrap_or_default();
        let loss = Loss { is_group: self.group.is_some(), name, lost };
        let found = match self.end.is_empty() {
            true => self.ending.settle(client, &loss).await,
            false => loss.ask(client, self.end.clone()).await,
        };
        let found = found.map_err(with_upgrade_hint)?;
        output::print(&self.format, &found, |found| {
            if has_only_ids {
                return Vec::from_iter(found.ended.iter().map(ended)).join("\n");
            }
            let mut lines = loss.describe(client, found);
            if found.kept.is_empty() && !found.partial {
                let name = if loss.name.is_empty() { "them" } else { &loss.name };
                // That question can come before the removal, so its answer leaves out the ownership itself.
                let is_ownership = matches!(&loss.lost, Lost::Project { left, .. } if left.is_empty());
                let scope = if is_ownership { ", unless they are one of the project's owners" } else { "" };
                lines.push(printable(&format!("no grant, group or login gives {name} this access{scope}")));
            }
            lines.join("\n")
        })?;
        ensure!(
            has_only_ids || !found.partial,
            "the list is incomplete, so they may keep this access in other ways"
        );
        Ok(())
    }
}

impl EndRemaining {
    /// Follows a change that has succeeded, so it fails only if the user asked to end what is kept.
    pub(crate) async fn follow_up(&self, client: &Client, loss: &Loss) -> anyhow::Result<()> {
        if loss.lost.is_empty() {
            return Ok(());
        }
        match self.settle(client, loss).await {
            Ok(found) => {
                loss.describe(client, &found).iter().for_each(|text| report_error(text));
                ensure!(
                    !self.end_kept || !found.partial,
                    "the change was made, but --end-kept may have missed access"
                );
            }
            Err(error) if self.end_kept => {
                return Err(with_upgrade_hint(error)).context("the change was made, but --end-kept failed");
            }
            // The role no longer existed.
            Err(error) if error.status() == Some(NOT_FOUND) && !lacks_route(&error) => {}
            Err(error) if error.status() == Some(DENIED) => warn(&format!(
                "they may keep this access in other ways; an admin can list those with `{}`",
                loss.command(client, &[])
            )),
            Err(error) => warn(&format!("cannot check what {} keeps: {error}", loss.name)),
        }
        Ok(())
    }

    async fn settle(&self, client: &Client, loss: &Loss) -> Result<KeptAccess, ClientError> {
        let found = loss.ask(client, Vec::new()).await?;
        let ids = endable(&found, false);
        if self.end_kept && !ids.is_empty() { loss.ask(client, ids).await } else { Ok(found) }
    }
}

impl Lost {
    /// Each change comes with the names that were held before it, which matter only if it replaces the list.
    pub(crate) fn by_edit(roles: (&ListChange, Vec<String>), policies: (&ListChange, Vec<String>)) -> Lost {
        let given = [roles.0, policies.0]
            .into_iter()
            .flat_map(|change| change.set.iter().flatten().chain(&change.add));
        let given = given.cloned().collect();
        let [roles, policies] = [roles, policies].map(|(change, mut lost)| {
            lost.retain(|name| change.set.as_ref().is_some_and(|set| !set.contains(name)));
            lost.extend(change.remove.iter().filter(|name| !change.add.contains(name)).cloned());
            lost
        });
        Lost::Rights { roles, policies, groups: Vec::new(), given }
    }

    pub(crate) fn group(name: &str) -> Lost {
        Lost::Rights {
            roles: Vec::new(),
            policies: Vec::new(),
            groups: vec![name.to_owned()],
            given: Vec::new(),
        }
    }

    pub(crate) fn role(name: &str) -> Lost {
        Lost::Rights {
            roles: vec![name.to_owned()],
            policies: Vec::new(),
            groups: Vec::new(),
            given: Vec::new(),
        }
    }

    pub(crate) fn policy(name: &str) -> Lost {
        Lost::Rights {
            roles: Vec::new(),
            policies: vec![name.to_owned()],
            groups: Vec::new(),
            given: Vec::new(),
        }
    }

    /// Prints what people would keep. Afterwards, nothing says what the deleted record gave.
    pub(crate) async fn show_before_deletion(self, client: &Client) {
        let loss = Loss { is_group: false, name: String::new(), lost: self };
        match loss.ask(client, Vec::new()).await {
            Ok(found) => loss.describe(client, &found).iter().for_each(|text| report_error(text)),
            Err(error) if matches!(error.status(), Some(400..500)) => {}
            Err(error) => warn(&format!("cannot check what they keep: {error}")),
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Lost::Project { left, .. } => !left.is_empty() && left.values().all(|level| level == "write"),
            Lost::Rights { roles, policies, groups, .. } => {
                roles.is_empty() && policies.is_empty() && groups.is_empty()
            }
        }
    }
}

impl Loss {
    async fn ask(&self, client: &Client, end: Vec<String>) -> Result<KeptAccess, ClientError> {
        let kind = String::from(match self.is_group {
            true => "group",
            false if self.name.is_empty() => "everyone",
            false => "person",
        });
        let name = self.name.clone();
        match self.lost.clone() {
            Lost::Project { name: project, left: access } => {
                client.remaining_in_project(&project, &KeptInProjectRequest { kind, name, access, end }).await
            }
            Lost::Rights { roles, policies, groups, given } => {
                client
                    .remaining_access(&KeptAccessRequest { kind, name, roles, policies, groups, given, end })
                    .await
            }
        }
    }

    fn describe(&self, client: &Client, found: &KeptAccess) -> Vec<String> {
        let mut lines = Vec::from_iter(found.ended.iter().map(ended));
        if !found.kept.is_empty() {
            let rows = found
                .kept
                .iter()
                .map(|item| [&item.id, &item.holder, &item.access, &item.through].map(String::clone));
            lines.push(format!("access remains:\n{}", table(["ID", "WHO", "STILL HAS", "THROUGH"], rows)));
        }
        for (is_wider, offer) in
            [(false, "to end what gives only this access"), (true, "to end what may give other access too")]
        {
            let commands = self.offers(client, found, is_wider);
            lines.extend(commands.iter().map(|command| printable(&format!("{offer}: {command}"))));
        }
        let others =
            Vec::from_iter(found.kept.iter().filter(|item| !item.endable).map(|item| item.id.as_str()));
        if !others.is_empty() {
            lines.push(printable(&format!("an admin must end this at its source: {}", others.join(", "))));
        }
        lines.extend(found.partial.then(|| "warning: the list may be incomplete".to_owned()));
        lines
    }

    /// The commands for a deletion name each holder, and not the deleted record, so that they still work after it.
    fn offers(&self, client: &Client, found: &KeptAccess, is_wider: bool) -> Vec<ShellCommand> {
        if !self.name.is_empty() {
            let ids = endable(found, is_wider);
            return Vec::from_iter((!ids.is_empty()).then(|| self.command(client, &ids)));
        }
        let mut by_holder = BTreeMap::<&String, Vec<&str>>::new();
        for item in found.kept.iter().filter(|item| item.endable && item.wider == is_wider) {
            by_holder.entry(&item.holder).or_default().push(&item.id);
        }
        let commands = by_holder.into_iter().map(|(holder, ids)| {
            ShellCommand::new("access kept").option("--end", ids.join(",")).operands([holder])
        });
        commands.collect()
    }

    fn command(&self, client: &Client, ids: &[String]) -> ShellCommand {
        let command = ShellCommand::new("access kept");
        let command = match &self.lost {
            Lost::Project { name, left } => {
                let is_located = FullPath::is_full(name) || client.mount() == BUILT_IN_MOUNT;
                let path =
                    if is_located { name.clone() } else { FullPath::of(client.mount(), name).to_string() };
                let at = |wanted: &'static str| {
                    left.iter().filter(move |(_, level)| *level == wanted).map(|(name, _)| name)
                };
                command.option("--in", path).options("--none", at("none")).options("--read", at("read"))
            }
            Lost::Rights { roles, policies, groups, .. } => {
                command.options("--role", roles).options("--policy", policies).options("--left", groups)
            }
        };
        let command = command.options("--end", (!ids.is_empty()).then(|| ids.join(",")));
        if self.is_group {
            command.option("--group", &self.name)
        } else {
            command.operands(Some(&self.name).filter(|name| !name.is_empty()))
        }
    }
}

fn ended(item: &KeptItem) -> String {
    printable(&format!("ended the access of {} through {}", item.holder, item.through))
}

fn endable(found: &KeptAccess, is_wider: bool) -> Vec<String> {
    found
        .kept
        .iter()
        .filter(|item| item.endable && item.wider == is_wider)
        .map(|item| item.id.clone())
        .collect()
}
