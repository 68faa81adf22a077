//! Tests for parsing and validating settings.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use hyperion_vault_app::access::authentication::ReadAuth;
use hyperion_vault_core::client_address::ProxyTrust;
use hyperion_vault_http::tls::ClientAuth;

use super::*;

mod azure;
mod certificate;
mod cluster;
mod gcp;
mod keys;
mod platforms;

const NO_FILES: fn(&Path) -> io::Result<Zeroizing<Vec<u8>>> = |_| Err(io::ErrorKind::NotFound.into());

/// 32 bytes in base64.
const MASTER_KEY: &str = "AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM=";

/// Returns a minimal valid environment, extended with `vars`.
fn env(vars: &[(&str, &str)]) -> Vec<(OsString, OsString)> {
    let local = ("VAULT_KMS_MODE", "local");
    let has_mode = vars.iter().any(|(name, _)| *name == local.0);
    let vars = vars.iter().chain((!has_mode).then_some(&local));
    vars.map(|(name, value)| (name.into(), value.into())).collect()
}

fn read(vars: &[(&str, &str)]) -> (Settings, Vec<Warning>) {
    let read = Settings::from_env(env(vars).into_iter(), NO_FILES);
    read.unwrap_or_else(|errors| panic!("refused: {errors:?}"))
}

fn settings(vars: &[(&str, &str)]) -> Settings {
    read(vars).0
}

fn warnings(vars: &[(&str, &str)]) -> Vec<Warning> {
    read(vars).1
}

fn error_messages(vars: &[(&str, &str)]) -> Vec<String> {
    let rejected = Settings::from_env(env(vars).into_iter(), NO_FILES).err().expect("should be refused");
    rejected.iter().map(ToString::to_string).collect()
}

#[test]
fn applies_defaults() {
    let settings = settings(&[]);
    assert_eq!(settings.listen, Listen::EveryInterface { port: 8200 });
    assert_eq!((settings.idle_max.get(), &settings.tls), (75, &None));
    assert_eq!(settings.storage, Storage { state_file: "vault.redb".into() });
    assert_eq!(settings.keys.retries_max, 5);
    assert_eq!(settings.keys.data_key_cache_ttl.get(), 300);
    assert_eq!(settings.keys.data_key_cache_outage_ttl.get(), 0);
    assert!(settings.access.readers.is_empty());
    assert_eq!(settings.access.proxies, ProxyTrust::Nobody);
    assert_eq!(settings.access.read_auth, ReadAuth::Protected);
    assert_eq!(settings.hosts, AllowedHosts::default());
    assert!(settings.access.bootstrap_token.is_none());
    let lockout = settings.access.lockout;
    assert_eq!((lockout.failures_max, lockout.window.get(), lockout.lockout.get()), (5, 300, 900));
    let audit = AuditConfig {
        is_anchored: true,
        is_retention_unset: true,
        private_directories: vec![".".into()],
        ..AuditConfig::at("./audit/audit.jsonl")
    };
    assert_eq!(settings.audit, audit);
    assert_eq!(settings.workers.rotation_poll.get(), 15);
    let rewrap = settings.workers.rewrap;
    assert_eq!((rewrap.enabled, rewrap.poll.get(), rewrap.versions_per_sec_max), (false, 86_400, Some(10)));
    assert_eq!((settings.node.id, settings.node.peers.len()), (1, 0));
    assert_eq!(settings.node.read_consistency, None);
    assert_eq!(settings.node.feature_level_override, None);
    assert!(settings.peer_security.is_none());
    let log = Log { filter: "info,openraft=warn".into(), format: LogFormat::Text, otlp_endpoint: None };
    assert_eq!(settings.log, log);
}

#[test]
fn reports_all_errors_in_table_order() {
    let vars = [
        ("VAULT_ROTATION_POLL_SECS", "soon"),
        ("VAULT_API_PORT", "65536"),
        ("VAULT_ALLOWED_IPS", "10.0.0.0/8, 10.0.0.300"),
        ("VAULT_BOOTSTRAP_TOKEN", ""),
        ("VAULT_LOCAL_MASTER_KEY", "c2hvcnQ="),
        ("VAULT_KMS_MAX_RETRIES", "-1"),
    ];
    assert_eq!(
        error_messages(&vars),
        [
            "VAULT_API_PORT: \"65536\" is not a whole number from 0 to 65535",
            "VAULT_KMS_MAX_RETRIES: \"-1\" is not a whole number from 0 to 100",
            "VAULT_LOCAL_MASTER_KEY: must decode to 32 bytes, but decodes to 5",
            "VAULT_ALLOWED_IPS: \"10.0.0.300\" is neither an IP address nor a network in CIDR notation",
            "VAULT_BOOTSTRAP_TOKEN: is empty; give it a value or unset it",
            "VAULT_ROTATION_POLL_SECS: \"soon\" is not a whole number from 1 to 86400, or a duration such as \
             90s or 1h30m in that range",
        ]
    );
}

#[test]
fn enforces_hosts_on_loopback_or_when_listed() {
    let hosts = |vars: &[(&str, &str)]| {
        let AllowedHosts { names, are_enforced } = settings(vars).hosts;
        (names.join(" "), are_enforced)
    };
    let loopback = ("VAULT_API_LISTEN", "127.0.0.1:8200");
    let proxy = ("VAULT_TRUST_PROXY", "true");
    assert_eq!(hosts(&[loopback]), (String::new(), true));
    assert_eq!(hosts(&[loopback, proxy]), (String::new(), false), "clients use the proxy's names");
    assert_eq!(hosts(&[("VAULT_API_LISTEN", "Vault.internal:8200")]), ("vault.internal".to_owned(), false));
    let listed = ("VAULT_ALLOWED_HOSTS", " Vault.example.com., *.svc,");
    assert_eq!(hosts(&[proxy, listed]), ("vault.example.com *.svc".to_owned(), true));
    assert_eq!(hosts(&[("VAULT_ALLOWED_HOSTS", "")]), (String::new(), true));
    for invalid in ["https://vault.example.com", "vault.example.com:8200", "*", "a..b", "a.*.b", "ü.example"]
    {
        let rejected = error_messages(&[("VAULT_ALLOWED_HOSTS", invalid)]);
        assert_eq!(rejected, [format!("VAULT_ALLOWED_HOSTS: {invalid:?} is not a valid DNS name")]);
    }
}

#[test]
fn errors_are_short_single_lines() {
    let hostile = "a\nb\r\u{2028}".repeat(100);
    for setting in settings_table::TABLE {
        let rejected = Settings::from_env(env(&[(setting.name, &hostile)]).into_iter(), NO_FILES);
        for error in rejected.err().unwrap_or_default() {
            let line = error.to_string();
            assert!(!line.contains(['\n', '\r', '\u{2028}']), "{line:?}");
            assert!(line.chars().count() < 400, "{line:?}");
        }
    }
}

#[test]
fn errors_do_not_leak_secrets() {
    let not_utf8 = OsString::from_vec(b"s3cr3t\xff".to_vec());
    for setting in settings_table::TABLE.iter().filter(|setting| setting.is_secret()) {
        for value in
            ["s3cr3t".into(), "s3cr3t with blanks".into(), "s3cr3t".repeat(1_000).into(), not_utf8.clone()]
        {
            let mut vars = env(&[("VAULT_API_PORT", "x")]);
            vars.push((setting.name.into(), value));
            let errors = Settings::from_env(vars.into_iter(), NO_FILES).err().unwrap();
            assert!(errors.iter().all(|error| !error.to_string().contains("s3cr3t")), "{errors:?}");
        }
    }
}

#[test]
fn enforces_numeric_bounds() {
    for setting in settings_table::TABLE {
        let settings_table::Values::Number { min, max } = setting.values else { continue };
        let rejected = |value: String| {
            let errors = Settings::from_env(env(&[(setting.name, &value)]).into_iter(), NO_FILES).err();
            errors.is_some_and(|errors| errors.iter().any(|error| error.name == setting.name))
        };
        assert!(!rejected(min.to_string()) && !rejected(max.to_string()), "{}", setting.name);
        assert!(rejected((u128::from(max) + 1).to_string()), "{}", setting.name);
        assert!(min == 0 || rejected((min - 1).to_string()), "{}", setting.name);
        assert_eq!(
            rejected(format!("{}m{}s", max / 60, max % 60)),
            !setting.is_duration(),
            "{}",
            setting.name
        );
        for text in ["", "500ms", " 1", "+1", "-1", "1.0", "0x10"] {
            assert!(rejected(text.to_owned()), "{} = {text:?}", setting.name);
        }
    }
}

#[test]
fn accepts_only_listed_choices() {
    for setting in
        settings_table::TABLE.iter().filter(|setting| setting.name != settings_table::KMS_MODE.name)
    {
        let settings_table::Values::Words(words) = setting.values else { continue };
        for word in words {
            // Some choices require TLS or a backup destination.
            let tls = [("VAULT_TLS_CERT", "c"), ("VAULT_TLS_KEY", "k"), ("VAULT_TLS_CLIENT_CA", "a")];
            settings(&[&[(setting.name, *word), ("VAULT_BACKUP_DIR", "/backups")][..], &tls].concat());
        }
        assert_eq!(error_messages(&[(setting.name, "maybe")]).len(), 1, "{}", setting.name);
    }
}

/// Returns the valid settings without which the vault ignores a variable of a cloud's identity.
fn use_of_cloud(name: &str) -> Vec<(&'static str, &'static str)> {
    let google = ("VAULT_GCP_KMS_KEY", "projects/p/locations/global/keyRings/r/cryptoKeys/k");
    let azure = ("VAULT_AZURE_KEY", "https://a.vault.azure.net/keys/k");
    let id = "00000000-0000-0000-0000-000000000001";
    let application =
        [("AZURE_CLIENT_ID", id), ("AZURE_TENANT_ID", id), ("AZURE_FEDERATED_TOKEN_FILE", "token")];
    let vars = match name {
        "GOOGLE_APPLICATION_CREDENTIALS" | "GCE_METADATA_HOST" | "VAULT_GCP_SERVICE_ACCOUNT" => vec![google],
        "VAULT_GCP_STORAGE_ENDPOINT" => vec![("VAULT_BACKUP_GCS_URL", "gs://backups")],
        "AZURE_POD_IDENTITY_AUTHORITY_HOST" => vec![azure],
        _ if name.starts_with("AZURE_") || name == "VAULT_AZURE_CLIENT_SECRET_FILE" => {
            [&[azure], &application[..]].concat()
        }
        _ => Vec::new(),
    };
    settings(&vars);
    vars
}

#[test]
fn rejects_empty_values_except_lists() {
    for setting in settings_table::TABLE {
        let vars = [(setting.name, "")].into_iter().chain(use_of_cloud(setting.name));
        let rejected = Settings::from_env(env(&Vec::from_iter(vars)).into_iter(), NO_FILES).is_err();
        assert_eq!(rejected, !setting.values.may_be_empty(), "{}", setting.name);
    }
}

#[test]
fn parses_listen_address() {
    let address = |host: &str, port| Listen::Address { host: host.into(), port };
    assert_eq!(settings(&[("VAULT_API_LISTEN", "127.0.0.1:1")]).listen, address("127.0.0.1", 1));
    assert_eq!(
        settings(&[("VAULT_API_LISTEN", "[::1]:9"), ("VAULT_API_PORT", "9")]).listen,
        address("::1", 9)
    );
    assert_eq!(
        error_messages(&[("VAULT_API_LISTEN", "localhost:9"), ("VAULT_API_PORT", "8200")]),
        ["VAULT_API_LISTEN: specifies a different port from VAULT_API_PORT; set only one"]
    );
    assert_eq!(
        error_messages(&[("VAULT_API_LISTEN", "localhost")]),
        ["VAULT_API_LISTEN: \"localhost\" has no port; expected host:port"]
    );
}

#[test]
fn rejects_incomplete_tls_settings() {
    let (cert, key, ca) =
        (("VAULT_TLS_CERT", "c.pem"), ("VAULT_TLS_KEY", "k.pem"), ("VAULT_TLS_CLIENT_CA", "ca.pem"));
    let tls = settings(&[cert, key, ca]).tls.unwrap();
    assert_eq!(
        (tls.certificate, tls.key, tls.client_ca),
        ("c.pem".into(), "k.pem".into(), Some("ca.pem".into()))
    );
    assert_eq!(error_messages(&[cert]), ["VAULT_TLS_KEY: required when VAULT_TLS_CERT is set"]);
    assert_eq!(error_messages(&[key, ca]), ["VAULT_TLS_CERT: required when VAULT_TLS_KEY is set"]);
    assert_eq!(error_messages(&[ca]), ["VAULT_TLS_CLIENT_CA: needs VAULT_TLS_CERT and VAULT_TLS_KEY"]);
    let optional = ("VAULT_TLS_CLIENT_AUTH", "optional");
    assert_eq!(
        error_messages(&[optional]),
        ["VAULT_TLS_CLIENT_AUTH: needs VAULT_TLS_CERT and VAULT_TLS_KEY"]
    );
    assert_eq!(settings(&[cert, key, ca, optional]).tls.unwrap().client_auth, ClientAuth::Optional);
}

#[test]
fn warns_about_exposed_plain_http() {
    assert!(warnings(&[]).contains(&Warning::PlainHttp));
    for quiet in [
        [("VAULT_API_LISTEN", "127.0.0.1:8200"), ("VAULT_LOG", "info")],
        [("VAULT_API_LISTEN", "[::1]:8200"), ("VAULT_LOG", "info")],
        [("VAULT_API_LISTEN", "localhost:8200"), ("VAULT_LOG", "info")],
        [("VAULT_TLS_CERT", "c"), ("VAULT_TLS_KEY", "k")],
        [("VAULT_TRUST_PROXY", "true"), ("VAULT_TRUSTED_PROXIES", "10.0.0.1")],
    ] {
        assert!(!warnings(&quiet).contains(&Warning::PlainHttp), "{quiet:?}");
    }
}

#[test]
fn resolves_state_file_path() {
    let storage = |vars: &[_]| settings(vars).storage;
    let with_dir = storage(&[("VAULT_DATA_DIR", "/var/lib/vault")]);
    assert_eq!(with_dir.state_file, PathBuf::from("/var/lib/vault/vault.redb"));
    assert_eq!(with_dir.dir(), Path::new("/var/lib/vault"));

    let relative = storage(&[("VAULT_DATA_DIR", "/d"), ("VAULT_DB_PATH", "x/state.db")]);
    assert_eq!(relative.state_file, PathBuf::from("/d/x/state.db"));
    let absolute = storage(&[("VAULT_DATA_DIR", "/d"), ("VAULT_DB_PATH", "/e/state.db")]);
    assert_eq!(absolute.state_file, PathBuf::from("/e/state.db"));
    assert_eq!(storage(&[]).dir(), Path::new("."));
    assert_eq!(error_messages(&[("VAULT_DB_PATH", "..")]), ["VAULT_DB_PATH: must end in a file name"]);
}

#[test]
fn resolves_audit_log_path() {
    let path = |vars: &[_]| settings(vars).audit.path;
    assert_eq!(path(&[("VAULT_DATA_DIR", "/d")]), PathBuf::from("/d/audit/audit.jsonl"));
    assert_eq!(path(&[("VAULT_DB_PATH", "/e/v.redb")]), PathBuf::from("/e/audit/audit.jsonl"));
    assert_eq!(path(&[("VAULT_DATA_DIR", "/d"), ("VAULT_AUDIT_PATH", "/a.log")]), PathBuf::from("/a.log"));
}

#[test]
fn parses_proxy_trust() {
    let proxies = |vars: &[_]| settings(vars).access.proxies;
    assert_eq!(proxies(&[("VAULT_TRUST_PROXY", "true")]), ProxyTrust::Peer);
    let named = [("VAULT_TRUST_PROXY", "1"), ("VAULT_TRUSTED_PROXIES", "10.0.0.0/8")];
    let ProxyTrust::Proxies(list) = proxies(&named) else { panic!("expected a proxy list") };
    assert!(list.permits("10.1.2.3".parse().unwrap()) && !list.permits("11.0.0.1".parse().unwrap()));
    assert_eq!(proxies(&[("VAULT_TRUSTED_PROXIES", "10.0.0.0/8")]), ProxyTrust::Nobody);

    assert!(warnings(&[("VAULT_TRUST_PROXY", "true")]).contains(&Warning::EveryPeerIsProxy));
    assert!(warnings(&[("VAULT_TRUSTED_PROXIES", "::1")]).contains(&Warning::ProxiesWithoutTrust));
}

#[test]
fn validates_bootstrap_token() {
    let token = |text: &str| settings(&[("VAULT_BOOTSTRAP_TOKEN", text)]).access.bootstrap_token.unwrap();
    assert_eq!(token("0123456789abcdef").expose(), "0123456789abcdef");
    for text in ["two words", "naïve-and-long-enough", "tab\tbed-and-long-enough"] {
        assert_eq!(
            error_messages(&[("VAULT_BOOTSTRAP_TOKEN", text)]),
            ["VAULT_BOOTSTRAP_TOKEN: must contain only printable ASCII characters without spaces"]
        );
    }
    assert_eq!(
        error_messages(&[("VAULT_BOOTSTRAP_TOKEN", &"x".repeat(1_025))]),
        ["VAULT_BOOTSTRAP_TOKEN: is longer than 1024 bytes"]
    );
    assert!(
        warnings(&[("VAULT_BOOTSTRAP_TOKEN", "short")]).contains(&Warning::ShortBootstrapToken { bytes: 5 })
    );
    assert!(
        !warnings(&[("VAULT_BOOTSTRAP_TOKEN", "0123456789abcdef")])
            .iter()
            .any(|warning| matches!(warning, Warning::ShortBootstrapToken { .. }))
    );
}

#[test]
fn strips_trailing_newline_from_secret_file() {
    for (content, token) in [
        ("0123456789abcdef", "0123456789abcdef"),
        ("0123456789abcdef\n", "0123456789abcdef"),
        ("0123456789abcdef\r\n", "0123456789abcdef"),
    ] {
        let vars = env(&[("VAULT_BOOTSTRAP_TOKEN_FILE", "/run/token")]);
        let file = |path: &Path| {
            assert_eq!(path, Path::new("/run/token"));
            Ok(Zeroizing::new(content.as_bytes().to_vec()))
        };
        let (settings, _) = Settings::from_env(vars.into_iter(), file).unwrap_or_else(|e| panic!("{e:?}"));
        assert_eq!(settings.access.bootstrap_token.unwrap().expose(), token);
    }
}

/// Encodes `text` as UTF-8 and UTF-16 with a byte-order mark, as Notepad and PowerShell do.
fn with_bom(text: &str) -> [Vec<u8>; 2] {
    let with_bom = format!("\u{feff}{text}\r\n");
    [with_bom.as_bytes().to_vec(), with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

#[test]
fn decodes_secret_file_with_bom() {
    let vars = [("VAULT_BOOTSTRAP_TOKEN_FILE", "token"), ("VAULT_LOCAL_MASTER_KEY_FILE", "key")];
    for (token, key) in with_bom("0123456789abcdef").into_iter().zip(with_bom(MASTER_KEY)) {
        let file = |path: &Path| Ok(Zeroizing::new(if path == "key" { key.clone() } else { token.clone() }));
        let read = Settings::from_env(env(&vars).into_iter(), file);
        let (settings, _) = read.unwrap_or_else(|errors| panic!("{errors:?}"));
        assert_eq!(settings.access.bootstrap_token.unwrap().expose(), "0123456789abcdef");
        assert!(settings.keys.is_persistent());
    }
    let without_bom = with_bom("0123456789abcdef")[1][2..].to_vec();
    let file = |_: &Path| Ok(Zeroizing::new(without_bom.clone()));
    let rejected = Settings::from_env(env(&vars[..1]).into_iter(), file).err().unwrap();
    let expected = "VAULT_BOOTSTRAP_TOKEN_FILE: \"token\" has a NUL character on line 1, so it may be binary, or UTF-16 without a \
         byte-order mark: save it as UTF-8";
    assert_eq!(rejected[0].to_string(), expected);
}

#[test]
fn rejects_unusable_secret_file() {
    assert_eq!(
        error_messages(&[("VAULT_BOOTSTRAP_TOKEN_FILE", "/none")]),
        ["VAULT_BOOTSTRAP_TOKEN_FILE: can't read \"/none\": entity not found"]
    );
    assert_eq!(
        error_messages(&[("VAULT_LOCAL_MASTER_KEY_FILE", "/f"), ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)]),
        ["VAULT_LOCAL_MASTER_KEY_FILE: set together with VAULT_LOCAL_MASTER_KEY; set only one of them"]
    );
    let empty = Settings::from_env(env(&[("VAULT_BOOTSTRAP_TOKEN_FILE", "/f")]).into_iter(), |_| {
        Ok(Zeroizing::new(b"\n".to_vec()))
    });
    assert_eq!(
        empty.err().unwrap()[0].to_string(),
        "VAULT_BOOTSTRAP_TOKEN: is empty; give it a value or unset it"
    );
}

#[test]
fn limits_secret_file_size() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    std::fs::write(&path, vec![b'x'; SECRET_FILE_BYTES_MAX]).unwrap();
    assert_eq!(read_secret_file(&path).unwrap().len(), SECRET_FILE_BYTES_MAX);
    std::fs::write(&path, vec![b'x'; SECRET_FILE_BYTES_MAX + 1]).unwrap();
    assert_eq!(read_secret_file(&path).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
}

#[test]
fn warns_about_empty_allowlist() {
    assert!(warnings(&[("VAULT_ALLOWED_IPS", "")]).contains(&Warning::EmptyAllowlist));
    let (settings, warnings) = read(&[("VAULT_ALLOWED_IPS", "127.0.0.1,::1,10.0.0.0/8")]);
    assert!(!warnings.contains(&Warning::EmptyAllowlist));
    assert!(settings.access.readers.permits("10.9.8.7".parse().unwrap()));
}

#[test]
fn suggests_closest_setting_name() {
    for (name, nearest) in [
        ("VAULT_ALOWED_IPS", "VAULT_ALLOWED_IPS"),
        ("VAULT_BOOTSTRAP_TOKE", "VAULT_BOOTSTRAP_TOKEN"),
        ("VAULT_API_PROT", "VAULT_API_PORT"),
        ("VAULT_LOG_FORMAT_FILE", "VAULT_LOG_FORMAT"),
    ] {
        let unknown = Warning::UnknownSetting { name: name.into(), nearest };
        assert!(warnings(&[(name, "x")]).contains(&unknown), "{name}");
        assert_eq!(unknown.to_string(), format!("{name}: unknown setting, ignored; did you mean {nearest}?"));
    }
    let client_vars = [("VAULT_ADDR", "http://127.0.0.1:8200"), ("VAULT_TOKEN", "c")];
    let others = [&client_vars[..], &[("PATH", "/bin"), ("NODE_NAME", "a"), ("MY_VAULT_X", "b")]].concat();
    let others = warnings(&others);
    assert!(others.iter().all(|warning| !matches!(warning, Warning::UnknownSetting { .. })));
}

#[test]
fn rejects_invalid_log_filter() {
    assert_eq!(
        settings(&[("VAULT_LOG", "warn,hyperion_vault_raft=debug")]).log.filter,
        "warn,hyperion_vault_raft=debug"
    );
    assert_eq!(settings(&[("VAULT_LOG_FORMAT", "json")]).log.format, LogFormat::Json);
    let rejected = error_messages(&[("VAULT_LOG", "info,=,x=loud")]);
    assert!(rejected[0].starts_with("VAULT_LOG: "), "{rejected:?}");
}

#[test]
fn settings_documentation_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/settings.md");
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        written == settings_table::document(),
        "docs/reference/settings.md is out of date: run `cargo xtask fix`"
    );
}

#[test]
fn table_entries_are_unique_and_well_formed() {
    for (at, setting) in settings_table::TABLE.iter().enumerate() {
        assert!(
            settings_table::TABLE[at + 1..].iter().all(|other| other.name != setting.name),
            "{}",
            setting.name
        );
        assert!(!setting.doc.contains(['|', '\n']) && setting.doc.ends_with('.'), "{}", setting.name);
    }
}

#[test]
fn validates_otlp_endpoint() {
    let address = "https://collector.example:4318/otlp";
    assert_eq!(settings(&[("VAULT_OTLP_ENDPOINT", address)]).log.otlp_endpoint.as_deref(), Some(address));
    for invalid in ["collector:4318", "ftp://collector", "http://", "http://collector/?key=hidden"] {
        assert_eq!(error_messages(&[("VAULT_OTLP_ENDPOINT", invalid)]).len(), 1, "{invalid}");
    }
    let rejected = error_messages(&[("VAULT_OTLP_ENDPOINT", "http://vault:hidden@collector:4318")]);
    assert!(
        rejected[0].contains("OTEL_EXPORTER_OTLP_HEADERS") && !rejected[0].contains("hidden"),
        "{rejected:?}"
    );
}

#[test]
fn ca_listener_is_off_unless_it_has_a_port_of_its_own() {
    assert_eq!(settings(&[]).ca_listen, None);
    assert_eq!(
        settings(&[("VAULT_CA_LISTEN", "8280")]).ca_listen,
        Some(Listen::EveryInterface { port: 8280 })
    );
    assert_eq!(
        error_messages(&[("VAULT_CA_LISTEN", "localhost:8200")]),
        ["VAULT_CA_LISTEN: has the port of the API; choose another"]
    );
    assert_eq!(
        error_messages(&[("VAULT_CA_LISTEN", "true")]),
        ["VAULT_CA_LISTEN: \"true\" has no port; expected host:port, or only a port"]
    );
}
