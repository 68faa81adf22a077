//! `hyperion-vault project`: the projects on the server, their owners, and who has access to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{ArgGroup, Args, Subcommand};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::owners::SetAccessRequest;
use hyperion_vault_api::projects::{
    DeleteProjectRequest, EnvironmentRequest, ProjectOwnersRequest, ProjectSettingsRequest,
    PutProjectRequest, RenameProjectRequest,
};
use hyperion_vault_api::temporary::TemporaryAccessRequest;

use super::access_requests::RequestsArgs;
use super::approvals::ApprovalsArgs;
use super::change::ChangeOptions;
use super::layers::{LayerArgs, ShareArgs};
use super::notify::NotifyArgs;
use super::renames::{Renamed, update_file};
use super::scope::{IN_PROJECT, Levels};
use super::{Project, overview, parse_environment, temporary};
use crate::admin::access::remaining_access::{EndRemaining, Loss, Lost};
use crate::duration::parse_secs;
use crate::failure::{report_notice, with_hint, with_upgrade_hint};
use crate::insist::{AllowTokenlessReads, Insist};
use crate::output::{self, Format, printable};
use crate::remote::{MountRemote, block_on};

/// The options of `project edit` that make another request than the settings do.
const OWNER_OPTIONS: [&str; 5] =
    ["add_owner", "add_owner_group", "remove_owner", "remove_owner_group", "owners_may_invite"];

/// Manage projects, their owners, and who has access to them.
///
/// An admin creates a project and names its owners. Owners give access with `project grant`, and add --in PROJECT to `env`,
/// `user invite`, `token create`, `token revoke`, `setup`, `access uses`, `audit search` and `status`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault project create shop -e dev,prod
  hyperion-vault project edit shop --add-owner ada")]
pub struct ProjectArgs {
    #[command(subcommand)]
    command: ProjectCommand,
    #[command(flatten)]
    remote: MountRemote,
}

#[derive(Subcommand)]
enum ProjectCommand {
    /// List the projects that you can see, in all mounts
    #[command(
        visible_alias = "ls",
        after_help = "Example:
  hyperion-vault project list"
    )]
    List(Format),
    /// Show a project's environments and owners. Owners also see its members, CI logins, tokens and temporary access
    #[command(after_help = "Example:
  hyperion-vault project show shop")]
    Show {
        /// Name or full path of the project
        name: String,
        #[command(flatten)]
        format: Format,
    },
    Create(Create),
    Edit(Edit),
    Grant(Grant),
    Requests(RequestsArgs),
    Approvals(ApprovalsArgs),
    Notify(NotifyArgs),
    Layer(LayerArgs),
    Share(ShareArgs),
    Rename(Rename),
    Delete(Delete),
}

/// Create or copy a project, or adopt an existing folder.
///
/// Without -e or --from, each map and subfolder in the folder becomes an environment. No secret is moved or overwritten,
/// so you can run the command again. To start from .env files, use `init`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault project create shop -e dev,prod
  hyperion-vault project create wiki --dry-run
  hyperion-vault project create outlet --from shop --names-only")]
struct Create {
    /// Name or full path of the project's folder
    name: String,
    /// Environment to create or adopt (repeatable)
    #[arg(short, long, value_name = "NAME", value_delimiter = ',', value_parser = parse_environment)]
    environment: Vec<String>,
    /// Project in the same mount whose environments and current variables to copy
    #[arg(long, value_name = "PROJECT")]
    from: Option<String>,
    /// Copy the names of the variables, and leave their values empty
    #[arg(long, requires = "from")]
    names_only: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Change a project's settings or owners.
///
/// An owner can set --expand and --mask, which then apply to everyone who uses the project's environments, with or without
/// a project file. The other options require an admin token.
///
/// A removed owner keeps their own grants, and the tokens and CI logins that they created. The command lists them.
#[derive(Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    after_help = "Examples:
  hyperion-vault project edit shop --expand true --mask true
  hyperion-vault project edit shop --add-owner-group shop-leads --owners-may-invite true"
)]
struct Edit {
    /// Name or full path of the project
    name: String,
    /// Person who becomes an owner (repeatable)
    #[arg(long, value_name = "PERSON", group = "change")]
    add_owner: Vec<String>,
    /// Group whose members become owners (repeatable)
    #[arg(long, value_name = "GROUP", group = "change")]
    add_owner_group: Vec<String>,
    /// Person to remove from the owners (repeatable)
    #[arg(long, value_name = "PERSON", group = "change")]
    remove_owner: Vec<String>,
    /// Group to remove from the owners (repeatable)
    #[arg(long, value_name = "GROUP", group = "change")]
    remove_owner_group: Vec<String>,
    /// Whether owners may invite new users
    #[arg(long, value_name = "BOOL", group = "change")]
    owners_may_invite: Option<bool>,
    /// Whether references such as `${NAME}` in the project's values are replaced
    #[arg(long, value_name = "BOOL", group = "change", conflicts_with_all = OWNER_OPTIONS)]
    expand: Option<bool>,
    /// Turn references on even if one does not resolve, so that an environment cannot start
    #[arg(long, requires = "expand")]
    allow_broken: bool,
    /// Whether `run` hides the values in its program's output
    #[arg(long, value_name = "BOOL", group = "change", conflicts_with_all = OWNER_OPTIONS)]
    mask: Option<bool>,
    #[command(flatten)]
    ending: EndRemaining,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Give a person or group access to environments, or take it away.
///
/// Their access to the other environments stays as it is. With --for, the access is added to what they have, and ends by
/// itself. After taking access away, the command lists the other ways in which they still have it.
#[derive(Args)]
#[command(group(ArgGroup::new("temporary").args(["duration", "end"])), after_help = "Examples:
  hyperion-vault project grant shop ada --write dev,staging --read prod
  hyperion-vault project grant shop bob --read prod --for 4h --reason INC-7
  hyperion-vault project grant shop --group support --none prod")]
struct Grant {
    /// Name or full path of the project
    #[arg(id = IN_PROJECT, value_name = "NAME")]
    name: String,
    /// A username, or an account such as ldap/ada
    #[arg(required_unless_present = "group", conflicts_with = "group")]
    person: Option<String>,
    /// A group, instead of a person
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    #[command(flatten)]
    levels: Levels,
    /// Environment to which they lose their lasting and temporary access
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', value_parser = parse_environment)]
    none: Vec<String>,
    /// End the access after this time, such as 30m or 4h; at most 90d
    #[arg(long = "for", value_name = "TIME", value_parser = parse_secs, conflicts_with_all = ["none", "end_kept"])]
    duration: Option<u64>,
    /// Why their temporary access begins or ends; reviews and the audit log show it
    #[arg(long, value_name = "TEXT", requires = "temporary", conflicts_with = "none")]
    reason: Option<String>,
    /// Environment to which they lose only their temporary access
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', value_parser = parse_environment)]
    #[arg(conflicts_with_all = ["read", "write", "none", "duration"])]
    end: Vec<String>,
    #[command(flatten)]
    ending: EndRemaining,
    #[command(flatten)]
    format: Format,
}

/// Rename a project and move its secrets. The holders of its roles keep their access.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault project rename shop store")]
struct Rename {
    /// Name or full path of the project
    name: String,
    /// New name in the same mount
    to: String,
    #[command(flatten)]
    insist: Insist,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Delete a project and its secrets, and end the access that its roles give.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault project delete shop --dry-run")]
struct Delete {
    /// Name or full path of the project
    name: String,
    /// Keep the secrets and roles, so that the project becomes an ordinary folder
    #[arg(long)]
    keep_secrets: bool,
    #[command(flatten)]
    insist: Insist,
    #[command(flatten)]
    tokenless: AllowTokenlessReads,
    #[command(flatten)]
    options: ChangeOptions,
}

pub fn run(args: &ProjectArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            ProjectCommand::List(format) => overview::list(&client, format).await,
            ProjectCommand::Show { name, format } => overview::show(&client, name, format).await,
            ProjectCommand::Create(args) => create(&client, args).await,
            ProjectCommand::Edit(args) => edit(&client, args).await,
            ProjectCommand::Grant(args) => grant(&client, args).await,
            ProjectCommand::Requests(args) => args.run(&client).await,
            ProjectCommand::Approvals(args) => args.run(&client).await,
            ProjectCommand::Notify(args) => args.run(&client).await,
            ProjectCommand::Layer(args) => args.run(&client).await,
            ProjectCommand::Share(args) => args.run(&client).await,
            ProjectCommand::Rename(options) => {
                rename(&options.insist.apply(&client), &args.remote, options).await
            }
            ProjectCommand::Delete(args) => {
                delete(&args.tokenless.apply(&args.insist.apply(&client)), args).await
            }
        }
    })
}

async fn create(client: &Client, args: &Create) -> anyhow::Result<()> {
    let send = async |client: &Client, dry_run: bool| {
        let names = args.environment.iter().cloned();
        let request = PutProjectRequest {
            environments: names
                .map(|name| EnvironmentRequest { name, variables: None, from: None })
                .collect(),
            adopt: args.environment.is_empty() && args.from.is_none(),
            from: args.from.clone(),
            names_only: args.names_only,
            references: false,
            dry_run,
        };
        client.put_project(&args.name, &request).await
    };
    let copies_values = args.from.is_some() && !args.names_only;
    args.options.run(client, copies_values.then_some("yes"), send).await.map(drop)
}

async fn edit_settings(client: &Client, args: &Edit) -> anyhow::Result<()> {
    let send = async |client: &Client, dry_run: bool| {
        let request = ProjectSettingsRequest {
            expand: args.expand,
            mask: args.mask,
            allow_broken: args.allow_broken,
            dry_run,
        };
        client.set_project_settings(&args.name, &request).await
    };
    args.options.run(client, None, send).await.map(drop)
}

async fn edit(client: &Client, args: &Edit) -> anyhow::Result<()> {
    if args.expand.is_some() || args.mask.is_some() {
        return edit_settings(client, args).await;
    }
    let send = async |client: &Client, dry_run: bool| {
        let request = ProjectOwnersRequest {
            add_people: args.add_owner.clone(),
            add_groups: args.add_owner_group.clone(),
            remove_people: args.remove_owner.clone(),
            remove_groups: args.remove_owner_group.clone(),
            owners_may_invite: args.owners_may_invite,
            dry_run,
        };
        client.set_project_owners(&args.name, &request).await
    };
    let is_made = args.options.run(client, None, send).await?;
    let only_list = EndRemaining::default();
    let ending = if is_made { &args.ending } else { &only_list };
    for (is_group, names) in [(false, &args.remove_owner), (true, &args.remove_owner_group)] {
        for name in names {
            let lost = Lost::Project { name: args.name.clone(), left: BTreeMap::new() };
            ending.follow_up(client, &Loss { is_group, name: name.clone(), lost }).await?;
        }
    }
    Ok(())
}

async fn grant(client: &Client, args: &Grant) -> anyhow::Result<()> {
    let is_group = args.group.is_some();
    let kind = if is_group { "group" } else { "person" }.to_owned();
    let name = args.group.as_ref().or(args.person.as_ref()).cloned().unwrap_or_default();
    let access = args.levels.by_environment(&[args.none.as_slice(), &args.end].concat())?;
    let lost = Lost::Project { name: args.name.clone(), left: access.clone() };
    let loss = Loss { is_group, name: name.clone(), lost };
    if args.duration.is_none() && args.end.is_empty() {
        let has_notice = set_lasting(client, args, &SetAccessRequest { kind, name, access }).await?;
        if !has_notice && !args.ending.end_kept {
            return Ok(());
        }
    } else {
        let reason = args.reason.clone().unwrap_or_default();
        let request = TemporaryAccessRequest { kind, name, access, duration_secs: args.duration, reason };
        temporary::set(client, &args.name, &request, &args.format).await?;
    }
    if args.duration.is_some() { Ok(()) } else { args.ending.follow_up(client, &loss).await }
}

/// Returns whether the server sent a notice, as it does if they keep more access.
async fn set_lasting(client: &Client, args: &Grant, request: &SetAccessRequest) -> anyhow::Result<bool> {
    let has_notice = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_notice);
    let client = &client.clone().on_person(crate::admin::report_person).on_notice(move |notice| {
        flag.store(true, Ordering::Relaxed);
        report_notice(notice);
    });
    client.set_project_access(&args.name, request).await.map_err(with_upgrade_hint)?;
    output::print(&args.format, request, |request| {
        let lines = request.access.iter().map(|(environment, level)| {
            printable(&format!("set the access of {} to {}/{environment}: {level}", request.name, args.name))
        });
        Vec::from_iter(lines).join("\n")
    })?;
    Ok(has_notice.load(Ordering::Relaxed))
}

async fn rename(client: &Client, remote: &MountRemote, args: &Rename) -> anyhow::Result<()> {
    let send = async |client: &Client, dry_run: bool| {
        let request = RenameProjectRequest { environment: None, to: args.to.clone(), dry_run };
        client.rename_project(&args.name, &request).await
    };
    if !args.options.run(client, Some("yes"), send).await? {
        return Ok(());
    }
    // An invalid file is reported by the commands that use it.
    if let Ok(Some(file)) = Project::find() {
        let from = client.locate(&args.name).await.map_err(with_hint)?;
        let to = client.locate(&args.to).await.map_err(with_hint)?;
        let [old, new] = [&from, &to].map(|at| at.name().trim_end_matches('/'));
        update_file(Some(&file), remote, &Renamed { mount: from.client().mount(), from: old, to: new });
    }
    Ok(())
}

async fn delete(client: &Client, args: &Delete) -> anyhow::Result<()> {
    let send = async |client: &Client, dry_run: bool| {
        let request = DeleteProjectRequest {
            environment: None,
            keep_secrets: args.keep_secrets,
            allow_broken: false,
            dry_run,
        };
        client.delete_project(&args.name, &request).await
    };
    args.options.run(client, Some(&args.name), send).await.map(drop)
}
