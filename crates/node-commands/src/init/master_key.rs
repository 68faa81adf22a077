//! The choice of the master key.

use anyhow::{anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_commands::input::{TOKEN_FILE_BYTES_MAX, read_text};
use hyperion_vault_commands::prompt;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_platform::OsEntropy;
use zeroize::Zeroizing;

use super::args::{InitArgs, MasterKey};
use super::cloud::Cloud;
use super::draft::Draft;
use super::layout::Layout;
use super::questions::{ask, choose, repeat, require_terminal};

const QUESTION: &str = "Where should the master key be kept? A KMS or HSM is recommended, because a stolen disk\n\
                        then does not contain the key.";
const KEY_FILE_RISK: &str =
    "With a key file, anyone who gets this machine's disk, or a snapshot of it, can read every secret.";
const MODE: &str = "VAULT_KMS_MODE";
const SECRET_BYTES_MAX: usize = 4_096;

pub(super) fn draft(args: &mut InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    if mode(args, draft).is_none() {
        args.master_key = Some(choose("--master-key", QUESTION)?);
    }
    let mode = mode(args, draft).unwrap_or_default().to_owned();
    let mode = mode.as_str();
    draft.set(MODE, mode);
    provider_settings(args, mode, draft)?;
    if let Some((cloud, path)) = Cloud::of(mode).zip(args.kms_secret_file.as_deref()) {
        return cloud.copy_credential(path, layout, draft);
    }
    let has_login =
        draft.has_secret("VAULT_TRANSIT_ROLE_ID") || draft.get("VAULT_TRANSIT_KUBERNETES_ROLE").is_some();
    match mode {
        "pkcs11" => {
            secret(args, layout, draft, ["VAULT_PKCS11_PIN", "hsm.pin", "What is the HSM's user PIN?"])?
        }
        "transit" if !has_login => {
            secret(
                args,
                layout,
                draft,
                ["VAULT_TRANSIT_TOKEN", "transit.token", "What is the Transit token?"],
            )?;
        }
        _ => ensure!(
            args.kms_secret_file.is_none(),
            "--kms-secret-file does not apply to this kind of master key"
        ),
    }
    if mode == "local" {
        draft.notes.push(KEY_FILE_RISK.to_owned());
        if args.join.is_none() && !draft.has_secret("VAULT_LOCAL_MASTER_KEY") {
            draft.set_file(layout, "VAULT_LOCAL_MASTER_KEY_FILE", "master.key", generate());
        }
    }
    Ok(())
}

/// The value of `VAULT_KMS_MODE` that the options choose, or else the settings.
pub(super) fn mode<'a>(args: &InitArgs, draft: &'a Draft) -> Option<&'a str> {
    match args.master_key {
        Some(MasterKey::Aws) => Some("aws"),
        Some(MasterKey::Gcp) => Some("gcp"),
        Some(MasterKey::Azure) => Some("azure"),
        Some(MasterKey::Pkcs11) => Some("pkcs11"),
        Some(MasterKey::Transit) => Some("transit"),
        Some(MasterKey::File) => Some("local"),
        None => draft.get(MODE).or(draft.get("VAULT_KMS_KEY_ID").map(|_| "aws")),
    }
}

fn provider_settings(args: &InitArgs, mode: &str, draft: &mut Draft) -> anyhow::Result<()> {
    let key = ("--kms-key", &args.kms_key);
    let module = ("--hsm-module", &args.hsm_module);
    let token = ("--hsm-token-label", &args.hsm_token_label);
    let server = ("--transit-address", &args.transit_address);
    let needed = match mode {
        "aws" => vec![(key, "VAULT_KMS_KEY_ID", "What is the KMS key's ID, ARN or alias?")],
        "pkcs11" => vec![
            (module, "VAULT_PKCS11_MODULE", "What is the full path of the HSM's PKCS#11 library?"),
            (token, "VAULT_PKCS11_TOKEN_LABEL", "What is the label of the HSM's token?"),
            (key, "VAULT_PKCS11_KEY_LABEL", "What is the label of the AES key?"),
        ],
        "transit" => vec![
            (server, "VAULT_TRANSIT_ADDR", "What is the URL of the server with the Transit engine?"),
            (key, "VAULT_TRANSIT_KEY", "What is the Transit key, as MOUNT/NAME?"),
        ],
        _ => Vec::from_iter(Cloud::of(mode).map(|cloud| (key, cloud.key, cloud.question))),
    };
    for (option, given) in [key, module, token, server] {
        let applies = needed.iter().any(|((name, _), ..)| *name == option);
        ensure!(applies || given.is_none(), "{option} does not apply to this kind of master key");
    }
    if let Some(cloud) = Cloud::of(mode) {
        return cloud_key(cloud, args, draft);
    }
    for ((option, given), setting, question) in needed {
        if let Some(value) = given {
            draft.set(setting, value);
        } else if draft.get(setting).is_none() {
            draft.set(setting, ask(option, question, None)?);
        }
    }
    Ok(())
}

fn cloud_key(cloud: &Cloud, args: &InitArgs, draft: &mut Draft) -> anyhow::Result<()> {
    let key = match &args.kms_key {
        Some(text) => (cloud.parse_key)(text).map_err(|reason| anyhow!("--kms-key {reason}"))?,
        None if draft.get(cloud.key).is_some() => return Ok(()),
        None => repeat("--kms-key", cloud.question, cloud.parse_key)?,
    };
    draft.set(cloud.key, key);
    draft
        .notes
        .push("The vault follows the master key's rotations, and is not tied to one version.".to_owned());
    Ok(())
}

fn secret(
    args: &InitArgs,
    layout: &Layout,
    draft: &mut Draft,
    [setting, file, question]: [&str; 3],
) -> anyhow::Result<()> {
    let content = match &args.kms_secret_file {
        Some(path) => read_text(path, TOKEN_FILE_BYTES_MAX)?,
        None if draft.has_secret(setting) => return Ok(()),
        None => {
            require_terminal("--kms-secret-file", question)?;
            prompt::hidden(&format!("{question} "), SECRET_BYTES_MAX)?
        }
    };
    draft.remove(&[setting]);
    draft.set_file(layout, &format!("{setting}_FILE"), file, content);
    Ok(())
}

/// Returns 32 random bytes in base64.
pub(super) fn generate() -> Zeroizing<String> {
    let mut bytes = Zeroizing::new([0; 32]);
    OsEntropy.fill(bytes.as_mut_slice());
    Zeroizing::new(STANDARD.encode(bytes.as_slice()))
}
