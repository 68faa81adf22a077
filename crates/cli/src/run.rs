//! `hyperion-vault run`: runs a program with secrets in its environment.

mod forwarded_signals;
mod lease_renewal;
mod lease_set;
mod leases;
mod program;
mod terminal;
mod termination;
mod token_renewer;
mod variables;

use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use forwarded_signals::ForwardedSignals;
use hyperion_vault_api::client::Client;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_server::hardening::hide_process;
use leases::{LeaseEvent, Leases};
use nix::sys::signal::Signal;
use program::{Program, TERMINATION_SIGNALS};
use rustix::process::Signal as SignalNumber;
use termination::Termination;
use token_renewer::TokenRenewer;
use tokio::process::Command;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::change_waiter::{ChangeWaiter, Selection};
use crate::collection::ReadError;
use crate::duration::parse_secs;
use crate::failure::SpawnError;
use crate::output::line;
use crate::remote::{CREDENTIAL_VARIABLES, MountRemote, block_on};
use crate::secret::omissions;
use crate::server::report_error;
use crate::signals;
use crate::sources::{
    Assignment, LeaseSource, Naming, Snapshot, SourceArgs, Sources, Value, Values, Versions,
};

/// Backoff after a denied poll. Repeated authentication failures would lock out every client at this address.
const DENIAL_BACKOFF: Backoff = Backoff::new(Duration::from_secs(120), Duration::from_secs(1_800));

/// Run a program with secrets in its environment.
///
/// Each --env sets a variable to a secret's value or password. Append `#username`, `#password`, `#value` or `#KEY` to
/// select a field. --all exports a whole folder or map: app/staging/db-password becomes DB_PASSWORD. Each --layer does
/// the same, but overrides earlier layers. Without any of these, the project file .hyperion-vault.toml selects the
/// secrets.
///
/// A full path selects a secret in any mount, as in /payroll/key, or a path of a secrets engine, as in
/// /database/static-creds/app. --on-rotate follows both.
///
/// Each --lease creates a database account and sets NAME_USERNAME and NAME_PASSWORD. The lease is renewed while the
/// program runs, and revoked when it exits. Shortly before a lease reaches its maximum lifetime, --on-rotate applies:
/// `restart` starts the program again with a new account. References can use both variables, which are percent-encoded
/// inside a URL.
///
/// The program inherits the rest of the environment, except the vault token. Signals are forwarded, and termination
/// signals reach its whole process group. Exits with the program's status, 128 plus the signal number if it was killed,
/// 127 if it was not found, or 126 if it could not be executed. Ctrl-C also stops a calling script. Once started, the
/// program keeps running if the server is unreachable.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault run --env DB_PASSWORD=shop/db -- ./shop
  hyperion-vault run --all app/staging -- ./app
  hyperion-vault run --layer app/base --layer app/prod --expand-from shop/db -- ./app
  hyperion-vault run --layer app/base --layer app/prod --show-sources
  hyperion-vault run --env PGPASSWORD=shop/db -- psql -h db.example -U shop
  hyperion-vault run --env DB_USER=shop/db#username --env DB_PASSWORD=shop/db --on-rotate restart -- ./shop --port 80
  hyperion-vault run --layer /payroll/prod --env PGPASSWORD=/database/static-creds/app --on-rotate restart -- ./app
  hyperion-vault run --lease DB=/database/creds/app --template 'DATABASE_URL=postgres://${DB_USERNAME}:${DB_PASSWORD}@db/shop' -- ./shop
  hyperion-vault run --lease DB=/database/creds/app --on-rotate restart -- ./shop
  hyperion-vault run --env API_KEY=shop/api-key --on-rotate signal:HUP --poll 5s -- ./shop")]
pub(crate) struct RunArgs {
    /// Set an environment variable from a secret (repeatable)
    #[arg(long, value_name = "NAME=SECRET", value_parser = Assignment::parse)]
    env: Vec<Assignment>,
    /// Export all values in a folder or map (repeatable); --env takes precedence
    #[arg(long, value_name = "FOLDER|MAP", conflicts_with_all = ["layer", "project"])]
    all: Vec<String>,
    /// Set NAME_USERNAME and NAME_PASSWORD from a new database account (repeatable)
    #[arg(long, value_name = "NAME=MOUNT/creds/ROLE", value_parser = LeaseSource::parse)]
    lease: Vec<LeaseSource>,
    #[command(flatten)]
    sources: SourceArgs,
    /// Action to take when a secret changes, or a lease can no longer be renewed
    #[arg(long, value_name = "restart|signal:NAME|ignore", value_parser = OnRotate::parse, default_value = "ignore")]
    on_rotate: OnRotate,
    /// Interval between checks for new versions while changes are not watched
    #[arg(long, value_name = "TIME", value_parser = parse_secs, default_value = "15s")]
    poll: u64,
    /// Only poll, so that several instances do not restart at the same time
    #[arg(long)]
    no_watch: bool,
    /// Time to wait between SIGTERM and SIGKILL on a restart
    #[arg(long, value_name = "TIME", value_parser = parse_secs, default_value = "10s")]
    stop_timeout: u64,
    #[command(flatten)]
    remote: MountRemote,
    /// The program and its arguments
    #[arg(last = true, required_unless_present = "show_sources", value_name = "PROGRAM")]
    program: Vec<OsString>,
}

#[derive(Clone)]
enum OnRotate {
    Ignore,
    Restart,
    Signal(SignalNumber),
}

impl OnRotate {
    fn parse(text: &str) -> Result<OnRotate, String> {
        let unknown = || {
            format!(
                "must be restart, ignore or signal:NAME, where NAME is one of {}",
                forwarded_signals::names()
            )
        };
        match text.split_once(':') {
            None if text == "ignore" => Ok(OnRotate::Ignore),
            None if text == "restart" => Ok(OnRotate::Restart),
            Some(("signal", name)) => {
                forwarded_signals::named(name).map(OnRotate::Signal).ok_or_else(unknown)
            }
            _ => Err(unknown()),
        }
    }
}

pub(crate) fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    // The child runs as the same user and could otherwise read the token from /proc.
    hide_process()?;
    let (sources, remote) = args.sources.select(
        &args.all,
        &args.env,
        &args.lease,
        &args.remote,
        "--env, --all, --layer or --lease",
    )?;
    // The server may still be starting.
    let client = remote.service_client()?;
    let mut leases = Leases::new(&remote.connection, &sources.leases);
    if args.sources.show_sources {
        let values = block_on(read_first(args, &sources, &client))?.values?;
        line(&values.sources_table())?;
        return variables::check(&values.list, &args.program).map(|()| ExitCode::SUCCESS);
    }
    let termination = block_on(async {
        // Install handlers first: PID 1 only receives signals that it handles, and an unhandled signal would orphan the
        // child.
        let mut signals = ForwardedSignals::listen()?;
        let started = tokio::select! {
            runner = Runner::start(args, remote, sources, client, &mut leases) => runner.map(ControlFlow::Continue),
            number = signals.next_terminating() => Ok(ControlFlow::Break(number.as_raw())),
        };
        let termination = async {
            match started? {
                ControlFlow::Continue(runner) => runner.supervise(&mut signals).await,
                ControlFlow::Break(number) => Ok(Termination::Signalled { number, had_terminal: false }),
            }
        }
        .await;
        leases.release().await;
        termination
    });
    termination.map(|termination| termination.propagate())
}

/// Reads the sources, and warns about secrets that the user may expect but the program will not get.
async fn read_first(args: &RunArgs, sources: &Sources, client: &Client) -> anyhow::Result<Snapshot> {
    let snapshot =
        sources.clone().read(client.clone(), Naming::Variables).await.map_err(ReadError::hinted)?;
    for warning in omissions::hidden_folders(client, snapshot.collections(), "passed").await {
        report_error(&warning);
    }
    // If an override is inaccessible, the program silently gets the value of an earlier layer.
    if args.all.is_empty() {
        for collection in snapshot.collections().iter().skip(1) {
            omissions::warn(client, collection, "passed").await;
        }
    }
    Ok(snapshot)
}

struct Runner<'a> {
    args: &'a RunArgs,
    remote: MountRemote,
    sources: Sources,
    /// Dropped if polling is disabled, because connection buffers may still contain secrets.
    client: Option<(Client, TokenRenewer)>,
    program: Program,
    leases: &'a mut Leases,
    /// The program's secrets. They are only kept if it is restarted when a lease ends.
    snapshot: Option<Snapshot>,
    /// The most recently observed versions.
    versions: Versions,
    next_poll: Instant,
    changes: ChangeWaiter,
    /// The poll in progress. It runs as a task so that it cannot delay signal handling.
    poll_task: Option<JoinHandle<Result<Snapshot, ReadError>>>,
    denials: u32,
    /// Polling is suspended until this time, unless the token changes.
    paused_until: Option<Instant>,
}

enum Event {
    Exited(ExitStatus),
    Signalled(SignalNumber),
    Lease(LeaseEvent),
    PollDue,
    PollFinished(Box<Result<Snapshot, ReadError>>),
}

impl<'a> Runner<'a> {
    async fn start(
        args: &'a RunArgs,
        remote: MountRemote,
        sources: Sources,
        client: Client,
        leases: &'a mut Leases,
    ) -> anyhow::Result<Runner<'a>> {
        let mut snapshot = read_first(args, &sources, &client).await?;
        let sources = sources.resolved(&snapshot);
        let (versions, selection) = (snapshot.versions(), snapshot.selection());
        // The first check avoids creating accounts for a program that cannot start.
        with_leases(&mut snapshot, &sources, leases, args)?;
        let next_poll = next_poll(args.poll, snapshot.poll_within());
        leases.take().await?;
        let program = spawn(args, &with_leases(&mut snapshot, &sources, leases, args)?.list)?;
        let snapshot =
            Some(snapshot).filter(|_| matches!(args.on_rotate, OnRotate::Restart) && !leases.is_empty());
        let client = Some(client)
            .filter(|_| !matches!(args.on_rotate, OnRotate::Ignore) && !sources.names().is_empty());
        let client = client.map(|client| {
            let token = TokenRenewer::start(&remote.connection, &client);
            (client, token)
        });
        let (poll_task, denials, paused_until) = (None, 0, None);
        let mut runner = Runner {
            args,
            remote,
            sources,
            client,
            program,
            leases,
            snapshot,
            versions,
            next_poll,
            changes: ChangeWaiter::default(),
            poll_task,
            denials,
            paused_until,
        };
        runner.track(selection);
        Ok(runner)
    }

    /// Watches the secrets of a successful read.
    fn track(&mut self, selection: Selection) {
        if let Some((client, _)) = self.client.as_ref().filter(|_| !self.args.no_watch) {
            self.changes.track(client, selection);
        }
    }

    async fn supervise(mut self, signals: &mut ForwardedSignals) -> anyhow::Result<Termination> {
        loop {
            let ended = match self.next(signals).await? {
                Event::Exited(status) => Some(status),
                Event::Signalled(number) => {
                    self.send(number)?;
                    None
                }
                Event::Lease(event) => self.handle_lease(event, signals).await?,
                Event::PollDue => {
                    self.start_poll();
                    None
                }
                Event::PollFinished(poll_result) => self.handle_poll(*poll_result, signals).await?,
            };
            if let Some(status) = ended {
                return Ok(Termination::from_status(status, self.program.had_terminal()));
            }
        }
    }

    /// Starts a poll. After a denial, it waits for a new token or for the backoff to expire.
    fn start_poll(&mut self) {
        self.next_poll = next_poll(self.args.poll, Duration::MAX);
        let remote = &self.remote;
        if let Some((client, token)) = &mut self.client
            && self.denials > 0
            && token.was_replaced(&remote.connection)
            && let Ok(new) = remote.service_client()
        {
            (*token, *client) = (TokenRenewer::start(&remote.connection, &new), new);
            (self.denials, self.paused_until) = (0, None);
        }
        if self.paused_until.is_none_or(|until| until <= Instant::now()) {
            let start_poll = |(client, _): &(Client, _)| {
                tokio::spawn(self.sources.clone().read(client.clone(), Naming::Variables))
            };
            self.poll_task = self.client.as_ref().map(start_poll);
        }
    }

    async fn next(&mut self, signals: &mut ForwardedSignals) -> anyhow::Result<Event> {
        let can_poll = self.client.is_some() && self.poll_task.is_none();
        let event = tokio::select! {
            biased;
            status = self.program.ended() => Event::Exited(status.context("failed to wait for the program")?),
            number = signals.next() => Event::Signalled(number),
            event = self.leases.next() => Event::Lease(event),
            poll_result = join_or_pending(&mut self.poll_task) => Event::PollFinished(Box::new(poll_result.context("the polling task failed")?)),
            () = self.changes.changed(self.next_poll), if can_poll => Event::PollDue,
        };
        if matches!(event, Event::PollFinished(_)) {
            self.poll_task = None;
        }
        Ok(event)
    }

    /// Applies `--on-rotate` if a version changed. A failed poll does not affect the child.
    async fn handle_poll(
        &mut self,
        poll_result: Result<Snapshot, ReadError>,
        signals: &mut ForwardedSignals,
    ) -> anyhow::Result<Option<ExitStatus>> {
        let mut snapshot = match poll_result {
            Ok(snapshot) => snapshot,
            Err(read_error) => {
                self.back_off(&read_error);
                return Ok(None);
            }
        };
        (self.next_poll, self.denials, self.paused_until) =
            (next_poll(self.args.poll, snapshot.poll_within()), 0, None);
        self.track(snapshot.selection());
        let found = snapshot.versions();
        if found == self.versions {
            return Ok(None);
        }
        self.versions = found;
        let checked = match self.args.on_rotate {
            OnRotate::Restart => with_leases(&mut snapshot, &self.sources, self.leases, self.args),
            _ => snapshot.variables(&self.sources, self.leases.values()),
        };
        let values = match checked {
            Ok(values) => values,
            Err(problem) => {
                // Keep the child running with its old values.
                report_from_background(&format!("ignoring the new versions: {problem:#}"));
                return Ok(None);
            }
        };
        match &self.args.on_rotate {
            OnRotate::Ignore => Ok(None),
            OnRotate::Signal(number) => self.send(*number).map(|()| None),
            OnRotate::Restart => {
                self.snapshot = Some(snapshot).filter(|_| !self.leases.is_empty());
                self.restart(values, signals).await
            }
        }
    }

    /// Applies `--on-rotate` to a lease that is ending. Only a restart can give the program new credentials.
    async fn handle_lease(
        &mut self,
        event: LeaseEvent,
        signals: &mut ForwardedSignals,
    ) -> anyhow::Result<Option<ExitStatus>> {
        let LeaseEvent::Ending(ending) = event else {
            let snapshot = self.snapshot.as_mut().context("the program's secrets were not kept")?;
            let values = with_leases(snapshot, &self.sources, self.leases, self.args)?;
            let ended = self.restart(values, signals).await;
            self.leases.revoke_previous();
            return ended;
        };
        let report = |action| report_from_background(&format!("{}; {action}", ending.message));
        match self.args.on_rotate {
            OnRotate::Ignore => report("use --on-rotate restart to replace it"),
            OnRotate::Signal(number) => {
                report("signalling the program");
                self.send(number)?;
            }
            OnRotate::Restart => {
                report("restarting the program with a new one");
                self.leases.replace(ending);
            }
        }
        Ok(None)
    }

    fn back_off(&mut self, read_error: &ReadError) {
        report_from_background(&format!(
            "failed to check for new versions: {}: {}",
            read_error.secret, read_error.error
        ));
        self.next_poll = next_poll(self.args.poll, Duration::MAX);
        if matches!(read_error.error.status(), Some(401 | 403 | 429)) {
            self.denials = self.denials.saturating_add(1);
            self.paused_until = Some(Instant::now() + DENIAL_BACKOFF.pause(self.denials));
        }
    }

    /// Restarts the child with a new environment, unless it already exited or a termination signal arrives meanwhile.
    async fn restart(
        &mut self,
        values: Values,
        signals: &mut ForwardedSignals,
    ) -> anyhow::Result<Option<ExitStatus>> {
        if self.program.has_exited().context("failed to wait for the program")? {
            return Ok(None);
        }
        self.send(SignalNumber::TERM)?;
        let mut is_terminating = false;
        let mut stop_timeout = std::pin::pin!(sleep(Duration::from_secs(self.args.stop_timeout)));
        let status = loop {
            tokio::select! {
                biased;
                status = self.program.wait_for_group() => break status.context("failed to wait for the program")?,
                number = signals.next() => {
                    is_terminating |= TERMINATION_SIGNALS.contains(&number);
                    self.send(number)?;
                }
                () = &mut stop_timeout => {
                    self.send(SignalNumber::KILL)?;
                    break self.program.ended().await.context("failed to wait for the program")?;
                }
            }
        };
        if is_terminating {
            return Ok(Some(status));
        }
        self.program = spawn(self.args, &values.list)?;
        Ok(None)
    }

    fn send(&self, number: SignalNumber) -> anyhow::Result<()> {
        self.program.signal(number).context("failed to signal the program")
    }
}

/// Builds the variables with the current leases, and checks that the program can be started with the result.
fn with_leases(
    snapshot: &mut Snapshot,
    sources: &Sources,
    leases: &Leases,
    args: &RunArgs,
) -> anyhow::Result<Values> {
    let values = snapshot.variables(sources, leases.values())?;
    variables::check(&values.list, &args.program).map(|()| values)
}

/// Blocks SIGTTOU while writing, because the child may own the terminal.
fn report_from_background(message: &str) {
    signals::with_blocked(Signal::SIGTTOU, || report_error(message));
}

/// Waits for the task, or forever if there is none.
async fn join_or_pending<T>(task: &mut Option<JoinHandle<T>>) -> Result<T, tokio::task::JoinError> {
    match task {
        Some(task) => task.await,
        None => pending().await,
    }
}

fn spawn(args: &RunArgs, environment: &[Value]) -> anyhow::Result<Program> {
    let (program, rest) = args.program.split_first().context("no program specified")?;
    let mut command = Command::new(program);
    command.args(rest);
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    for Value { name, bytes, .. } in environment {
        command.env(name, OsStr::from_bytes(bytes));
    }
    Program::spawn(&mut command).map_err(SpawnError).with_context(|| program.to_string_lossy().into_owned())
}

/// Adds ±10% jitter so that many instances do not poll at once.
fn next_poll(poll_secs: u64, at_most: Duration) -> Instant {
    let millis = poll_secs.max(1).saturating_mul(1_000);
    Instant::now() + Duration::from_millis(millis - millis / 10 + fastrand::u64(..=millis / 5)).min(at_most)
}
