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
    style: hashed_asset("style", "css", "text/css; charset=utf-8", include_bytes!("../assets/style.css")),
    icons: hashed_asset("icons", "svg", SVG, include_bytes!("../assets/icons.svg")),
    mark: hashed_asset("mark", "svg", SVG, include_bytes!("../assets/mark.svg")),
    page: hashed_asset("page", "js", SCRIPT, include_bytes!("../assets/page.js")),
    htmx: hashed_asset("htmx", "js", SCRIPT, include_bytes!("../assets/htmx-2.0.11.min.js")),
});

fn hashed_asset(stem: &str, extension: &str, content_type: &'static str, bytes: &'static [u8]) -> Asset {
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
    fn finds_assets_by_hashed_path() {
        for asset in all() {
            assert_eq!(find(&asset.path), Some(asset));
        }
        assert_eq!(find("/ui/assets/style.css"), None);
    }

    #[test]
    fn path_changes_with_content() {
        assert_ne!(hashed_asset("a", "css", "", b"a").path, hashed_asset("a", "css", "", b"b").path);
    }
}
