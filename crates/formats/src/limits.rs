//! Size limits for input and output files.

/// Maximum input file size, in bytes.
pub const FILE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum number of entries in one map.
pub const ENTRIES_MAX: usize = 10_000;
/// Maximum key length, in bytes. Leaves space for quoting and escaping within YAML's 1,024-character key limit.
pub const KEY_BYTES_MAX: usize = 500;
/// Maximum nesting depth of JSON and YAML values.
pub(crate) const NESTING_LEVELS_MAX: usize = 32;
/// Maximum number of values in a JSON or YAML document, including nested values.
pub(crate) const VALUES_MAX: usize = 1_000_000;
/// Maximum number of documents in a YAML file.
pub(crate) const DOCUMENTS_MAX: usize = 10_000;
/// Maximum number of rows in a CSV file, excluding the header.
pub const ROWS_MAX: usize = 100_000;
/// Maximum number of columns in the header of a CSV file.
pub(crate) const COLUMNS_MAX: usize = 1_000;
/// Maximum number of fields in another tool's export, including skipped fields and items.
pub const EXPORT_FIELDS_MAX: usize = 250_000;
/// Maximum total size of YAML anchor and alias expansions, in bytes.
pub(crate) const ALIAS_BYTES_MAX: usize = FILE_BYTES_MAX;
/// Maximum line length in a Docker env-file: Go's `bufio.MaxScanTokenSize` minus the newline.
pub(crate) const DOCKER_LINE_BYTES_MAX: usize = 64 * 1024 - 1;
/// Maximum length of a Kubernetes Secret's name or key, in bytes.
pub(crate) const KUBERNETES_NAME_BYTES_MAX: usize = 253;
/// Maximum data size of a Kubernetes Secret (`MaxSecretSize`), in bytes.
pub(crate) const KUBERNETES_SECRET_BYTES_MAX: usize = 1024 * 1024;
