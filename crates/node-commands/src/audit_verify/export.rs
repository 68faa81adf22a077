//! Verifies a file from `audit export`, and compares it with the logs of the nodes.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_audit::{
    ExportError, ExportFault, ExportedNode, FileKind, VerifiedExport, check, file_kind, verify_export,
};
use hyperion_vault_commands::failure::with_hint;
use hyperion_vault_commands::output::printable;
use hyperion_vault_commands::remote::block_on;

use super::{EXIT_DAMAGED, VerifyArgs};

/// A file that cannot be read counts as a log, whose verification says why. A log may also have only closed segments.
pub(super) fn kind_of(path: &Path) -> FileKind {
    File::open(path).and_then(file_kind).unwrap_or(FileKind::Log)
}

pub(super) fn verify(args: &VerifyArgs, path: &Path, out: &mut Vec<u8>) -> anyhow::Result<ExitCode> {
    let name = path.display();
    ensure!(
        args.archive.is_none() && args.node_id.is_none() && !args.accept_new_trail,
        "{name} is an export of all nodes, so --archive, --node-id and --accept-new-trail do not apply"
    );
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
    if let Some(address) = &args.against {
        findings.extend(block_on(differences(&args.remote.clone().at(address).client()?, &export))?);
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
    match args.against {
        Some(_) => writeln!(out, "matches the logs of the nodes")?,
        None => writeln!(
            out,
            "to rule out a rebuilt file, compare the checksum with the export's, or use --against"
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
    let is_absent = |id: u64| export.nodes.iter().all(|node| node.id != id);
    let silent = status.unknown.iter().find(|id| is_absent(**id));
    ensure!(silent.is_none() || !export.missing.is_empty(), "a node that the export lacks did not answer");
    for node in status.nodes.iter().filter(|node| is_absent(node.node_id)) {
        let start = node.since.as_deref().and_then(|since| parse_rfc3339(since).ok());
        if start.is_some_and(|start| start < export.until) {
            found.push(format!("the records of node {} are missing", node.node_id));
        }
    }
    Ok(found)
}
