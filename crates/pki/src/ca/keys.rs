//! Manages the keys of issuers. A stored key is never returned.

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Request, Response, Transaction};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::additions::Additions;
use super::request::KeySource;
use crate::catalog::{Catalog, DEFAULT, check_item};
use crate::certificates::{detailed, paging};
use crate::key::Key;
use crate::output::{Document, Output};
use crate::store::KEYS;
use crate::x509::{PrivateKey, colon_hex, pem};

fn describe(key: &Key) -> Value {
    json!({
        "key_id": key.id,
        "key_name": key.name,
        "key_type": key.public.kind.key_type(),
        "subject_key_id": colon_hex(&key.public.identifier()),
    })
}

pub(crate) fn list(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let (after, limit) = paging(fields)?;
    let entry = |key: &Key| {
        (key.id.clone(), json!({"key_name": key.name, "is_default": key.id == catalog.defaults.key}))
    };
    detailed(&catalog.keys.iter().filter(|key| key.id > after).take(limit).map(entry).collect())
}

pub(crate) fn read(host: &dyn Host, reference: &str) -> Result<Response, EngineError> {
    Response::json(&describe(Catalog::load(host)?.find_key(reference)?.ok_or(EngineError::NotFound)?))
}

pub(crate) async fn generate(host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
    let source = KeySource::read(request.fields)?;
    let key = source.obtain(host, &Catalog::load(host)?, request).await?;
    let details = add(host, &source.key_name, &key).await?;
    Output::default().respond(&Document::None, request.route.discloses().then_some(&key), &details)
}

pub(crate) async fn import(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let text = Zeroizing::new(fields.text("pem_bundle")?.unwrap_or_default());
    let key = PrivateKey::parse(host, pem::decode_one("pem_bundle", pem::PRIVATE_KEY, &text)?).await?;
    Response::json(&add(host, &fields.text("key_name")?.unwrap_or_default(), &key).await?)
}

async fn add(host: &dyn Host, name: &str, key: &PrivateKey) -> Result<Value, EngineError> {
    let mut additions = Additions::new(host)?;
    let id = additions.key(name, key)?;
    host.audit_name(&id).await;
    Ok(describe(additions.commit(host, Transaction::default()).await?.key(&id)?))
}

pub(crate) async fn rename(
    host: &dyn Host,
    reference: &str,
    fields: &Fields<'_>,
) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let old = catalog.key(reference)?;
    let key =
        Key::new(fields.text("key_name")?.as_ref().unwrap_or(&old.name), old.public.clone(), old.revision);
    check_item(&catalog.keys, &key)?;
    let opened = key.open(host).await?;
    host.commit(key.put(catalog.change(host)?, &opened.private)?).await?;
    Response::json(&describe(&key))
}

pub(crate) async fn delete(host: &dyn Host, reference: &str) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    if let Some(Key { id, public, revision: Some(revision), .. }) = catalog.find_key(reference)? {
        for issuer in &catalog.issuers {
            ensure!(
                issuer.certificate.key != *public,
                "the key is in use: delete issuer {} first",
                issuer.label()
            );
        }
        host.commit(catalog.change(host)?.delete(&KEYS, id, *revision)).await?;
    }
    Ok(Response::empty())
}

pub(crate) fn read_default(host: &dyn Host) -> Result<Response, EngineError> {
    Response::json(&json!({"default": Catalog::load(host)?.find_key(DEFAULT)?.map_or("", |key| &key.id)}))
}

pub(crate) async fn write_default(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let mut catalog = Catalog::load(host)?;
    catalog.defaults.key = catalog.key(fields.text("default")?.as_deref().unwrap_or(DEFAULT))?.id.clone();
    host.commit(catalog.change(host)?).await?;
    read_default(host)
}
