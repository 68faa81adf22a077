//! The part of `hyperion-vault audit verify` that the client-only build has too: verifies a file from `audit export`.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::Args;
use hyperion_vault_api::audit::AuditStatus;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_audit_format::chain::check;
use hyperion_vault_audit_format::export::{
    ExportError, ExportFault, ExportedNode, FileKind, VerifiedExport, file_kind, verify_export,
};

use super::search::gaps_since;
use crate::failure::with_hint;
use crate::output::{ignore_broken_pipe, printable, report_error};
use crate::remote::{Remote, block_on};

/// Exit code for a damaged log or export.
pub const EXIT_DAMAGED: u8 = 1;
/// Exit code for a verification that could not be completed.
const EXIT_UNCHECKED: u8 = 2;

/// Verify that no record of a file from `audit export` was changed or is missing.
///
/// Needs no token or network. Exits with 0 if the export is intact and complete, 1 if it is not, and 2 if it could not be
/// checked. To verify a node's log, use the full build.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault audit verify --path march.jsonl")]
pub struct VerifyExportArgs {
    /// The export
    #[arg(long, value_name = "FILE")]
    path: Option<PathBuf>,
    /// Also compare the export with the logs of the vault at this address
    #[arg(long, value_name = "URL")]
    against: Option<String>,
    #[command(flatten)]
    remote: Remote,
    /// The options of the full build.
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    others: Vec<OsString>,
}

/// Returns `None` if the arguments ask for a node's log or an archive.
#[must_use]
pub fn run(args: &VerifyExportArgs) -> Option<ExitCode> {
    let path = args.path.as_deref().filter(|_| args.others.is_empty())?;
    let export = match is_export(path) {
        Ok(false) if path.exists() => return None,
        export => export,
    };
    Some(print_report(|out| export.and_then(|_| verify(path, args.against.as_deref(), &args.remote, out))))
}

/// Buffers the report of `verify`, so that a closed pipe cannot change the verdict.
pub fn print_report(verify: impl FnOnce(&mut Vec<u8>) -> anyhow::Result<ExitCode>) -> ExitCode {
    let mut report = Vec::new();
    let verdict = verify(&mut report);
    let printed = ignore_broken_pipe(io::stdout().write_all(&report));
    printed.and(verdict).unwrap_or_else(|error| {
        report_error(&format!("{error:#}"));
        ExitCode::from(EXIT_UNCHECKED)
    })
}

/// A file that cannot be read counts as a log, whose verification says why.
///
/// # Errors
/// Fails for the output of a search, which cannot be verified.
pub fn is_export(path: &Path) -> anyhow::Result<bool> {
    match File::open(path).map_err(ExportFault::from).and_then(file_kind) {
        // Verifying an export needs no other file, so every build can report the line.
        Ok(FileKind::Export) | Err(ExportFault::TooLong) => Ok(true),
        Ok(FileKind::Log) | Err(_) => Ok(false),
        Ok(FileKind::SearchOutput) => bail!(
            "{} is the output of `audit search` or `audit tail`. It has no hashes, so it cannot show whether records \
             were changed or removed. For a file that can, run `hyperion-vault audit export --since TIME --until TIME`",
            path.display()
        ),
    }
}

/// Verifies an export, and compares it with the vault at the address `against`.
pub fn verify(
    path: &Path,
    against: Option<&str>,
    remote: &Remote,
    out: &mut Vec<u8>,
) -> anyhow::Result<ExitCode> {
    let name = path.display();
    let export = match verify_export(File::open(path).with_context(|| name.to_string())?) {
        Ok(export) => export,
        Err(ExportError {
            fault: fault @ (ExportFault::Unreadable(_) | ExportFault::UnknownFormat(_)),
            ..
        }) => {
            return Err(anyhow::Error::new(fault).context(name.to_string()));
        }
        Err(finding) => {
            writeln!(out, "FAILED: {name}:{finding}")?;
            return Ok(ExitCode::from(EXIT_DAMAGED));
        }
    };
    let incomplete = |reason: &String| format!("the export is incomplete: {}", printable(reason));
    let mut findings: Vec<_> = export.missing.iter().map(incomplete).collect();
    if let Some(address) = against {
        findings.extend(block_on(differences(&remote.clone().at(address).client()?, &export))?);
    }
    if !findings.is_empty() {
        findings.iter().try_for_each(|finding| writeln!(out, "FAILED: {name}: {finding}"))?;
        return Ok(ExitCode::from(EXIT_DAMAGED));
    }
    writeln!(out, "{name}: OK, a complete export of {} to {}", rfc3339(export.since), rfc3339(export.until))?;
    for ExportedNode { id, first_seq, head, records } in &export.nodes {
        writeln!(out, "node {id}: records {first_seq} to {}, of which {records} in the period", head.seq)?;
    }
    writeln!(out, "checksum sha256:{}", export.sha256)?;
    match against {
        Some(_) => writeln!(out, "matches the logs of the nodes")?,
        None => writeln!(
            out,
            "the file is not signed: compare this checksum with the one that `audit export` printed, or use --against"
        )?,
    }
    Ok(ExitCode::SUCCESS)
}

/// The hash of a node's last record covers all earlier ones.
async fn differences(client: &Client, export: &VerifiedExport) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for ExportedNode { id, head, .. } in &export.nodes {
        let uncompared = || format!("cannot compare record {} with the log of node {id}", head.seq);
        let page =
            client.audit_lines(*id, head.seq, head.seq).await.map_err(with_hint).with_context(uncompared)?;
        let line = page.lines.first().context("the node does not have it").with_context(uncompared)?;
        if !check(line.as_bytes()).is_ok_and(|link| link.head() == *head) {
            found.push(format!("the records of node {id} are not those of its log"));
        }
    }
    let status = client.audit_status().await.map_err(with_hint)?;
    let (absent, gap) = omissions(status, export);
    found.extend(absent);
    if let Some(gap) = gap {
        ensure!(
            !found.is_empty() || !export.missing.is_empty(),
            "cannot confirm that the export is complete: {gap}"
        );
    }
    Ok(found)
}

/// A rebuilt file would not mention what it lacks. Returns the nodes that it is known to lack, and a reason why it may
/// lack more.
fn omissions(mut status: AuditStatus, export: &VerifiedExport) -> (Vec<String>, Option<String>) {
    status.nodes.retain(|node| export.nodes.iter().all(|exported| exported.id != node.node_id));
    let absent = status.nodes.iter().filter_map(|node| {
        let start = parse_rfc3339(node.since.as_deref()?).ok()?;
        (start < export.until).then(|| format!("the records of node {} are missing", node.node_id))
    });
    (absent.collect(), gaps_since(&status, export.since).into_iter().next())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use hyperion_vault_api::audit::NodeAuditStatus;
    use hyperion_vault_core::time::Timestamp;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: VerifyExportArgs,
    }

    #[test]
    fn a_node_may_be_absent_only_if_its_whole_log_is_newer() {
        let at = Timestamp::from_unix_ms;
        let export = VerifiedExport {
            since: at(10_000),
            until: at(20_000),
            nodes: Vec::new(),
            missing: Vec::new(),
            sha256: String::new(),
        };
        for (first_seq, since, expected) in
            [(1, 15_000, (1, false)), (1, 30_000, (0, false)), (7, 30_000, (0, true))]
        {
            let node = NodeAuditStatus {
                node_id: 2,
                first_seq,
                since: Some(rfc3339(at(since))),
                bytes: 0,
                expected_days: None,
                retention_days: None,
                archives: Vec::new(),
            };
            let status =
                AuditStatus { nodes: vec![node], unknown: Vec::new(), lost: Vec::new(), restored_at: None };
            let (absent, gap) = omissions(status, &export);
            assert_eq!((absent.len(), gap.is_some()), expected, "from record {first_seq} at {since}");
        }
    }

    #[test]
    fn the_client_verifies_exports_and_leaves_logs_to_the_full_build() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        let path = file.to_str().unwrap();
        let verdict = |words: &[&str]| run(&Line::parse_from([&["verify"], words].concat()).args);
        assert_eq!(verdict(&["--path", path]), Some(ExitCode::from(EXIT_UNCHECKED)));
        for (text, code) in [
            (r#"{"export":"end","sha256":""}"#, Some(EXIT_DAMAGED)),
            (r#"{"time":"2026-03-01T00:00:00.000Z"}"#, Some(EXIT_UNCHECKED)),
            (r#"{"time":"2026-03-01T00:00:00.000Z","hash":""}"#, None),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(verdict(&["--path", path]), code.map(ExitCode::from), "{text}");
            assert_eq!(verdict(&["--path", path, "--node-id", "2"]), None);
        }
        assert_eq!(verdict(&[]), None);
    }
}
