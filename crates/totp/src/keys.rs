//! Creates, describes, rolls back and deletes keys.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Response, Transaction, offload};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::generator::{Algorithm, Generator};
use crate::seed::Seed;
use crate::store::{KEYS, Key};
use crate::{barcode, require};

const NAME_BYTES_MAX: usize = 255;
const SEED_BYTES_DEFAULT: i64 = 20;
const QR_PIXELS_DEFAULT: i64 = 200;

pub(crate) async fn write(host: &dyn Host, name: &str, fields: &Fields<'_>) -> Result<Response, EngineError> {
    validate_name(name)?;
    let secret = |name| fields.text(name).map(|text| Zeroizing::new(text.unwrap_or_default()));
    let (url, key) = (secret("url")?, secret("key")?);
    let is_generated = fields.flag("generate")?.unwrap_or(false);
    let is_exported = fields.flag("exported")?.unwrap_or(true);
    let seed_bytes = fields.number("key_size")?.unwrap_or(SEED_BYTES_DEFAULT);
    let pixels = fields.number("qr_size")?.unwrap_or(QR_PIXELS_DEFAULT);
    let skew = fields.number("skew")?.unwrap_or(1);
    require(matches!(skew, 0 | 1), "the skew value must be 0 or 1")?;
    let mut generator = read_parameters(fields)?;
    if is_generated {
        require(key.is_empty(), "a key should not be passed if generate is true")?;
        require(url.is_empty(), "a url should not be passed if generate is true")?;
        require(!generator.account_name.is_empty(), "the account_name value is required for generated keys")?;
        require(!generator.issuer.is_empty(), "the issuer value is required for generated keys")?;
        generator.seed = Seed::generate(host.entropy(), seed_bytes)?;
    } else if url.is_empty() {
        require(!key.is_empty(), "the key value is required, unless url or generate is set")?;
        generator.seed = Seed::parse(&key)?;
    } else {
        generator = generator.with_url(&url)?;
    }
    // The response comes first, so that a seed is not stored unless it can be handed out.
    let response = match is_generated && is_exported {
        true => {
            let url = generator.to_url();
            offload(host, move || enrollment(&url, pixels)).await??
        }
        false => Response::empty(),
    };
    Key::write(host, name, generator, skew.unsigned_abs()).await?;
    Ok(response)
}

fn read_parameters(fields: &Fields<'_>) -> Result<Generator, EngineError> {
    let mut generator = Generator::default();
    for name in ["issuer", "account_name", "algorithm", "digits"] {
        generator.set(name, &fields.text(name)?.unwrap_or_default())?;
    }
    if let Some(period) = fields.seconds("period")? {
        generator.set("period", &period.get().to_string())?;
    }
    Ok(generator)
}

fn enrollment(url: &str, pixels: i64) -> Result<Response, EngineError> {
    if pixels == 0 {
        return Response::json(&BTreeMap::from([("url", url)]));
    }
    let image = Zeroizing::new(STANDARD.encode(barcode::draw(url, pixels)?.as_slice()));
    Response::json(&BTreeMap::from([("url", url), ("barcode", image.as_str())]))
}

/// Accepts the same characters as Vault.
fn validate_name(name: &str) -> Result<(), EngineError> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(is_word)
        && name.ends_with(is_word)
        && name.chars().all(|c| is_word(c) || matches!(c, '-' | '.' | '@'));
    let rule = "letters, digits and underscores, with hyphens, dots or @ between them";
    require(is_valid, &format!("invalid key name: use at most {NAME_BYTES_MAX} {rule}"))
}

pub(crate) fn read(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    #[derive(Serialize)]
    struct Description<'a> {
        issuer: &'a str,
        account_name: &'a str,
        algorithm: Algorithm,
        digits: u8,
        period: u32,
        versions: BTreeMap<u64, u64>,
    }
    let (key, _) = Key::load(host, name)?.ok_or(EngineError::NotFound)?;
    let generator = &key.current.generator;
    Response::json(&Description {
        issuer: &generator.issuer,
        account_name: &generator.account_name,
        algorithm: generator.algorithm,
        digits: generator.digits,
        period: generator.period.get(),
        versions: key.versions().map(|version| (version.number, version.created_at)).collect(),
    })
}

pub(crate) async fn roll_back(
    host: &dyn Host,
    name: &str,
    fields: &Fields<'_>,
) -> Result<Response, EngineError> {
    let number =
        fields.number("version")?.ok_or_else(|| EngineError::invalid("the version value is required"))?;
    let (key, _) = Key::require(host, name)?;
    let version = key.versions().find(|version| u64::try_from(number) == Ok(version.number));
    let version =
        version.ok_or_else(|| EngineError::Invalid(format!("key {name} has no version {number}")))?;
    Key::write(host, name, version.generator.clone(), version.skew).await?;
    Ok(Response::empty())
}

pub(crate) async fn delete(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    if let Some(row) = host.get(&KEYS, name)? {
        host.commit(Transaction::default().delete(&KEYS, name, row.revision)).await?;
    }
    Ok(Response::empty())
}
