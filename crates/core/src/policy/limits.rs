//! Size limits for policy documents.

/// Maximum size of a policy after base64 decoding.
pub const POLICY_BYTES_MAX: usize = 64 * 1_024;
/// Maximum number of paths per policy.
pub const POLICY_PATHS_MAX: usize = 512;
/// Maximum length of a rule path. Fits the longest name under the longest mount.
pub const POLICY_PATH_BYTES_MAX: usize = 1_024;
