//! The macros of `hyperion-vault-harness`. A procedural macro crate cannot re-export tokio itself.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Marks a test that a fixture may skip. An `async` test takes the arguments of `tokio::test`.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let is_async = |token| matches!(token, TokenTree::Ident(word) if word.to_string() == "async");
    let original = if function.clone().into_iter().any(is_async) {
        format!("::hyperion_vault_harness::tokio_test({arguments})")
    } else {
        "::core::prelude::v1::test".to_owned()
    };
    // Attributes expand in order, so `wrap_body` sees a synchronous function.
    TokenStream::from_iter([
        tokens(&format!("#[{original}] #[::hyperion_vault_harness::wrap_body]")),
        function,
    ])
}

/// Rewrites `fn name() { … }` as `fn name() { runner::run(|| { … }) }`.
#[proc_macro_attribute]
pub fn wrap_body(_: TokenStream, function: TokenStream) -> TokenStream {
    let mut function: Vec<TokenTree> = function.into_iter().collect();
    if let Some(body) = function.last_mut() {
        let closure = TokenStream::from_iter([tokens("||"), body.clone().into()]);
        let mut call = tokens("::hyperion_vault_fixtures::runner::run");
        call.extend([TokenTree::from(Group::new(Delimiter::Parenthesis, closure))]);
        let mut wrapped = Group::new(Delimiter::Brace, call);
        wrapped.set_span(body.span());
        *body = wrapped.into();
    }
    function.into_iter().collect()
}

#[expect(clippy::expect_used, reason = "a panic in a macro is a compile error")]
fn tokens(source: &str) -> TokenStream {
    source.parse().expect("the generated code should be valid")
}
