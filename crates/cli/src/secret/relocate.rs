//! Finding secrets by a part of their names, and giving them other names: `secret find`, `cp` and `mv`.

use std::collections::BTreeSet;

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_api::client::Client;

use super::precondition::Precondition;
use super::secrets_table;
use crate::failure::advise;
use crate::output::{self, Format, line};
use crate::server::complain;

/// Find secrets by a part of their names. Neither values nor the keys of maps are searched.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret find password")]
pub(super) struct FindArgs {
    /// What the name has anywhere, in capitals or not
    part: String,
    #[command(flatten)]
    format: Format,
}

/// Copy a secret or a folder, with all versions.
///
/// Nobody sees a value: the vault seals it anew. What is there already is never overwritten. A name that ends in / is that of
/// a folder.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret cp shop/db shop/db-2
  hyperion-vault secret cp app/staging/ app/production/
  hyperion-vault secret cp --no-clobber app/staging/ app/production/")]
pub(super) struct CopyArgs {
    /// A secret or a folder
    from: String,
    /// The new name, or the folder to copy it to
    to: String,
    /// Leave out what is there already, as to go on with a copy that was interrupted
    #[arg(long, short = 'n')]
    no_clobber: bool,
    #[command(flatten)]
    precondition: Precondition,
}

/// Give a secret or a folder another name; its versions go with it.
///
/// What is there already is never overwritten. A name that ends in / is that of a folder.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret mv shop/db shop/database
  hyperion-vault secret mv app/test/ app/staging/")]
pub(super) struct MoveArgs {
    /// A secret or a folder
    from: String,
    /// The new name, or the folder to move it to
    to: String,
    #[command(flatten)]
    precondition: Precondition,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Copy,
    Move,
}

/// Names now, and names to be.
type Pairs = Vec<(String, String)>;

pub(super) async fn find(client: &Client, args: &FindArgs) -> anyhow::Result<()> {
    let found = client.describe_secrets("", &args.part).await.map_err(advise)?;
    if found.is_empty() && !args.format.json {
        complain("no secret has that in its name; values and the keys of maps aren't searched");
        return Ok(());
    }
    output::print(&args.format, &found, |found| secrets_table(found))
}

pub(super) async fn copy(client: &Client, args: &CopyArgs) -> anyhow::Result<()> {
    relocate(client, &args.from, &args.to, Verb::Copy, args.no_clobber, &args.precondition).await
}

pub(super) async fn move_to(client: &Client, args: &MoveArgs) -> anyhow::Result<()> {
    relocate(client, &args.from, &args.to, Verb::Move, false, &args.precondition).await
}

/// `leaves_out`: what is there already, rather than stopping at it.
async fn relocate(
    client: &Client,
    from: &str,
    to: &str,
    verb: Verb,
    leaves_out: bool,
    precondition: &Precondition,
) -> anyhow::Result<()> {
    let listed = names(client, from.trim_end_matches('/')).await?;
    let Some(pairs) = pairs_of_folder(&listed, from, to) else {
        let to = name_in(from, to);
        if leaves_out && names(client, &to).await?.contains(&to) {
            return line(&format!("{to} is there already"));
        }
        one(&precondition.apply(client), from, &to, verb).await?;
        return line(&match verb {
            Verb::Copy => format!("{from} is copied to {to}"),
            Verb::Move => format!("{from} is now {to}"),
        });
    };
    precondition.reject_for_folder()?;
    if pairs.is_empty() {
        bail!("{from} is an empty folder");
    }
    // Found before the first is moved, rather than in the middle.
    let there = names(client, to.trim_end_matches('/')).await?;
    let (taken, pairs): (Pairs, Pairs) = pairs.into_iter().partition(|(_, to)| there.contains(to));
    let goes_on = if verb == Verb::Copy { "; --no-clobber leaves out what is there" } else { "" };
    match taken.first() {
        Some(_) if leaves_out => line(&format!("{} of them are there already", taken.len()))?,
        Some((_, taken)) => bail!("{taken} is there already; nothing was changed{goes_on}"),
        None => {}
    }
    for (number, (from, to)) in pairs.iter().enumerate() {
        let so_far = || format!("{from}; {number} of {} were done before it{goes_on}", pairs.len());
        one(client, from, to, verb).await.with_context(so_far)?;
    }
    let secrets =
        if pairs.len() == 1 { "1 secret is".to_owned() } else { format!("{} secrets are", pairs.len()) };
    line(&format!("{secrets} {}", if verb == Verb::Copy { "copied" } else { "moved" }))
}

async fn names(client: &Client, prefix: &str) -> anyhow::Result<BTreeSet<String>> {
    let listed = client.list_secrets(prefix).await.map_err(advise)?;
    Ok(listed.into_iter().map(|secret| secret.name).collect())
}

async fn one(client: &Client, from: &str, to: &str, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::Copy => client.copy_secret(from, to).await,
        Verb::Move => client.move_secret(from, to).await,
    }
    .map(drop)
    .map_err(advise)
}

/// All that is in the folder `from`; none where that is a secret, or may be one that the token can't list.
fn pairs_of_folder(names: &BTreeSet<String>, from: &str, to: &str) -> Option<Pairs> {
    let is_folder = from.ends_with('/');
    if !is_folder && names.contains(from) {
        return None;
    }
    let (from, to) = (format!("{}/", from.trim_end_matches('/')), to.trim_end_matches('/'));
    let within = names.iter().filter_map(|name| Some((name, name.strip_prefix(&from)?)));
    let pairs: Pairs = within.map(|(name, rest)| (name.clone(), format!("{to}/{rest}"))).collect();
    (is_folder || !pairs.is_empty()).then_some(pairs)
}

/// In a folder, a secret keeps the last part of its name.
fn name_in(from: &str, to: &str) -> String {
    match to.ends_with('/') {
        true => format!("{to}{}", from.rsplit('/').next().unwrap_or(from)),
        false => to.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(from: &str, to: &str) -> Option<Vec<(String, String)>> {
        let names = ["a", "a/b", "a/c/d", "ab/e", "f/g"].map(str::to_owned).into();
        pairs_of_folder(&names, from, to)
    }

    #[test]
    fn a_folder_is_all_that_is_in_it_and_a_secret_comes_before_it() {
        let owned = |of: &[(&str, &str)]| {
            Some(of.iter().map(|(from, to)| ((*from).to_owned(), (*to).to_owned())).collect::<Vec<_>>())
        };
        let all = owned(&[("a/b", "z/b"), ("a/c/d", "z/c/d")]);
        assert_eq!((pairs("a/", "z"), pairs("a/", "z/")), (all.clone(), all));
        assert_eq!(pairs("f", "z"), owned(&[("f/g", "z/g")]));
        assert_eq!((pairs("a", "z"), pairs("no", "z"), pairs("no/", "z")), (None, None, owned(&[])));
    }

    #[test]
    fn a_secret_keeps_its_name_in_another_folder() {
        assert_eq!((name_in("a/b", "c/"), name_in("a/b", "c")), ("c/b".to_owned(), "c".to_owned()));
    }
}
