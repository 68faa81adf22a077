//! The stylesheet, icons and scripts embedded in the binary.

use std::sync::LazyLock;

use xxhash_rust::xxh3::xxh3_64;

/// A static file whose name includes a hash of its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asset {
    /// Absolute URL path.
    pub path: String,
    pub content_type: &'static str,
    pub bytes: &'static [u8],
}

/// Asset names change with their content, so assets can be cached indefinitely.
pub const CACHE_CONTROL: &str = "public, max-age=31536000, immutable";

struct Assets {
    style: Asset,
    icons: Asset,
    mark: Asset,
    page: Asset,
    /// `dist/htmx.min.js` from the npm package of <https://htmx.org> 2.0.11. Its Zero-Clause BSD licence is in
    /// `assets/`.
    htmx: Asset,
}

const SVG: &str = "image/svg+xml";
const SCRIPT: &str = "text/javascript; charset=utf-8";

static ASSETS: LazyLock<Assets> = LazyLock::new(|| Assets {
    style: named("style", "css", "text/css; charset=utf-8", include_bytes!("../assets/style.css")),
    icons: named("icons", "svg", SVG, include_bytes!("../assets/icons.svg")),
    mark: named("mark", "svg", SVG, include_bytes!("../assets/mark.svg")),
    page: named("page", "js", SCRIPT, include_bytes!("../assets/page.js")),
    htmx: named("htmx", "js", SCRIPT, include_bytes!("../assets/htmx-2.0.11.min.js")),
});

fn named(stem: &str, extension: &str, content_type: &'static str, bytes: &'static [u8]) -> Asset {
    // 32 bits are enough for cache busting, and the icon URL can appear a hundred times in one page.
    let hash = xxh3_64(bytes) >> 32;
    Asset { path: format!("/ui/assets/{stem}-{hash:08x}.{extension}"), content_type, bytes }
}

pub fn all() -> impl Iterator<Item = &'static Asset> {
    let Assets { style, icons, mark, page, htmx } = &*ASSETS;
    [style, icons, mark, page, htmx].into_iter()
}

/// Looks up an asset by URL path.
#[must_use]
pub fn find(path: &str) -> Option<&'static Asset> {
    all().find(|asset| asset.path == path)
}

pub(crate) fn style() -> &'static str {
    &ASSETS.style.path
}

pub(crate) fn icons() -> &'static str {
    &ASSETS.icons.path
}

pub(crate) fn mark() -> &'static str {
    &ASSETS.mark.path
}

pub(crate) fn page_script() -> &'static str {
    &ASSETS.page.path
}

pub(crate) fn htmx() -> &'static str {
    &ASSETS.htmx.path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_found_by_its_name_and_no_other() {
        for asset in all() {
            assert_eq!(find(&asset.path), Some(asset));
        }
        assert_eq!(find("/ui/assets/style.css"), None);
    }

    #[test]
    fn the_name_changes_with_the_content() {
        assert_ne!(named("a", "css", "", b"a").path, named("a", "css", "", b"b").path);
    }
}
