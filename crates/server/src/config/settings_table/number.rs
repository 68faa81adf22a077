//! The values of numeric settings.

use super::Setting;

impl Setting {
    pub(in crate::config) fn is_duration(&self) -> bool {
        self.name.ends_with("_SECS")
    }

    /// Parses the value of a numeric setting, without checking its range. A duration gives its seconds.
    #[must_use]
    pub fn parse_number(&self, text: &str) -> Option<u64> {
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return text.parse().ok();
        }
        let duration = hyperion_vault_core::duration::parse_typed(text).ok()?;
        (self.is_duration() && text.trim() == text).then_some(duration.get())
    }
}
