//! Tests of statement splitting and substitution.

use super::*;
use crate::accounts::Dialect::{MySql, Postgres};
use crate::accounts::StatementError;

fn render(dialect: Dialect, template: &str, name: &str) -> Result<Vec<String>, String> {
    let name = DatabaseIdentifier::parse(name).unwrap();
    let values = Values {
        name: &name,
        password: Some("secret"),
        password_hash: Some("HASH"),
        expires_at: Some(Timestamp::from_unix_ms(86_400_999)),
    };
    let statements = Statements::parse(dialect, &[template.to_owned()]).unwrap();
    let rendered = statements.render(dialect, values).map_err(|error| error.detail)?;
    Ok(rendered.iter().map(|one| one.sql.split_whitespace().collect::<Vec<_>>().join(" ")).collect())
}

#[test]
fn splits_only_at_unquoted_semicolons() {
    let sql = r#"BEGIN; a ';' ";" E'\';' $x$;$$;$x$; -- it's;
        b /* ; /* ' */ ; */ $1 c$d$;; COMMIT"#;
    assert_eq!(render(Postgres, sql, "n").unwrap(), [r#"a ';' ";" E'\';' $x$;$$;$x$"#, "b $1 c$d$"]);
    let sql = "a '\\';' `;` # it's;\n; b 1--1; /*!1 c; */ -- ';";
    assert_eq!(render(MySql, sql, "n").unwrap(), ["a '\\';' `;`", "b 1--1", "/*!1 c; */"]);
    for encoded in [r#"["a; b", "c"]"#, "YTsgYjsgYw==", "WyJhIiwgImI7IGMiXQ=="] {
        assert_eq!(render(Postgres, encoded, "n").unwrap(), ["a", "b", "c"]);
    }
}

#[test]
fn rejects_invalid_templates() {
    let error = |sql: &str| Statements::parse(Postgres, &[sql.to_owned()]).err();
    for unclosed in ["a 'b", "a \"b", "a $$b", "a /* /* */"] {
        assert_eq!(error(unclosed), Some(StatementError::Unclosed));
    }
    assert_eq!(error(&"a;".repeat(257)), Some(StatementError::TooLong));
    assert_eq!(error("a\0"), Some(StatementError::Nul));
}

#[test]
fn escapes_names_for_their_context() {
    let name = r#"a'"`\;"#;
    for (dialect, template, expected) in [
        (Postgres, r#"x "{{name}}_s" '{{username}}'"#, r#"x "a'""`\;_s" 'a''"`\;'"#),
        (Postgres, "x E'{{name}}' {{name}} -- {{name}}", r#"x E'a''"`\\;' "a'""`\;""#),
        (Postgres, r#"DO $$ x "{{name}}"; '{{name}}' $$"#, r#"DO $$ x "a'""`\;"; 'a''"`\;' $$"#),
        (
            Postgres,
            "x '{{expiration}}' {{expiration}}",
            "x '1970-01-02 00:00:00+0000' '1970-01-02 00:00:00+0000'",
        ),
        (MySql, "x '{{name}}'@'%' `{{name}}` {{name}}", r#"x 'a''"`\\;'@'%' `a'"``\;` `a'"``\;`"#),
    ] {
        assert_eq!(render(dialect, template, name).unwrap(), [expected]);
    }
    assert_eq!(render(Postgres, "x '{{name}}'", "{{password}}").unwrap(), ["x '{{password}}'"]);
}

#[test]
fn refuses_names_that_cannot_be_escaped() {
    for (dialect, template, name) in [
        (Postgres, r#"DO $$ BEGIN EXECUTE 'DROP ROLE "{{name}}"'; END $$"#, "a\"b"),
        (Postgres, r#"DO $$ x "{{name}}" $$"#, "a$$b"),
        (Postgres, "x $${{name}}$$", "a$"),
        (Postgres, "x s_{{name}}", "a b"),
        (Postgres, "x E'a'\n'{{name}}'", "a\\"),
        (Postgres, r#"x U&"{{name}}""#, "a\\0041"),
        (MySql, "PREPARE s FROM 'DROP USER `{{name}}`'", "a`b"),
        (MySql, "x /*!99999 '{{name}}' */", "a*/b"),
        (MySql, "GRANT ALL ON `{{name}}`.* TO x", "%"),
    ] {
        let error = render(dialect, template, name).unwrap_err();
        assert!(error.starts_with("statement 1: the username has characters"), "{template}: {error}");
        assert!(render(dialect, template, "plain_1").is_ok(), "{template}");
    }
}

#[test]
fn sends_a_hash_only_where_the_server_expects_one() {
    for (dialect, template, expected) in [
        (Postgres, "CREATE ROLE r password\n'{{password}}'", "CREATE ROLE r password 'HASH'"),
        (Postgres, "ALTER ROLE r PASSWORD {{password}}", "ALTER ROLE r PASSWORD 'HASH'"),
        (
            Postgres,
            "DO $$ EXECUTE 'x PASSWORD ''{{password}}''' $$",
            "DO $$ EXECUTE 'x PASSWORD ''HASH''' $$",
        ),
        (Postgres, "x OPTIONS (SET password '{{password}}')", "x OPTIONS (SET password 'secret')"),
        (Postgres, "SELECT f('{{password}}')", "SELECT f('secret')"),
        (MySql, "x IDENTIFIED BY \"{{password}}\" y", "x IDENTIFIED BY PASSWORD 'HASH' y"),
        (MySql, "SET PASSWORD FOR u = Password( '{{password}}' )", "SET PASSWORD FOR u = 'HASH'"),
        (MySql, "x VIA ed25519 USING PASSWORD('{{password}}')", "x VIA ed25519 USING PASSWORD('secret')"),
    ] {
        assert_eq!(render(dialect, template, "n").unwrap(), [expected]);
    }
}
