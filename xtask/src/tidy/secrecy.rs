//! Zeroized types hold secrets, so they must not derive traits that could expose them in a log or response.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::visit::{self, Visit};
use syn::{Attribute, Fields, Ident, ItemEnum, ItemStruct};

use super::finding::Finding;
use super::tree::Tree;

const SECRET_DERIVES: [&str; 2] = ["Zeroize", "ZeroizeOnDrop"];
const SECRET_WRAPPER: &str = "Zeroizing";
const LEAKS: [&str; 3] = ["Debug", "Display", "Serialize"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let files = tree.product().flat_map(|file| {
        let mut leaks = Leaks::default();
        leaks.visit_file(&file.syntax);
        leaks.0.into_iter().map(|(line, message)| Finding::new(&file.path, line, message))
    });
    files.collect()
}

/// Line numbers and messages.
#[derive(Default)]
struct Leaks(Vec<(usize, String)>);

impl Leaks {
    fn check_type<'a>(
        &mut self,
        name: &Ident,
        attributes: &[Attribute],
        fields: impl Iterator<Item = &'a Fields>,
    ) {
        let derived: Vec<String> = attributes.iter().flat_map(derives).collect();
        let is_secret = derived.iter().any(|name| SECRET_DERIVES.contains(&name.as_str()))
            || fields.flatten().any(|field| mentions(field.ty.to_token_stream(), SECRET_WRAPPER));
        if !is_secret {
            return;
        }
        for leak in derived.iter().filter(|name| LEAKS.contains(&name.as_str())) {
            let message = format!(
                "`{name}` holds a secret and derives `{leak}`: remove the derive, or write a redacting implementation"
            );
            self.0.push((name.span().start().line, message));
        }
    }
}

impl<'ast> Visit<'ast> for Leaks {
    fn visit_item_struct(&mut self, item: &'ast ItemStruct) {
        self.check_type(&item.ident, &item.attrs, std::iter::once(&item.fields));
        visit::visit_item_struct(self, item);
    }

    fn visit_item_enum(&mut self, item: &'ast ItemEnum) {
        self.check_type(&item.ident, &item.attrs, item.variants.iter().map(|variant| &variant.fields));
        visit::visit_item_enum(self, item);
    }
}

/// Returns the identifiers in a `derive` or `cfg_attr` attribute.
fn derives(attribute: &Attribute) -> Vec<String> {
    let syn::Meta::List(list) = &attribute.meta else { return Vec::new() };
    if list.path.is_ident("derive") || list.path.is_ident("cfg_attr") {
        names(list.tokens.clone())
    } else {
        Vec::new()
    }
}

fn names(tokens: TokenStream) -> Vec<String> {
    let names = tokens.into_iter().flat_map(|token| match token {
        TokenTree::Ident(ident) => vec![ident.to_string()],
        TokenTree::Group(group) => names(group.stream()),
        _ => Vec::new(),
    });
    names.collect()
}

fn mentions(tokens: TokenStream, name: &str) -> bool {
    names(tokens).iter().any(|own| own == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> usize {
        check(&Tree::from_files(&[("a.rs", text)])).len()
    }

    #[test]
    fn rejects_derives_that_expose_secrets() {
        for text in [
            "#[derive(Zeroize, Debug)] struct Key([u8; 32]);",
            "#[derive(Clone, zeroize::ZeroizeOnDrop)] #[derive(serde::Serialize)] struct Key([u8; 32]);",
            "#[derive(Debug)] struct Token { text: Zeroizing<String> }",
            "#[derive(Debug)] enum Material { Opaque(Option<Zeroizing<Vec<u8>>>), None }",
            "#[derive(ZeroizeOnDrop)] #[cfg_attr(feature = \"x\", derive(Debug))] struct Key([u8; 32]);",
            "mod inner { #[derive(Zeroize, Debug)] struct Key([u8; 32]); }",
        ] {
            assert_eq!(findings(text), 1, "{text}");
        }
    }

    #[test]
    fn allows_manual_impls_and_non_secret_types() {
        for text in [
            "#[derive(Zeroize, ZeroizeOnDrop)] struct Key([u8; 32]); impl fmt::Debug for Key {}",
            "#[derive(Debug)] struct Name(String);",
            "#[cfg(test)] mod tests { #[derive(Zeroize, Debug)] struct Key; }",
        ] {
            assert_eq!(findings(text), 0, "{text}");
        }
    }
}
