//! How a change in an environment or its layers reaches watches, notifications and the list of problems.

mod notifications;
mod problems;
mod watches;

use hyperion_vault_fixtures::emulator::Emulator;
use serde_json::{Value, json};

use super::Cli;
use super::projects::user;
use crate::kms::kms_settings;
use crate::vault::Vault;

/// Returns an admin, and Ada, who owns `shop`. Its `dev` and `prod` inherit `base`, whose `URL` refers to `HOST`.
fn shop(vault: &Vault) -> [Cli<'_>; 2] {
    let admin = Cli::admin(vault);
    let ada = user(&admin, "ada");
    admin.ok("project create shop -e base,dev,prod");
    admin.ok("project edit shop --add-owner ada");
    admin.ok("project edit shop --expand true");
    ada.ok("project grant shop ada --write base,dev,prod");
    ada.ok("project layer shop -e dev,prod --add base --yes");
    write(&admin, "shop/base", &json!({"HOST": "first-host", "URL": "https://${HOST}", "LOG": "info"}));
    [admin, ada]
}

/// Replaces a stored map through the Vault API.
fn write(cli: &Cli<'_>, name: &str, map: &Value) {
    cli.insist(&format!("POST secret/data/{name}"), &json!({"data": map}));
}

fn set(cli: &Cli<'_>, arguments: &str, value: &str) {
    cli.piped(&format!("env set {arguments} --in shop --yes"), value, 0, "");
}

/// Makes `platform/common`, which has `MAIL`, a layer of `shop/prod`.
fn share_common(admin: &Cli<'_>) {
    admin.ok("project create platform -e common");
    write(admin, "platform/common", &json!({"MAIL": "mail-host"}));
    admin.ok("project share platform -e common --with shop --yes");
    admin.ok("project layer shop -e prod --add platform/common --yes");
}

/// Makes a rotating login without a grace period a layer of `shop/prod`.
fn add_login(admin: &Cli<'_>) {
    admin.ok("secret put db/web --kind automatic --username web --rotate-every 30d");
    admin.ok("project layer shop -e prod --add /secret/db/web --as PG --yes");
}

/// Returns a vault that calls `kms` for every decryption.
fn without_key_cache(kms: &Emulator) -> Vault {
    let mut vault = Vault::prepare(&[("VAULT_DEK_CACHE_TTL_SECS", "0"), ("VAULT_KMS_MAX_RETRIES", "0")]);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    kms_settings(kms, &kms.create_key()).iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
    vault
}
