//! `secret/config`: what holds for all secrets of the mount.

use hyperion_vault_core::policy::call::WriteKvConfig;
use hyperion_vault_core::state::command::Setting;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::Call;
use serde::Serialize;

use super::metadata::{check_metadata_cas, life, shown_max, versions_max};
use crate::VaultApi;
use crate::asked::Asked;
use crate::duration;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};

#[derive(Serialize)]
struct Config {
    cas_required: bool,
    delete_version_after: String,
    max_versions: u64,
}

pub(crate) async fn read(api: &VaultApi, _: &Asked, _: &mut Call) -> Replied {
    let settings = api.mounts.secrets()?;
    Ok(Reply::of(&Config {
        cas_required: settings.requires_check_and_set,
        delete_version_after: duration::go(settings.delete_after.unwrap_or(Seconds::ZERO)),
        max_versions: shown_max(settings.versions_max),
    }))
}

pub(crate) async fn write(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = asked.body(call).await?;
    let fields = Fields::parse(&body)?;
    check_metadata_cas(&fields)?;
    let (versions_max, life) = (versions_max(&fields)?, life(&fields)?);
    let requires = fields.flag("cas_required")?;
    let change = |settings: &mut hyperion_vault_core::auth::SecretsMount| {
        apply(versions_max.as_ref(), &mut settings.versions_max);
        apply(life.as_ref(), &mut settings.delete_after);
        settings.requires_check_and_set = requires.unwrap_or(settings.requires_check_and_set);
    };
    api.mounts.configure_kv(&caller.permit(WriteKvConfig(()))?, change, &mut call.audit).await?;
    Ok(Reply::nothing())
}

fn apply<T: Copy>(change: Option<&Setting<T>>, setting: &mut Option<T>) {
    match change {
        Some(Setting::Set(value)) => *setting = Some(*value),
        Some(Setting::Clear) => *setting = None,
        None => {}
    }
}
