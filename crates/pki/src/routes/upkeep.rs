//! The routes for the settings of a mount, and for starting its upkeep early.

use hyperion_vault_engine::Effect::{Change, Inspect};
use hyperion_vault_engine::Placement::Hidden;
use hyperion_vault_engine::{Inputs, Route, Verb};

use crate::crl::CrlSettings;
use crate::settings::{Cluster, Urls};
use crate::tidy::{Scope, TidySettings};

pub(super) const ROUTES: &[Route] = &[
    Route::new(Verb::Read, "config/cluster", "pki.cluster_read", Inspect)
        .titled("Show the address", "Returns the URL of this mount, which ACME needs.")
        .placed(Hidden),
    Route::new(Verb::Write, "config/cluster", "pki.cluster_write", Change)
        .titled(
            "Set the address",
            "Sets the URL of this mount, for ACME and for the CRL and OCSP URLs in certificates.",
        )
        .with_fields(Cluster::FIELDS)
        .editing(),
    Route::new(Verb::Read, "config/urls", "pki.urls_read", Inspect)
        .titled("Show the URLs", "Returns the issuer, CRL and OCSP URLs in new certificates.")
        .placed(Hidden),
    Route::new(Verb::Write, "config/urls", "pki.urls_write", Change)
        .titled("Set the URLs", "Sets the issuer, CRL and OCSP URLs in new certificates.")
        .with_fields(Urls::FIELDS)
        .editing(),
    Route::new(Verb::Read, "config/crl", "pki.crl_config_read", Inspect)
        .titled("Show CRL options", "Returns how long CRLs and OCSP responses last.")
        .placed(Hidden),
    Route::new(Verb::Write, "config/crl", "pki.crl_config_write", Change)
        .titled("Set CRL options", "Sets how long CRLs and OCSP responses last.")
        .with_fields(CrlSettings::FIELDS)
        .editing(),
    Route::new(Verb::Read, "config/auto-tidy", "pki.tidy_config_read", Inspect)
        .titled("Show the tidy schedule", "Returns when expired certificates are removed.")
        .placed(Hidden),
    Route::new(Verb::Write, "config/auto-tidy", "pki.tidy_config_write", Change)
        .titled("Set the tidy schedule", "Sets when expired certificates are removed.")
        .with_fields(TidySettings::FIELDS)
        .editing(),
    Route::new(Verb::Read, "crl/rotate", "pki.crl_rotate", Change)
        .titled("Renew the CRLs", "Renews them now. This also happens automatically.")
        .placed(Hidden)
        .for_upkeep(),
    Route::new(Verb::Write, "tidy", "pki.tidy", Change)
        .titled("Tidy now", "Starts removing expired certificates. This also happens automatically.")
        .with_fields(Scope::FIELDS)
        .starting_job()
        .placed(Hidden)
        .removing(),
    Route::new(Verb::Read, "tidy-status", "pki.tidy_status", Inspect)
        .titled("Show the last tidy run", "Returns its state and what it removed.")
        .placed(Hidden),
];
