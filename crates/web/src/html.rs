//! Renders templates into zeroizing buffers, since pages can contain secrets.

use std::fmt;

use askama::filters::Escaper;
use askama::{FastWritable, NO_VALUES, Template};
use hyperion_vault_core::secret_buffer::SecretBuffer;
use zeroize::Zeroizing;

use crate::escape;
use crate::line_joiner::LineJoiner;

/// A view that can be rendered as an HTML response.
pub trait View {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError>;

    /// Whether the view contains a value that must be hidden after [`crate::REVEALED_SECONDS`].
    fn reveals(&self) -> bool {
        false
    }
}

/// Selects a full page or a fragment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenderMode {
    Page,
    /// The fragment that htmx swaps in, for requests with `HX-Request: true`.
    Fragment,
}

/// Rendered HTML, zeroized on drop.
pub struct Html(Zeroizing<String>);

impl Html {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    #[must_use]
    pub fn into_bytes(mut self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(std::mem::take(&mut *self.0).into_bytes())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("failed to render template: {0}")]
pub struct RenderError(#[from] askama::Error);

/// Any template. It escapes its own values, so another template may write its output as it is.
pub(crate) trait Markup: fmt::Display + FastWritable {}

impl<T: Template> Markup for T {}

pub(crate) fn html(template: &dyn Markup) -> Result<Html, RenderError> {
    render_presized(&|to| template.write_into(to, NO_VALUES))
}

/// Renders a fragment preceded by a `<title>`, which htmx applies to the document.
pub(crate) fn render_with_title(title: &str, part: &dyn Markup) -> Result<Html, RenderError> {
    render_presized(&|to| {
        to.write_str("<title>")?;
        escape::Html.write_escaped_str(&mut *to, title)?;
        to.write_str(" · hyperion-vault</title>")?;
        part.write_into(to, NO_VALUES)
    })
}

/// Renders twice, first to measure the length, so that a large page takes no more memory than its size.
fn render_presized(write: &dyn Fn(&mut dyn fmt::Write) -> askama::Result<()>) -> Result<Html, RenderError> {
    let mut length = Length(0);
    write(&mut LineJoiner::new(&mut length))?;
    let mut text = SecretBuffer::<String>::with_capacity(length.0);
    write(&mut LineJoiner::new(&mut text))?;
    Ok(Html(text.finish()))
}

struct Length(usize);

impl fmt::Write for Length {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 += text.len();
        Ok(())
    }
}
