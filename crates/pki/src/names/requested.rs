//! Collects the names of a certificate from a request and its CSR.

use std::net::IpAddr;

use hyperion_vault_engine::{EngineError, inputs};

use super::syntax;
use crate::role::Role;
use crate::x509::{Csr, Names, OtherName};

inputs! {
    pub(crate) struct RequestedNames {
        /// The name of the server, person or CA.
        common_name: String => common,
        /// Further DNS names and email addresses.
        alt_names: Vec<String> => common labeled("Alternative names"),
        /// IP addresses to add as alternative names.
        ip_sans: Vec<String> => labeled("IP addresses"),
        /// URIs to add as alternative names.
        uri_sans: Vec<String> => labeled("URIs"),
        /// Other alternative names, as OID;UTF8:VALUE.
        other_sans: Vec<String> => labeled("Other names"),
        /// Keeps the common name from being added as an alternative name.
        exclude_cn_from_sans: bool => labeled("Common name only in the subject"),
        /// The serialNumber attribute of the subject.
        serial_number: String => api_only,
        /// The UID attributes of the subject.
        user_ids: Vec<String> => api_only,
    }
}

impl RequestedNames {
    pub(crate) fn for_leaf(
        &self,
        role: &Role,
        csr: Option<&Csr>,
        warnings: &mut Vec<String>,
    ) -> Result<Names, EngineError> {
        let mut names = match csr.filter(|_| role.use_csr_sans) {
            Some(csr) => {
                if !self.alternatives().is_ok_and(|own| is_within(&own, &csr.names)) {
                    warnings.push(
                        "the request's alternative names are ignored, because the role uses the CSR's"
                            .to_owned(),
                    );
                }
                if csr.has_unsupported_name {
                    warnings.push("the CSR's alternative names of unsupported types are left out".to_owned());
                }
                csr.names.clone()
            }
            None => self.alternatives()?,
        };
        self.complete(&mut names)?;
        if let Some(Csr { names: own, .. }) = csr {
            if role.use_csr_common_name && !own.common_name.is_empty() {
                if !self.common_name.is_empty() && self.common_name != own.common_name {
                    warnings.push("common_name is ignored, because the role uses the CSR's".to_owned());
                }
                names.common_name.clone_from(&own.common_name);
            }
            if names.serial_number.is_empty() && role.serial_number_source == "json-csr" {
                names.serial_number.clone_from(&own.serial_number);
            }
        }
        let name = &names.common_name;
        if name.is_empty() {
            ensure!(
                !role.require_cn,
                "the common_name field is required, unless the role sets require_cn to false"
            );
        } else if !self.exclude_cn_from_sans {
            match name.contains('@') {
                true => names.emails.insert(0, name.clone()),
                false => drop(
                    names.dns.splice(..0, Some(dns_name(name)?).filter(|name| syntax::is_hostname(name))),
                ),
            }
        }
        Ok(names)
    }

    /// As in Vault, a common name that is a host name is also an alternative name. Salt replaces a root without it.
    pub(crate) fn for_root(&self) -> Result<Names, EngineError> {
        let mut names = self.for_ca()?;
        if !self.exclude_cn_from_sans
            && let Ok(name) = dns_name(&self.common_name)
            && syntax::is_hostname(&name)
        {
            names.dns.insert(0, name);
        }
        Ok(names)
    }

    /// The common name of a CA is a title. As an alternative name, it could violate the parent's name constraints.
    pub(crate) fn for_ca(&self) -> Result<Names, EngineError> {
        let mut names = self.alternatives()?;
        self.complete(&mut names)?;
        Ok(names)
    }

    fn alternatives(&self) -> Result<Names, EngineError> {
        let mut names = Names { uris: self.uri_sans.clone(), ..Names::default() };
        for name in &self.alt_names {
            if name.contains('@') {
                names.emails.push(name.clone());
            } else {
                let ascii = dns_name(name)?;
                ensure!(syntax::is_hostname(&ascii), "{name:?} in alt_names is not a valid host name");
                names.dns.push(ascii);
            }
        }
        for text in &self.ip_sans {
            let ip: IpAddr =
                text.parse().map_err(|_| EngineError::invalid("ip_sans must contain only IP addresses"))?;
            names.ips.push(ip.to_canonical());
        }
        Ok(names)
    }

    fn complete(&self, names: &mut Names) -> Result<(), EngineError> {
        names.common_name.clone_from(&self.common_name);
        names.serial_number.clone_from(&self.serial_number);
        names.user_ids.clone_from(&self.user_ids);
        for text in &self.other_sans {
            names.others.push(OtherName::parse("other_sans", text)?);
        }
        Ok(())
    }
}

fn dns_name(name: &str) -> Result<String, EngineError> {
    let invalid =
        || EngineError::Invalid(format!("{name:.253} is not a valid DNS name: a label is empty or too long"));
    syntax::to_ascii(name).map(String::from).ok_or_else(invalid)
}

fn is_within(own: &Names, csr: &Names) -> bool {
    let mut texts = [(&own.dns, &csr.dns), (&own.emails, &csr.emails), (&own.uris, &csr.uris)].into_iter();
    own.alternative_count() <= csr.alternative_count()
        && own.ips.iter().all(|ip| csr.ips.contains(ip))
        && texts.all(|(own, csr)| own.iter().all(|name| csr.contains(name)))
}
