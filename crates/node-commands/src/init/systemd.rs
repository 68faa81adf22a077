//! The service: its account, its unit, and the exceptions that the settings need from the unit's sandbox.

use std::fs::{self, Permissions};
use std::ops::RangeInclusive;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, anyhow, bail, ensure};
use hyperion_vault_platform::directory::sync_parent_directory;
use hyperion_vault_platform::private;
use hyperion_vault_server::config::Settings;
use hyperion_vault_server::config::settings_table::BACKUP_DIR;
use hyperion_vault_server::preflight;

use super::files::{self, create_public_directory};
use super::layout::{Layout, Variables, absolute};
use super::record::{self, Record, Stage};
use super::{acme, readiness, settings_file};

/// The name of the unit and of the account.
const NAME: &str = "hyperion-vault";
const UNIT_TEXT: &str = include_str!("../../../../deploy/systemd/hyperion-vault.service");
pub(super) const UNIT: &str = "/etc/systemd/system/hyperion-vault.service";
pub(super) const DROP_IN: &str = "/etc/systemd/system/hyperion-vault.service.d/init.conf";
/// Where `UNIT_TEXT` expects the program.
pub(super) const PROGRAM: &str = "/usr/local/bin/hyperion-vault";
/// Where systemd keeps the data while the unit has `DynamicUser=yes`.
pub(super) const DYNAMIC_DATA: &str = "/var/lib/private/hyperion-vault";
/// A service's `PATH`. That of `su` lacks `useradd`.
pub(super) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Nodes that share a backup directory need one ID. Distributions assign system IDs from both ends of 100 to 999.
const PREFERRED_USER: u32 = 482;
/// The IDs that systemd lends to units with `DynamicUser=yes`.
const DYNAMIC_USERS: RangeInclusive<u32> = 61_184..=65_519;
/// Lower ports need a capability.
const UNPRIVILEGED_PORT_MIN: u16 = 1_024;
const DROP_IN_HEADING: &str = "# Written by `hyperion-vault server init`.";

#[derive(Clone, Copy)]
pub(super) struct Account {
    pub(super) user: u32,
    pub(super) group: u32,
}

impl Account {
    /// Runs the checks before the account exists. Neither systemd nor the distributions assign this ID.
    const STAND_IN: Account = Account { user: 65_533, group: 65_533 };

    /// `None` means that the server runs as the current user.
    pub(super) fn of_service(layout: &Layout) -> anyhow::Result<Option<Account>> {
        layout.is_systemd.then(|| Ok(Account::find()?.unwrap_or(Account::STAND_IN))).transpose()
    }

    /// The account as it will be once it is created, because a file server goes by its ID.
    pub(super) fn planned(layout: &Layout, record: &Record) -> anyhow::Result<Account> {
        let user = new_user(layout, record)?.unwrap_or(Account::STAND_IN.user);
        Ok(Account::find()?.filter(Account::is_fixed).unwrap_or(Account { user, ..Account::STAND_IN }))
    }

    fn find() -> anyhow::Result<Option<Account>> {
        let name = user_name()?;
        // `id` fails if there is no such user.
        let Ok(user) = run("id", &["-u", &name]) else { return Ok(None) };
        Ok(Some(Account { user: user.parse()?, group: run("id", &["-g", &name])?.parse()? }))
    }

    fn is_fixed(&self) -> bool {
        !DYNAMIC_USERS.contains(&self.user)
    }

    /// The arguments with which `setpriv` runs a program as the service, with the groups of these devices too.
    pub(super) fn setpriv_arguments(self, devices: &[PathBuf]) -> anyhow::Result<[String; 4]> {
        let Account { user, group } = self;
        let mut groups =
            Vec::from_iter(groups_of(devices)?.into_iter().chain([group]).map(|id| id.to_string()));
        // Both lookups fail for an ID that has no entry.
        groups.extend(run("id", &["-G", &user.to_string()]).map(|ids| ids.replace(' ', ",")));
        for name in property("SupplementaryGroups")?.split_whitespace() {
            let entry = run("getent", &["group", name]).unwrap_or_default();
            groups.push(entry.split(':').nth(2).unwrap_or(name).to_owned());
        }
        Ok([
            format!("--reuid={user}"),
            format!("--regid={group}"),
            format!("--groups={}", groups.join(",")),
            "--no-new-privs".to_owned(),
        ])
    }

    /// Runs a shell script as the service, with `path` in `$1`.
    pub(super) fn run_script(self, script: &str, path: &Path) -> anyhow::Result<()> {
        let mut command = Command::new("setpriv");
        command.args(self.setpriv_arguments(&[])?).args(["sh", "-c", script, "sh"]).arg(path);
        let output = command
            .env_clear()
            .env("PATH", PATH)
            .current_dir("/")
            .output()
            .context("failed to run setpriv")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        Ok(())
    }
}

/// A unit that was set up by hand may run under another account.
fn user_name() -> anyhow::Result<String> {
    if Layout::system().config.join(record::FILE).exists() || !has_unit()? {
        return Ok(NAME.to_owned());
    }
    let default = if property("DynamicUser")? == "yes" { NAME } else { "root" };
    Ok(Some(property("User")?).filter(|name| !name.is_empty()).unwrap_or_else(|| default.to_owned()))
}

pub(super) fn has_fixed_account() -> anyhow::Result<bool> {
    Ok(Account::find()?.is_some_and(|account| account.is_fixed()))
}

fn new_user(layout: &Layout, record: &Record) -> anyhow::Result<Option<u32>> {
    Ok(required_user(layout, record)?.or(is_free(PREFERRED_USER).then_some(PREFERRED_USER)))
}

/// Returns the ID that the account needs because the cluster's nodes already own the backup directory.
fn required_user(layout: &Layout, record: &Record) -> anyhow::Result<Option<u32>> {
    let Some((directory, owner)) = shared_backups(layout, record) else { return Ok(None) };
    let is_possible = match Account::find()?.filter(Account::is_fixed) {
        Some(account) => account.user == owner,
        None => is_free(owner),
    };
    ensure!(
        is_possible,
        "{directory} belongs to the user ID {owner}, which the user {NAME} cannot have on this machine; give that \
         user the same ID on every node, or keep the backups in a bucket"
    );
    Ok(Some(owner))
}

fn shared_backups<'a>(layout: &Layout, record: &'a Record) -> Option<(&'a str, u32)> {
    let directory = record.draft.get(BACKUP_DIR.name)?;
    let owner = fs::metadata(directory).ok()?.uid();
    let is_used = match record.stage {
        Stage::Finished => {
            fs::read_dir(directory).ok()?.flatten().any(|entry| files::is_backup(&entry.path()))
        }
        _ => record.options.join.is_some(),
    };
    let is_shared = layout.is_systemd && is_used && !Path::new(directory).starts_with(&layout.data);
    (is_shared && owner != 0).then_some((directory, owner))
}

fn is_free(user: u32) -> bool {
    run("getent", &["passwd", &user.to_string()]).is_err()
}

/// Stops a unit that keeps restarting without settings, since it holds a dynamic account of the same name.
pub(super) fn create_account(layout: &Layout, record: &Record) -> anyhow::Result<()> {
    stop()?;
    if Account::find()?.is_none() {
        let has_group = run("getent", &["group", NAME]).is_ok();
        let group = if has_group { "--gid=hyperion-vault" } else { "--user-group" };
        let user = new_user(layout, record)?.map(|id| format!("--uid={id}"));
        let mut arguments = vec!["--system", group, "--home-dir=/nonexistent", "--shell=/usr/sbin/nologin"];
        arguments.extend(user.as_deref().into_iter().chain([NAME]));
        run("useradd", &arguments)?;
    }
    if !record.is_by_hand
        && fs::canonicalize(&layout.data).is_ok_and(|target| target == Path::new(DYNAMIC_DATA))
    {
        fs::remove_file(&layout.data)?;
        fs::rename(DYNAMIC_DATA, &layout.data)?;
        sync_parent_directory(&layout.data)?;
        sync_parent_directory(Path::new(DYNAMIC_DATA))?;
    }
    Ok(())
}

pub(super) fn property(name: &str) -> anyhow::Result<String> {
    run("systemctl", &["show", "--value", "--property", name, NAME])
}

pub(super) fn is_active() -> anyhow::Result<bool> {
    Ok(property("ActiveState")? == "active")
}

/// Returns the variables of the unit and its drop-ins, and the files that override them in turn.
pub(super) fn environment() -> anyhow::Result<(Variables, Vec<PathBuf>)> {
    let files = property("EnvironmentFiles")?;
    let files = files.lines().filter_map(|line| Some(PathBuf::from(line.rsplit_once(" (")?.0))).collect();
    Ok((settings_file::parse_property(&property("Environment")?), files))
}

pub(super) fn has_unit() -> anyhow::Result<bool> {
    let state = property("LoadState")?;
    ensure!(state != "masked", "the service is masked; run `systemctl unmask {NAME}`");
    Ok(state != "not-found")
}

/// The service must run this version, because an older one would ignore some of the settings.
pub(super) fn check_program() -> anyhow::Result<()> {
    let start = property("ExecStart")?;
    let program = start.split(' ').find_map(|word| word.strip_prefix("path=")).unwrap_or(PROGRAM);
    let own = std::env::current_exe()?;
    match fs::canonicalize(program) {
        Ok(found) if found == own || fs::read(&found)? == fs::read(&own)? => Ok(()),
        Err(_) if !has_unit()? => Ok(()),
        _ => bail!(
            "the service runs {program}, which is not this program; run that one, or install this one there"
        ),
    }
}

pub(super) fn install_unit() -> anyhow::Result<()> {
    if !Path::new(PROGRAM).exists() {
        install(PROGRAM, &fs::read(std::env::current_exe()?)?, 0o755)?;
    }
    install(UNIT, UNIT_TEXT.as_bytes(), 0o644)
}

pub(super) fn read_drop_in(layout: &Layout) -> anyhow::Result<Vec<String>> {
    let text = if layout.is_systemd { files::read_if_present(Path::new(DROP_IN))? } else { None };
    Ok(text.unwrap_or_default().lines().filter(|line| *line != DROP_IN_HEADING).map(str::to_owned).collect())
}

/// Removes the file if there are no lines.
pub(super) fn install_drop_in(lines: &[String]) -> anyhow::Result<()> {
    let text = format!("{DROP_IN_HEADING}\n{}\n", lines.join("\n"));
    if lines.is_empty() {
        fs::remove_file(DROP_IN)?;
    } else {
        install(DROP_IN, text.as_bytes(), 0o644)?;
    }
    run("systemctl", &["daemon-reload"]).map(drop)
}

fn install(path: &str, content: &[u8], mode: u32) -> anyhow::Result<()> {
    let path = Path::new(path);
    path.parent().map(create_public_directory).transpose()?;
    let partial = private::create_beside(path)?;
    fs::write(partial.path(), content)?;
    partial.as_file().set_permissions(Permissions::from_mode(mode))?;
    Ok(private::persist(partial, path)?)
}

pub(super) fn drop_in_for(
    layout: &Layout,
    record: &Record,
    settings: &Settings,
) -> anyhow::Result<Vec<String>> {
    let ports = preflight::ports(settings, acme::port(&record.draft));
    let lines = drop_in(layout, record, ports.iter().any(|port| *port < UNPRIVILEGED_PORT_MIN))?;
    Ok(if lines.iter().any(|line| line.contains('=')) { lines } else { Vec::new() })
}

/// The unit also lists each protection that `DynamicUser` implies, so a fixed account loses none.
fn drop_in(layout: &Layout, record: &Record, has_low_port: bool) -> anyhow::Result<Vec<String>> {
    let mut unit = vec!["[Unit]".to_owned()];
    let mut service = vec!["[Service]".to_owned()];
    if !record.is_by_hand {
        service.extend(["DynamicUser=no".to_owned(), format!("User={NAME}")]);
    }
    for directory in
        files::directories(layout, &record.draft).iter().filter(|path| !path.starts_with(&layout.data))
    {
        let path = quote_path(directory)?;
        if record.draft.get(BACKUP_DIR.name).is_some_and(|backups| Path::new(backups) == directory) {
            // The vault must run without its backup volume. One that is mounted later is writable.
            service.push(format!("ReadWritePaths=-{path}"));
        } else {
            unit.push(format!("RequiresMountsFor={path}"));
            service.push(format!("ReadWritePaths={path}"));
        }
    }
    let devices = &record.options.hsm_device;
    for path in devices {
        if fs::metadata(path)?.file_type().is_char_device() {
            service.extend(["PrivateDevices=no".to_owned(), format!("DeviceAllow={} rw", quote_path(path)?)]);
        } else {
            service.push(format!("ReadWritePaths={}", quote_path(path)?));
        }
    }
    service.extend(groups_of(devices)?.iter().map(|group| format!("SupplementaryGroups={group}")));
    if has_low_port {
        service.extend(
            ["AmbientCapabilities", "CapabilityBoundingSet"].map(|set| format!("{set}=CAP_NET_BIND_SERVICE")),
        );
    }
    // In a user namespace, the capability does not apply to the host's network, and other groups are not mapped.
    service.extend((has_low_port || !devices.is_empty()).then(|| "PrivateUsers=no".to_owned()));
    Ok(if unit.len() > 1 { [unit, service].concat() } else { service })
}

/// The service never joins root's group.
fn groups_of(devices: &[PathBuf]) -> anyhow::Result<Vec<u32>> {
    let mut groups = Vec::new();
    for path in devices {
        let group = fs::metadata(path).with_context(|| format!("--hsm-device {}", path.display()))?.gid();
        groups.extend((group != 0).then_some(group));
    }
    Ok(groups)
}

fn quote_path(path: &Path) -> anyhow::Result<String> {
    Ok(format!("\"{}\"", absolute(path)?.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%")))
}

pub(super) fn stop() -> anyhow::Result<()> {
    if has_unit()? {
        run("systemctl", &["stop", NAME])?;
    }
    Ok(())
}

/// Returns once the node is ready and has its certificate.
pub(super) async fn start(settings: &Settings) -> anyhow::Result<()> {
    run("systemctl", &["enable", NAME])?;
    restart(settings).await
}

/// Unlike a stop and a start, a restart is completed even if this process is killed.
pub(super) async fn restart(settings: &Settings) -> anyhow::Result<()> {
    readiness::prepare(settings)?;
    // A killed run may have written the drop-in without loading it.
    run("systemctl", &["daemon-reload"])?;
    let started = async {
        run("systemctl", &["restart", NAME])?;
        readiness::wait(settings, || Ok(!is_active()?)).await
    };
    let Err(error) = started.await else { return Ok(()) };
    if !is_active()? {
        // A restart loop could lock an HSM's PIN.
        stop()?;
    }
    let log = run("journalctl", &["--unit", NAME, "--lines=10", "--output=cat"]);
    Err(anyhow!(
        "{error:#}. `journalctl -u {NAME}` ends with:\n{}",
        log.unwrap_or_else(|error| error.to_string())
    ))
}

pub(super) fn run(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program).args(arguments).env("PATH", PATH).output();
    let output = output.with_context(|| format!("failed to run {program}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{program} {}` failed: {}", arguments.join(" "), error.trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::args::InitArgs;
    use super::super::draft::Draft;
    use super::*;

    #[test]
    fn only_a_joining_node_adopts_the_owner_of_the_backups() {
        let directory = tempfile::tempdir().unwrap();
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(&directory, Some(997), None).unwrap();
        }
        let path = directory.path().to_str().unwrap();
        let mut record = Record::new(InitArgs::default(), Draft::default());
        record.draft.set(BACKUP_DIR.name, path);
        assert_eq!(shared_backups(&Layout::system(), &record), None);
        record.options.join = Some("-".into());
        assert_eq!(
            shared_backups(&Layout::system(), &record),
            Some((path, fs::metadata(path).unwrap().uid()))
        );
    }

    #[test]
    fn opens_the_sandbox_only_as_far_as_needed() {
        let mut record = Record::new(InitArgs::default(), Draft::default());
        record.draft.set("VAULT_BACKUP_DIR", "/var/lib/hyperion-vault/backups");
        let lines = drop_in(&Layout::system(), &record, false).unwrap();
        assert_eq!(lines, ["[Service]", "DynamicUser=no", "User=hyperion-vault"]);

        record.draft.set("VAULT_BACKUP_DIR", "/mnt/100% safe");
        record.options.hsm_device.push("/dev/null".into());
        let lines = drop_in(&Layout::system(), &record, true).unwrap();
        assert!(!lines.concat().contains("Requires"), "{lines:?}");
        for line in [
            r#"ReadWritePaths=-"/mnt/100%% safe""#,
            r#"DeviceAllow="/dev/null" rw"#,
            "AmbientCapabilities=CAP_NET_BIND_SERVICE",
            "PrivateUsers=no",
        ] {
            assert!(lines.contains(&line.to_owned()), "{line}: {lines:?}");
        }
    }
}
