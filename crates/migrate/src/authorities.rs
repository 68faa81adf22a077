//! Copies a PKI or SSH mount with its roles. No API returns a CA's key, so the report explains how to continue without it.

use serde_json::Value;

use crate::auth::Methods;
use crate::error::{MigrationError, Step};
use crate::fields::{self, Fields};
use crate::journal::Item;
use crate::mounts::SourceMount;
use crate::policies::replace_accessors;
use crate::report::{Category, Kind, shell_word};
use crate::resource::Resource;
use crate::rights::Rules;
use crate::run::Run;

pub(crate) struct Authority {
    /// What stays at the source.
    problem: &'static str,
    /// Takes the paths of the mount at the source and at the destination.
    next_step: fn(&str, &str) -> String,
}

pub(crate) static PKI: Authority = Authority {
    problem: "The source does not return CA keys. Issuers, certificates, revocations, URLs and ACME accounts stay there.",
    next_step: |source, destination| {
        format!(
            "To continue under the old root, run `hyperion-vault write {destination}/intermediate/generate/internal \
             common_name=NAME --field csr > ca.csr`. Sign it at the source with `vault write -field=certificate \
             {source}/root/sign-intermediate csr=@ca.csr format=pem_bundle ttl=TTL > ca.pem`, or with the root above that \
             mount. Then run `hyperion-vault write {destination}/intermediate/set-signed certificate=@ca.pem`. Keep the \
             source's CRLs available until its certificates expire."
        )
    },
};

pub(crate) static SSH: Authority = Authority {
    problem: "The source does not return the key of an SSH CA.",
    next_step: |_, destination| {
        format!(
            "Run `hyperion-vault write {destination}/config/ca generate_signing_key=true`, and add the public key beside \
             the old one in TrustedUserCAKeys and known_hosts. If you have the old key, write it as private_key instead."
        )
    },
};

impl Authority {
    pub(crate) async fn copy(
        &self,
        run: &Run<'_>,
        mount: &SourceMount,
        methods: Option<&Methods>,
    ) -> Result<(), MigrationError> {
        if run.recover(mount.copy(run).await)?.is_none() {
            return Ok(());
        }
        let next_step = (self.next_step)(&shell_word(&mount.source), &shell_word(&mount.destination));
        run.report(Category::Manual.at(&format!("{}/", mount.destination), self.problem, next_step));
        let names = run.list(&format!("{}/roles", mount.source)).await?;
        run.each(names, async |name: String| copy_role(run, mount, &name, methods).await).await.map(drop)
    }
}

async fn copy_role(run: &Run<'_>, mount: &SourceMount, name: &str, methods: Option<&Methods>) -> Step<()> {
    let [source, path] = [&mount.source, &mount.destination].map(|mount| format!("{mount}/roles/{name}"));
    let Some(mut role) = run.source.read::<Fields>(&source).await? else { return Ok(()) };
    if matches!(fields::text(&role, "key_type"), "otp" | "dynamic") {
        let problem = "These roles were not copied, because only certificates are supported for SSH.";
        return Err(Category::Manual
            .at(&path, problem, "Replace them with roles of the key type ca.")
            .into());
    }
    let issuer = fields::text(&role, "issuer_ref");
    if !matches!(issuer, "" | "default") {
        let problem = format!("These roles sign only with the issuer {issuer}, which is not copied.");
        run.report(Category::Manual.at(&path, problem, "Give a new issuer this name, or change issuer_ref."));
    }
    for text in role.values_mut().flat_map(texts) {
        *text = replace_accessors(run, &path, std::mem::take(text), methods, &mut Rules::default())?;
    }
    Resource::new(Item::new(path.clone(), source, path), Kind::CertificateRoles, role).copy(run).await
}

/// Returns every string in a field. Any of them may be an identity template.
fn texts(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(values) => values.iter_mut().flat_map(texts).collect(),
        Value::Object(entries) => entries.values_mut().flat_map(texts).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}
