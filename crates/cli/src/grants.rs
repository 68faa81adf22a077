//! `hyperion-vault role` and `token`: who may do what.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::roles::{Permission, RoleInfo};
use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_api::tokens::{GivenTokenInfo, IssueTokenRequest, IssuedToken, TokenInfo};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_server::adapters::clock::SystemClock;

use crate::confirm::confirm;
use crate::duration::parse_secs;
use crate::failure::advise;
use crate::output::{self, Format, line, or_dash, secret_line, table, whole_secs};
use crate::remote::{Remote, block_on};
use crate::server::complain;

/// Only its owner reads a file with a token.
const TOKEN_FILE_MODE: u32 = 0o600;
/// How there is an admin token again.
const NEXT_ADMIN: &str =
    "to have one again, restart a node with a VAULT_BOOTSTRAP_TOKEN that was never used here";

/// Roles: what may be done on which secrets
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault role create shop --allow 'read:shop/*'")]
pub(crate) struct RoleArgs {
    #[command(subcommand)]
    command: RoleCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum RoleCommand {
    Create(CreateRole),
    List(ListRoles),
    Show(ShowRole),
    Set(SetRole),
    Delete(DeleteRole),
}

/// Create a role.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault role create shop --allow 'read:shop/*' --allow rotate:shop/db
  hyperion-vault role create operators --admin")]
struct CreateRole {
    /// Its name
    name: String,
    /// What it allows: create, update, delete, rotate, read or *, on a name, on a prefix and a `*`, or on `*`
    #[arg(long, value_name = "ACTION:PATH", value_parser = parse_permission)]
    allow: Vec<Permission>,
    /// Everything
    #[arg(long, conflicts_with = "allow")]
    admin: bool,
    /// What it is for, for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    format: Format,
}

/// List the roles.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault role list --json")]
struct ListRoles {
    #[command(flatten)]
    format: Format,
}

/// Show a role.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault role show shop")]
struct ShowRole {
    /// Its name
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Replace what a role allows: what isn't given again is taken away.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault role set shop --allow 'read:shop/*'
  hyperion-vault role set shop --nothing")]
struct SetRole {
    /// Its name
    name: String,
    /// As for `role create`
    #[arg(long, value_name = "ACTION:PATH", value_parser = parse_permission, required_unless_present = "nothing")]
    allow: Vec<Permission>,
    /// Take every rule away
    #[arg(long, conflicts_with = "allow")]
    nothing: bool,
    #[command(flatten)]
    format: Format,
}

/// Delete a role that no live token has.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault role delete shop --yes")]
struct DeleteRole {
    /// Its name
    name: String,
    /// Don't ask
    #[arg(long)]
    yes: bool,
}

fn parse_permission(text: &str) -> Result<Permission, String> {
    let (action, path) = text.split_once(':').ok_or("must be an action and a path, such as read:shop/*")?;
    Ok(Permission { action: action.to_owned(), path: path.to_owned() })
}

pub(crate) fn run_role(args: &RoleArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            RoleCommand::Create(CreateRole { name, allow, admin, description, format }) => {
                let created = client.create_role(name, description.as_deref(), *admin, allow).await;
                output::print(format, &created.map_err(advise)?, |role| {
                    format!("role {} is created", role.name)
                })
            }
            RoleCommand::List(ListRoles { format }) => {
                let roles = client.list_roles().await.map_err(advise)?;
                output::print(format, &roles, |roles| roles_table(roles))
            }
            RoleCommand::Show(ShowRole { name, format }) => {
                let role = client.read_role(name).await.map_err(advise)?;
                output::print(format, &role, |role| roles_table(std::slice::from_ref(role)))
            }
            RoleCommand::Set(SetRole { name, allow, nothing: _, format }) => {
                let changed = client.set_permissions(name, allow).await.map_err(advise)?;
                output::print(format, &changed, |role| format!("role {} is changed", role.name))
            }
            RoleCommand::Delete(DeleteRole { name, yes }) => {
                confirm(*yes, &format!("The role {name} will be gone."), name)?;
                client.delete_role(name).await.map_err(advise)?;
                line(&format!("role {name} is deleted"))
            }
        }
    })
}

fn roles_table(roles: &[RoleInfo]) -> String {
    let rows = roles.iter().map(|role| {
        let rules = role.permissions.iter().map(|rule| format!("{}:{}", rule.action, rule.path));
        let allows =
            if role.is_admin { "everything".to_owned() } else { rules.collect::<Vec<_>>().join(" ") };
        [
            role.name.clone(),
            or_dash(Some(allows).filter(|allows| !allows.is_empty())),
            or_dash(role.description.as_ref()),
        ]
    });
    table(["NAME", "ALLOWS", "DESCRIPTION"], rows)
}

/// Tokens: who has which role
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault token create shop-1 --role shop --expires-in 30d --out shop-1.token")]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    command: TokenCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum TokenCommand {
    Create(CreateToken),
    List(ListTokens),
    Revoke(RevokeToken),
}

/// Issue a token, which is shown this once.
///
/// Into a pipe goes the token and nothing else.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault token create shop-1 --role shop --expires-in 30d --out shop-1.token
  hyperion-vault token create deploy --role deploy --allow-ip 10.0.0.0/8")]
struct CreateToken {
    /// Its name
    name: String,
    /// The role that it has
    #[arg(long)]
    role: String,
    /// Such as 12h or 30d
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    expires_in: Option<u64>,
    /// An address or network that it may be used from; several are allowed
    #[arg(long, value_name = "ADDRESS")]
    allow_ip: Vec<String>,
    /// A new file for it, which only its owner can read
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    format: Format,
}

/// List the tokens, without what makes them one.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault token list
  hyperion-vault token list --given")]
struct ListTokens {
    /// Those that logins gave, and other tokens by Vault's API, each by its accessor
    #[arg(long)]
    given: bool,
    #[command(flatten)]
    format: Format,
}

/// Revoke a token, at once and on all nodes.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault token revoke shop-1 --yes")]
struct RevokeToken {
    /// Its name, or its accessor as `token list --given` and the audit log show it
    name: String,
    /// Don't ask
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run_token(args: &TokenArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            TokenCommand::Create(args) => issue(&client, args).await,
            TokenCommand::List(args) => list(&client, args).await,
            TokenCommand::Revoke(RevokeToken { name, yes }) => {
                if is_last_admin(&client.linearizable(), name).await {
                    complain(&format!("no admin token is left after {name}: {NEXT_ADMIN}"));
                }
                confirm(*yes, &format!("Whoever uses the token {name} will be refused."), name)?;
                client.revoke_token(name).await.map_err(advise)?;
                line(&format!("token {name} is revoked"))
            }
        }
    })
}

/// Whether the vault would have no admin token that counts without this one. Where that can't be told, it is revoked all the
/// same: a stolen token can't wait.
async fn is_last_admin(client: &Client, name: &str) -> bool {
    let (Ok(tokens), Ok(roles)) = (client.list_tokens().await, client.list_roles().await) else {
        return false;
    };
    only_admin(&tokens, &roles, SystemClock.now()) == Some(name)
}

/// The admin token that counts, where there is just one.
fn only_admin<'a>(tokens: &'a [TokenInfo], roles: &[RoleInfo], now: Timestamp) -> Option<&'a str> {
    let is_admin = |token: &&TokenInfo| roles.iter().any(|role| role.is_admin && role.name == token.role);
    let is_live = |token: &&TokenInfo| token.revoked_at.is_none() && !has_expired(token, now);
    let mut admins = tokens.iter().filter(is_live).filter(is_admin);
    admins.next().filter(|_| admins.next().is_none()).map(|only| only.name.as_str())
}

fn has_expired(token: &TokenInfo, now: Timestamp) -> bool {
    token.expires_at.as_deref().is_some_and(|at| parse_rfc3339(at).is_ok_and(|at| at <= now))
}

async fn list(client: &Client, args: &ListTokens) -> anyhow::Result<()> {
    if args.given {
        let tokens = client.list_given_tokens().await.map_err(advise)?;
        return output::print(&args.format, &tokens, |tokens| given_table(tokens));
    }
    let tokens = client.list_tokens().await.map_err(advise)?;
    output::print(&args.format, &tokens, |tokens| tokens_table(tokens, SystemClock.now()))?;
    // A vault of an earlier version doesn't tell.
    let has_given = !args.format.json && client.some_given_tokens().await.is_ok_and(|some| !some.is_empty());
    if has_given {
        complain("logins gave tokens too: `token list --given` shows them");
    }
    Ok(())
}

fn given_table(tokens: &[GivenTokenInfo]) -> String {
    let rows = tokens.iter().map(|token| {
        let grants: Vec<_> = token.policies.iter().chain(&token.roles).map(String::as_str).collect();
        [
            token.accessor.clone(),
            token.identity.clone(),
            grants.join(" "),
            token.path.clone(),
            or_dash(token.expires_at.as_deref().map(whole_secs)),
        ]
    });
    table(["ACCESSOR", "WHO", "POLICIES", "BY", "UNTIL"], rows)
}

async fn issue(client: &Client, args: &CreateToken) -> anyhow::Result<()> {
    let allowed_ips = (!args.allow_ip.is_empty()).then(|| args.allow_ip.clone());
    let (name, role, expires_in_secs) = (args.name.clone(), args.role.clone(), args.expires_in);
    let request = IssueTokenRequest { name, role, expires_in_secs, allowed_ips };
    // Before there is a token that could not be kept.
    let file = args.out.as_deref().map(create_token_file).transpose()?;
    let issued = client.issue_token(&request).await;
    if let (Some(path), Err(ClientError::Refused { .. } | ClientError::Unreachable(_))) = (&args.out, &issued)
    {
        // There is none to come: the next attempt makes the file anew.
        fs::remove_file(path).with_context(|| path.display().to_string())?;
    }
    keep(&issued.map_err(advise)?, file, &args.format)
}

fn create_token_file(path: &Path) -> anyhow::Result<File> {
    let file = OpenOptions::new().write(true).create_new(true).mode(TOKEN_FILE_MODE).open(path);
    file.with_context(|| path.display().to_string())
}

fn keep(issued: &IssuedToken, file: Option<File>, format: &Format) -> anyhow::Result<()> {
    let json = format.json.then(|| issued.to_json());
    let text = json.as_ref().map_or(issued.token.expose().as_bytes(), |json| json.as_slice());
    if let Some(mut file) = file {
        let written = file.write_all(text).and_then(|()| file.write_all(b"\n"));
        written.and_then(|()| file.sync_all()).context("the token's file")?;
        return line(&format!("token {} is issued", issued.name));
    }
    if io::stdout().is_terminal() && !format.json {
        line(&format!("token {} is issued; it is not shown again:", issued.name))?;
    }
    secret_line(text)
}

fn tokens_table(tokens: &[TokenInfo], now: Timestamp) -> String {
    let rows = tokens.iter().map(|token| {
        let state = match (&token.revoked_at, &token.expires_at) {
            (Some(at), _) => format!("revoked {}", whole_secs(at)),
            (None, Some(at)) if has_expired(token, now) => format!("expired {}", whole_secs(at)),
            (None, Some(at)) => format!("until {}", whole_secs(at)),
            (None, None) => "live".to_owned(),
        };
        [
            token.name.clone(),
            token.role.clone(),
            state,
            or_dash(token.last_used_at.as_deref().map(whole_secs)),
            or_dash(token.allowed_ips.as_ref().map(|ips| ips.join(" "))),
        ]
    });
    table(["NAME", "ROLE", "STATE", "LAST USED", "FROM"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: &str = "2026-01-02T03:04:05.678Z";
    const AT_MS: u64 = 1_767_323_045_678;

    fn token(name: &str, role: &str) -> TokenInfo {
        TokenInfo {
            name: name.to_owned(),
            role: role.to_owned(),
            created_at: AT.to_owned(),
            last_used_at: None,
            revoked_at: None,
            expires_at: None,
            allowed_ips: None,
        }
    }

    /// One that had expired was shown as live until then.
    #[test]
    fn a_token_is_shown_as_expired_from_then_on() {
        let token = TokenInfo { expires_at: Some(AT.to_owned()), ..token("shop-1", "shop") };
        let shown = |ms| tokens_table(std::slice::from_ref(&token), Timestamp::from_unix_ms(ms));
        assert!(shown(AT_MS - 1).contains("until 2026-01-02T03:04:05Z"));
        assert!(shown(AT_MS).contains("expired 2026-01-02T03:04:05Z"));
    }

    #[test]
    fn the_last_admin_token_is_known_among_those_that_count_no_longer() {
        let role = |name: &str, is_admin| RoleInfo {
            name: name.to_owned(),
            description: None,
            is_admin,
            permissions: Vec::new(),
            created_at: AT.to_owned(),
        };
        let roles = [role("admin", true), role("operators", true), role("shop", false)];
        let mut tokens = vec![
            token("first", "admin"),
            token("shop-1", "shop"),
            TokenInfo { revoked_at: Some(AT.to_owned()), ..token("revoked", "admin") },
            TokenInfo { expires_at: Some(AT.to_owned()), ..token("expired", "operators") },
        ];
        let now = Timestamp::from_unix_ms(AT_MS);
        assert_eq!(only_admin(&tokens, &roles, now), Some("first"));
        assert_eq!(only_admin(&tokens, &roles, Timestamp::from_unix_ms(AT_MS - 1)), None);
        tokens.push(token("second", "operators"));
        assert_eq!(only_admin(&tokens, &roles, now), None);
    }
}
