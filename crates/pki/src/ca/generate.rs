//! Creates roots and the CSRs of intermediates, and signs intermediates.

use hyperion_vault_engine::{EngineError, Host, Inputs, Request, Response, Transaction};
use serde_json::json;

use super::additions::Additions;
use super::request::{CaLimits, CaProfile, INTERMEDIATE_TTL, KeySource, ROOT_TTL};
use super::revoked_key;
use crate::cache::Cache;
use crate::catalog::Catalog;
use crate::certificates::Stored;
use crate::draft::{Draft, SignedBy, Subject};
use crate::issuer::{Issuer, IssuerSettings};
use crate::names::{RequestedNames, syntax};
use crate::output::{Document, Output};
use crate::profile::{self, Layout, Purpose};
use crate::settings::{self, Urls};
use crate::validity::RequestedValidity;
use crate::x509::{Csr, extension, pem};

pub(crate) async fn root(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let fields = request.fields;
    let mut warnings = Vec::new();
    let mut additions = Additions::new(host)?;
    let source = KeySource::read(fields)?;
    let limits = CaLimits::read(fields)?;
    let output = Output::read(fields)?;
    let role = CaProfile::read(fields)?.into_role(ROOT_TTL);
    let names = RequestedNames::read(fields)?.for_root()?;
    ensure!(!names.common_name.is_empty(), "the common_name field is required");
    let mut issuer_name = fields.text("issuer_name")?.unwrap_or_default();
    let is_rotation = request.route.pattern.starts_with("root/rotate");
    if is_rotation && issuer_name.is_empty() && additions.catalog.find_issuer("next")?.is_none() {
        issuer_name = "next".to_owned();
    }
    let validity = RequestedValidity::read(fields)?.resolve(host, &role, &mut warnings)?;
    let purpose = Purpose::Root { path_length: limits.path_length(&[])? };
    let constraints = limits.constraints()?;
    let key = source.obtain(host, &additions.catalog, request).await?;
    warnings.extend(revoked_key::check(host, cache, &key.public).await?);
    let subject = Subject::Named(&names, &key.public);
    let known = additions.catalog.subjects_of(&key.public);
    let layout = Layout::matching(&role, &names, &known).unwrap_or(Layout::Grouped);
    let draft = Draft { role: &role, subject, layout, validity, purpose, constraints };
    let urls = settings::load::<Urls>(host)?.root_extensions()?;
    let (serial, der) = draft.sign(host, SignedBy::Itself(&key, &urls)).await?;
    let issuer =
        Issuer::new(&der, IssuerSettings { issuer_name: issuer_name.clone(), ..IssuerSettings::default() })?;
    let stored =
        Stored::new(host, &issuer, der.clone(), validity.not_after).put(Transaction::default(), &serial)?;
    let key_id = additions.key(&source.key_name, &key)?;
    let issuer_id = additions.issuer(host, issuer)?;
    host.audit_name(&key_id).await;
    let catalog = additions.commit(host, stored).await?;
    let details = json!({
        "issuing_ca": output.encode(pem::CERTIFICATE, &der),
        "serial_number": serial.to_string(),
        "expiration": validity.not_after,
        "issuer_id": issuer_id,
        "issuer_name": issuer_name,
        "key_id": key_id,
        "key_name": catalog.key(&key_id)?.name,
    });
    let exported = request.route.discloses().then_some(&key);
    Ok(Response { warnings, ..output.respond(&Document::Certificate(&der, &[]), exported, &details)? })
}

pub(crate) async fn csr(host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
    let fields = request.fields;
    let mut additions = Additions::new(host)?;
    let source = KeySource::read(fields)?;
    let output = Output::read(fields)?;
    let role = CaProfile::read(fields)?.into_role(INTERMEDIATE_TTL);
    let names = RequestedNames::read(fields)?.for_ca()?;
    syntax::check(&names)?;
    let scheme = role.scheme()?;
    let key = source.obtain(host, &additions.catalog, request).await?;
    let known = additions.catalog.subjects_of(&key.public);
    let layout = Layout::matching(&role, &names, &known).unwrap_or(Layout::Separate);
    let subject = profile::subject(&role, &names, layout)?;
    let mut extensions = extension::alternative_names(&names, &subject);
    if fields.flag("add_basic_constraints")? == Some(true) {
        extensions.extend(profile::extensions(
            &role,
            key.public.kind,
            Purpose::Ca { path_length: None },
            None,
        )?);
    }
    let der = key.sign(host, scheme, &Csr::body(&subject, &key.public, &extensions)).await?;
    let key_id = additions.key(&source.key_name, &key)?;
    host.audit_name(&key_id).await;
    additions.commit(host, Transaction::default()).await?;
    output.respond(
        &Document::Csr(&der),
        request.route.discloses().then_some(&key),
        &json!({"key_id": key_id}),
    )
}

pub(crate) async fn sign_intermediate(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let fields = request.fields;
    let mut warnings = Vec::new();
    let catalog = Catalog::load(host)?;
    let csr = crate::issue::read_csr(fields)?;
    let limits = CaLimits::read(fields)?;
    let output = Output::read(fields)?;
    let role = CaProfile::read(fields)?.into_role(INTERMEDIATE_TTL);
    let mut names = RequestedNames::read(fields)?.for_ca()?;
    if names.common_name.is_empty() {
        names.common_name.clone_from(&csr.names.common_name);
    }
    let signer = catalog.signer(host, cache, &super::signer_reference(request)?).await?;
    let validity = RequestedValidity::read(fields)?.resolve(host, &role, &mut warnings)?;
    let validity = validity.under(signer.issuer, true, &mut warnings)?;
    warnings.extend(revoked_key::check(host, cache, &csr.key).await?);
    warnings.extend(catalog.address_warning(host, signer.issuer));
    let is_verbatim = fields.flag("use_csr_values")? == Some(true);
    let subject = if is_verbatim { Subject::Verbatim(&csr) } else { Subject::Named(&names, &csr.key) };
    let purpose = Purpose::Ca { path_length: limits.path_length(&signer.path)? };
    let constraints = limits.constraints()?;
    let layout = Layout::matching(&role, &names, &[csr.subject.as_slice()]).unwrap_or(Layout::Separate);
    let draft = Draft { role: &role, subject, layout, validity, purpose, constraints };
    let (serial, der) = draft.sign(host, SignedBy::Issuer(&signer)).await?;
    let stored = Stored::new(host, signer.issuer, der, validity.not_after);
    // As a change of the CA, this conflicts with a revocation of the signer, and an admin needs no quota for it.
    host.commit(stored.put(catalog.change(host)?, &serial)?).await?;
    host.confirm_caller()?;
    let chain = catalog.chain(signer.issuer);
    let mut ca_chain = vec![output.encode(pem::CERTIFICATE, &stored.der.0)];
    ca_chain.extend(chain.iter().map(|issuer| output.issuer(issuer).into_owned()));
    let details = json!({
        "issuing_ca": output.issuer(signer.issuer),
        "ca_chain": ca_chain,
        "serial_number": serial.to_string(),
        "expiration": validity.not_after,
    });
    Ok(Response {
        warnings,
        ..output.respond(&Document::Certificate(&stored.der.0, &chain), None, &details)?
    })
}
