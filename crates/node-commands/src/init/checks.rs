//! What `server init` verifies before it changes anything.

use std::io;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail, ensure};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_platform::SystemClock;
use hyperion_vault_server::config::settings_table::{BACKUP_DIR, DB_PATH, TABLE, TLS_CERT, TLS_KEY, Values};
use hyperion_vault_server::config::{Settings, Warning};
use hyperion_vault_server::preflight;
use zeroize::Zeroizing;

use super::draft::Draft;
use super::layout::Layout;
use super::record::{Record, Stage};
use super::{acme, directories, files, kit, settings_file, setup_server, systemd};
use crate::invalid_settings;

/// The unit's sandbox hides these directories.
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];
const FREE_THE_PORT: &str = "free the port, or choose another address";
const LEFT_ALONE: &str = "`server init` only sets up new nodes; to change this one, add --change. To regain access to it, see docs/operations/recovery.md";

/// Refuses to touch a vault that this command did not create.
pub(super) fn no_other_vault(layout: &Layout, state_file: &Path) -> anyhow::Result<()> {
    let other_place = if layout.is_systemd { Path::new(systemd::DYNAMIC_DATA) } else { &layout.config };
    for path in [state_file, &other_place.join("vault.redb")] {
        ensure!(!preflight::has_vault(path)?, "there is already a vault at {}. {LEFT_ALONE}", path.display());
    }
    if layout.is_systemd {
        let default = format!("VAULT_DATA_DIR={}", layout.data.display());
        let has_other_file = systemd::property("EnvironmentFiles")?.lines().any(|line| {
            !["vault.env ", "defaults.env "].iter().any(|name| line.starts_with(&layout.file(name)))
        });
        ensure!(
            !has_other_file && !systemd::property("Environment")?.replace(&default, "").contains("VAULT_"),
            "the service has settings outside vault.env (see `systemctl cat hyperion-vault`). {LEFT_ALONE}"
        );
    }
    Ok(())
}

/// Returns the settings as the server will read them, and warnings for the plan.
pub(super) async fn run(layout: &Layout, record: &Record) -> anyhow::Result<(Settings, Vec<String>)> {
    let draft = &record.draft;
    values(layout, draft)?;
    let (settings, warnings) = parse(layout, draft)?;
    if record.stage < Stage::Filled {
        ensure!(
            settings.access.bootstrap_token.is_none(),
            "remove VAULT_BOOTSTRAP_TOKEN; `server init` needs none"
        );
        let is_alone = record.options.join.is_some() || !settings.node.has_others();
        ensure!(is_alone, "VAULT_PEERS must list only this node; add others later with `cluster add`");
        let has_logins = draft.flag("VAULT_API_COMPAT") != Some(false);
        ensure!(
            has_logins || !record.options.is_new_vault(),
            "the first admin needs VAULT_API_COMPAT to log in"
        );
    }
    directories::writable(&layout.config)?;
    if record.stage < Stage::Finished {
        directories::check(layout, record, &files::directories(layout, draft))?;
    }
    if !layout.is_systemd || record.stage == Stage::Planned || !systemd::is_active()? {
        let advice = match record.stage {
            Stage::Planned => FREE_THE_PORT,
            _ => "if this vault's server is running, stop it first",
        };
        let checked = preflight::check_ports(&settings, acme::port(draft), &[]).await;
        checked.map_err(|error| anyhow!("{error}; {advice}"))?;
    }
    let warnings = surroundings(layout, record, &settings, warnings).await?;
    Ok((settings, warnings))
}

/// The same checks for a node that is set up. Its server may hold the ports in `held`.
pub(super) async fn for_change(
    layout: &Layout,
    record: &Record,
    paths: &[PathBuf],
    held: &[u16],
) -> anyhow::Result<Vec<String>> {
    values(layout, &record.draft)?;
    let (settings, warnings) = parse(layout, &record.draft)?;
    directories::writable(&layout.config)?;
    if let Some(data) = settings.storage.state_file.metadata().ok().filter(|_| !layout.is_systemd) {
        let owner = data.uid();
        ensure!(
            owner == rustix::process::geteuid().as_raw(),
            "run this command as the server's user, whose ID is {owner}"
        );
    }
    directories::check(layout, record, paths)?;
    let checked = preflight::check_ports(&settings, acme::port(&record.draft), held).await;
    checked.map_err(|error| anyhow!("{error}; {FREE_THE_PORT}"))?;
    surroundings(layout, record, &settings, warnings).await
}

/// Checks the program, names, certificate and outside services, and adds to `warnings`.
async fn surroundings(
    layout: &Layout,
    record: &Record,
    settings: &Settings,
    mut warnings: Vec<String>,
) -> anyhow::Result<Vec<String>> {
    let draft = &record.draft;
    if layout.is_systemd {
        systemd::check_program()?;
    }
    let has_name = !draft.name.is_empty();
    if has_name && let Err(error) = hyperion_vault_dns::resolve_current(&draft.name, 0).await {
        let message = format!("{} needs a DNS record that points to this machine ({error})", draft.name);
        ensure!(acme::port(draft).is_none(), "{message}");
        warnings.push(message);
    }
    if let Some(own) = settings.node.own_address().filter(|own| own.host != draft.name) {
        let is_wildcard = own.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
        ensure!(!is_wildcard, "--node-address must be an address that other nodes can connect to");
        if let Err(error) = hyperion_vault_dns::resolve_current(&own.host, 0).await {
            warnings.push(format!(
                "{} needs a DNS record before other nodes can reach this one ({error})",
                own.host
            ));
        }
    }
    if has_name && let (Some(chain), Some(key)) = (draft.get(TLS_CERT.name), draft.get(TLS_KEY.name)) {
        let chain = draft.read(layout, Path::new(chain))?;
        let key = draft.read(layout, Path::new(key))?;
        let is_inherited = !record.options.is_new_vault() && record.options.tls_cert.is_none();
        let advice = match is_inherited && record.stage == Stage::Planned {
            true => "; to replace the copy in the kit or join file, pass --tls-cert and --tls-key",
            false => "",
        };
        preflight::check_certificate(&chain, &key, &draft.name, SystemClock.now())
            .map_err(|error| anyhow!("{error}{advice}"))?;
    }
    warnings.extend(acme::addresses::warnings(draft).await);
    setup_server::check(layout, record).await?;
    Ok(warnings)
}

fn values(layout: &Layout, draft: &Draft) -> anyhow::Result<()> {
    if let (Some(kit), Some(backups)) = (draft.memo.get(kit::PATH), draft.get(BACKUP_DIR.name)) {
        ensure!(
            !Path::new(kit.expose()).starts_with(backups),
            "the recovery kit would lie beside the backups that it opens; choose another place with --save-kit"
        );
    }
    for (name, value) in &draft.settings {
        let is_line = settings_file::is_name(name) && !value.contains(char::is_control);
        ensure!(is_line, "the setting {name:?} contains a character that the settings file cannot hold");
        let is_path = name.ends_with("_FILE")
            || TABLE.iter().any(|known| known.name == name && known.values == Values::Path);
        let path = Path::new(value);
        ensure!(!is_path || path.is_absolute() || name == DB_PATH.name, "{name} must be a full path");
        if let Some(hidden) = HIDDEN.iter().find(|hidden| layout.is_systemd && path.starts_with(hidden)) {
            bail!("{name} is in {hidden}, which the service cannot see; choose another place");
        }
    }
    Ok(())
}

pub(super) fn parse(layout: &Layout, draft: &Draft) -> anyhow::Result<(Settings, Vec<String>)> {
    let variables = draft.settings.iter().map(|(name, value)| (name.into(), value.into()));
    let read = |path: &Path| match draft.read(layout, path) {
        Ok(text) => Ok(Zeroizing::new(text.as_bytes().to_vec())),
        Err(error) => Err(io::Error::other(error.root_cause().to_string())),
    };
    let (settings, warnings) =
        Settings::from_env(variables, read).map_err(|errors| invalid_settings(&errors))?;
    ensure!(
        settings.keys.is_persistent(),
        "the settings name no master key; set VAULT_LOCAL_MASTER_KEY_FILE"
    );
    for warning in &warnings {
        if let Warning::UnknownSetting { name, nearest } = warning {
            bail!("{name} is not a setting; did you mean {nearest}?");
        }
    }
    Ok((settings, warnings.iter().map(ToString::to_string).collect()))
}
