//! The name constraints of a CA certificate (RFC 5280, section 4.2.1.10).

use std::net::IpAddr;

use ipnet::IpNet;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use super::asn1::{constructed, primitive, sequence};
use super::general_names::{DIRECTORY, DNS, EMAIL, IP, URI, ip_from, octets};
use super::{Names, extension, oid};

#[derive(Default)]
pub(crate) struct Constraints {
    pub(crate) permitted: Vec<Subtree>,
    pub(crate) excluded: Vec<Subtree>,
}

/// Text is in lowercase.
pub(crate) enum Subtree {
    Dns(String),
    Email(String),
    Uri(String),
    Ip(IpNet),
    Directory(Vec<u8>),
    /// Restricts other names in a way that depends on their type, so none is issued.
    Other,
}

enum Name<'a> {
    Dns(String),
    Email(String),
    /// The host, if it is a domain name.
    Uri(Option<String>),
    Ip(IpAddr),
    Directory(&'a [u8]),
    Other,
}

impl Constraints {
    pub(super) fn read(parsed: &NameConstraints<'_>) -> Option<Constraints> {
        let read = |trees: &Option<Vec<GeneralSubtree<'_>>>| {
            trees.iter().flatten().map(|tree| Subtree::read(&tree.base)).collect::<Option<Vec<_>>>()
        };
        Some(Constraints {
            permitted: read(&parsed.permitted_subtrees)?,
            excluded: read(&parsed.excluded_subtrees)?,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.permitted.is_empty() && self.excluded.is_empty()
    }

    pub(crate) fn extension(&self) -> Vec<u8> {
        let lists =
            [(0, &self.permitted), (1, &self.excluded)].into_iter().filter(|(_, trees)| !trees.is_empty());
        let lists = lists
            .map(|(tag, trees)| constructed(tag, &Vec::from_iter(trees.iter().flat_map(Subtree::encode))));
        extension::list(oid::NAME_CONSTRAINTS, true, lists)
    }

    /// Returns a name that the constraints forbid. `host` is the common name, if clients could take it for a DNS name.
    pub(crate) fn violation(&self, subject: &[u8], names: &Names, host: Option<&str>) -> Option<String> {
        let Ok((_, parsed)) = X509Name::from_der(subject) else { return Some("the subject".to_owned()) };
        let hosts = names.dns.iter().map(String::as_str).chain(host);
        let mut all =
            Vec::from_iter(hosts.map(|name| (name.to_owned(), Name::Dns(name.to_ascii_lowercase()))));
        let in_subject =
            parsed.iter_email().map(|email| String::from_utf8_lossy(email.as_slice()).into_owned());
        let emails = names.emails.iter().cloned().chain(in_subject);
        all.extend(emails.map(|name| (name.clone(), Name::Email(name.to_ascii_lowercase()))));
        all.extend(names.uris.iter().map(|uri| (uri.clone(), Name::Uri(uri_host(uri)))));
        all.extend(names.ips.iter().map(|ip| (ip.to_string(), Name::Ip(*ip))));
        all.extend(names.others.iter().map(|other| (other.value.clone(), Name::Other)));
        all.extend(parsed.iter().next().map(|_| (parsed.to_string(), Name::Directory(subject))));
        all.into_iter().find(|(_, name)| !self.allows(name)).map(|(text, _)| text)
    }

    fn allows(&self, name: &Name<'_>) -> bool {
        // Without a permitted subtree of its type, a name is unrestricted.
        self.permitted.iter().filter_map(|tree| tree.covers(name, false)).max().unwrap_or(true)
            && !self.excluded.iter().any(|tree| tree.covers(name, true) == Some(true))
    }
}

impl Subtree {
    fn read(base: &GeneralName<'_>) -> Option<Subtree> {
        Some(match base {
            GeneralName::DNSName(name) => Subtree::Dns(name.to_ascii_lowercase()),
            GeneralName::RFC822Name(name) => Subtree::Email(name.to_ascii_lowercase()),
            GeneralName::URI(name) => Subtree::Uri(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => {
                let (address, mask) = bytes.split_at(bytes.len() / 2);
                Subtree::Ip(IpNet::with_netmask(ip_from(address)?, ip_from(mask)?).ok()?)
            }
            GeneralName::DirectoryName(name) => Subtree::Directory(name.as_raw().into()),
            GeneralName::Invalid(..) => return None,
            _ => Subtree::Other,
        })
    }

    fn encode(&self) -> Vec<u8> {
        sequence(&[&match self {
            Subtree::Dns(name) => primitive(DNS, name.as_bytes()),
            Subtree::Email(name) => primitive(EMAIL, name.as_bytes()),
            Subtree::Uri(name) => primitive(URI, name.as_bytes()),
            Subtree::Ip(range) => primitive(IP, &[range.network(), range.netmask()].map(octets).concat()),
            Subtree::Directory(name) => constructed(DIRECTORY, name),
            Subtree::Other => return Vec::new(),
        }])
    }

    /// Returns `None` for a name of another type, and `in_doubt` for one that may lie partly inside.
    fn covers(&self, name: &Name<'_>, in_doubt: bool) -> Option<bool> {
        let has_host = |base: &str, host: &str| {
            base.is_empty() || base == host || (base.starts_with('.') && host.ends_with(base))
        };
        Some(match (self, name) {
            (Subtree::Dns(base), Name::Dns(name)) => {
                let [parent, base_parent] =
                    [name, base].map(|name| name.split_once('.').map(|(_, rest)| rest));
                has_host(base, name)
                    || name.strip_suffix(base.as_str()).is_some_and(|rest| rest.ends_with('.'))
                    || (in_doubt && name.contains('*') && parent == base_parent)
            }
            (Subtree::Email(base), Name::Email(name)) => {
                base == name || name.rsplit_once('@').map_or(in_doubt, |(_, host)| has_host(base, host))
            }
            (Subtree::Uri(base), Name::Uri(host)) => {
                host.as_ref().map_or(in_doubt, |host| has_host(base, host))
            }
            (Subtree::Ip(range), Name::Ip(ip)) => range.contains(ip),
            (Subtree::Directory(base), Name::Directory(name)) => attributes(name)
                .zip(attributes(base))
                .map_or(in_doubt, |(name, base)| name.starts_with(&base)),
            (Subtree::Other, Name::Other) => in_doubt,
            _ => return None,
        })
    }
}

/// Returns the attributes of a name without differences in case, spacing and string type.
fn attributes(name: &[u8]) -> Option<Vec<(String, String)>> {
    let (_, name) = X509Name::from_der(name).ok()?;
    let normalize = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ").to_lowercase();
    name.iter_attributes()
        .map(|item| Some((item.attr_type().to_id_string(), normalize(item.as_str().ok()?))))
        .collect()
}

/// Reads the host as verifiers do, by RFC 3986. The `url` crate would decode and normalize it.
fn uri_host(uri: &str) -> Option<String> {
    let authority = uri.split_once(':')?.1.strip_prefix("//")?.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?.split(':').next()?;
    let is_domain = !host.contains(['[', '%']) && !host.ends_with('.') && host.parse::<IpAddr>().is_err();
    (is_domain && !host.is_empty()).then(|| host.to_ascii_lowercase())
}
