//! Pages are well-formed and small, and have no broken references.

use std::collections::HashSet;

use hyperion_vault_web::{RenderMode, asset};
use roxmltree::{Document, Node, ParsingOptions};

use super::samples::{self, Sample};

const PAGE_BYTES_MAX: usize = 50_000;

/// Valid link and form targets. `…` matches a resource name.
const ADDRESSES: &[&str] = &[
    "/ui/",
    "/ui/access",
    "/ui/approve-login",
    "/ui/attention",
    "/ui/audit",
    "/ui/audit.jsonl",
    "/ui/auth-entry",
    "/ui/auth-method",
    "/ui/backup",
    "/ui/compare",
    "/ui/copy/…",
    "/ui/delete-folder/…",
    "/ui/edit/…",
    "/ui/engines",
    "/ui/engines/…",
    "/ui/group",
    "/ui/health",
    "/ui/invitation",
    "/ui/leases/…",
    "/ui/mfa",
    "/ui/move/…",
    "/ui/move-folder/…",
    "/ui/new",
    "/ui/new-policy",
    "/ui/new-role",
    "/ui/new-token",
    "/ui/once",
    "/ui/password",
    "/ui/person",
    "/ui/policies/…",
    "/ui/project",
    "/ui/reads/…",
    "/ui/request-access",
    "/ui/requests",
    "/ui/roles/…",
    "/ui/second-factor",
    "/ui/secrets/",
    "/ui/secrets/…",
    "/ui/share",
    "/ui/shares",
    "/ui/sign-in",
    "/ui/sign-out",
    "/ui/single-sign-on",
    "/ui/target/…",
    "/ui/notifications",
    "/ui/usage",
    "/ui/uses",
    "/ui/used-last",
];

pub(crate) fn parse(html: &str) -> Document<'_> {
    let options = ParsingOptions { allow_dtd: true, ..ParsingOptions::default() };
    Document::parse_with_options(html, options).unwrap_or_else(|error| panic!("{error} in\n{html}"))
}

fn for_each(check: impl Fn(&Sample, &str, &Document<'_>)) {
    for sample in samples::all(&|text| text.to_owned()) {
        let html = sample.render().unwrap();
        check(&sample, html.as_str(), &parse(html.as_str()));
    }
}

fn elements<'a>(document: &'a Document<'a>) -> impl Iterator<Item = Node<'a, 'a>> {
    document.descendants().filter(Node::is_element)
}

#[test]
fn pages_fit_size_limit() {
    for_each(|sample, html, _| {
        assert!(html.len() <= PAGE_BYTES_MAX, "{} has {} bytes", sample.name, html.len());
    });
}

#[test]
fn pages_comply_with_csp() {
    for_each(|sample, _, document| {
        for element in elements(document) {
            let name = element.tag_name().name();
            assert!(
                name != "style" && (name != "script" || element.attribute("src").is_some()),
                "{}: <{name}>",
                sample.name
            );
            for attribute in element.attributes() {
                let is_inline = attribute.name() == "style" || attribute.name().starts_with("on");
                assert!(!is_inline, "{}: {} of <{name}>", sample.name, attribute.name());
            }
            for address in ["src", "href", "action"].iter().filter_map(|name| element.attribute(*name)) {
                assert!(!address.contains("//"), "{}: {address} is an external URL", sample.name);
            }
        }
    });
}

#[test]
fn referenced_assets_exist() {
    for_each(|_, _, document| {
        for address in elements(document)
            .flat_map(|element| [element.attribute("src"), element.attribute("href")])
            .flatten()
        {
            let path = address.split('#').next().unwrap();
            assert!(!path.starts_with("/ui/assets/") || asset::find(path).is_some(), "{address}");
        }
    });
    let icons =
        std::str::from_utf8(asset::all().find(|asset| asset.path.contains("icons")).unwrap().bytes).unwrap();
    for_each(|sample, _, document| {
        for icon in elements(document).filter(|element| element.has_tag_name("use")) {
            let id = icon.attribute("href").unwrap().split_once('#').unwrap().1;
            assert!(icons.contains(&format!("id=\"{id}\"")), "{}: no icon {id}", sample.name);
        }
    });
}

#[test]
fn ids_are_unique_and_references_resolve() {
    const NAMING: [&str; 6] =
        ["for", "list", "commandfor", "aria-labelledby", "aria-describedby", "hx-target"];
    for_each(|sample, _, document| {
        let mut ids = HashSet::new();
        for id in elements(document).filter_map(|element| element.attribute("id")) {
            assert!(ids.insert(id), "{}: duplicate id {id}", sample.name);
        }
        // A fragment may refer to ids in the enclosing page.
        if sample.name.contains("fragment") {
            return;
        }
        let named =
            elements(document).flat_map(|element| NAMING.map(|name| element.attribute(name))).flatten();
        for id in
            named.map(|id| id.trim_start_matches('#')).filter(|id| !matches!(*id, "this" | "closest div"))
        {
            assert!(ids.contains(id), "{}: missing id {id}", sample.name);
        }
    });
}

#[test]
fn post_forms_include_csrf_token() {
    for_each(|sample, _, document| {
        // These forms have no session and rely on the origin check.
        if ["01-sign-in", "09-invitation", "09-receive"].iter().any(|name| sample.name.starts_with(name)) {
            return;
        }
        for form in elements(document).filter(|form| form.attribute("method") == Some("post")) {
            let tokens =
                form.descendants().filter(|field| field.attribute("name") == Some("form_token")).count();
            assert_eq!(tokens, 1, "{}: {form:?}", sample.name);
        }
    });
}

#[test]
fn links_and_forms_target_known_routes() {
    for_each(|sample, _, document| {
        let addresses = elements(document)
            .flat_map(|element| ["href", "action", "hx-get", "hx-post"].map(|name| element.attribute(name)));
        for address in addresses.flatten().filter(|address| !address.starts_with("/ui/assets/")) {
            let path = address.split(['?', '#']).next().unwrap();
            let is_known = path.is_empty()
                || ADDRESSES.iter().any(|known| {
                    known.strip_suffix('…').map_or(path == *known, |prefix| path.starts_with(prefix))
                });
            assert!(is_known, "{}: {address}", sample.name);
        }
    });
}

#[test]
fn fragment_matches_full_page() {
    for sample in samples::all(&|text| text.to_owned()) {
        let (page, part) = (sample.render().unwrap(), sample.view.render(RenderMode::Fragment).unwrap());
        let Some((title, part)) = part.as_str().split_once("</title>") else { continue };
        if title.starts_with("<title>") {
            assert!(page.as_str().contains(&format!("{title}</title>")), "{}", sample.name);
            assert!(page.as_str().contains(part.trim()), "{}", sample.name);
        }
    }
}

#[test]
fn views_report_revealed_values() {
    let revealing: Vec<_> = samples::all(&|text| text.to_owned())
        .iter()
        .filter(|sample| sample.view.reveals())
        .map(|sample| sample.name)
        .collect();
    assert_eq!(
        revealing,
        [
            "02-secrets-copied",
            "03-secret-open",
            "03-secret-bytes",
            "03-secret-pairs",
            "03-secret-not-granted",
            "03-fragment-value",
            "10-key-decrypted"
        ]
    );
}
