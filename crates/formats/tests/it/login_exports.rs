//! The CSV exports of Chrome and LastPass.

use hyperion_vault_formats::{Tool, Warning, import};
use serde_json::{Value, json};

use crate::texts;

const CHROME: &str = r#"name,url,username,password,note
shop.example,https://shop.example/,ada," a,""b ","one
two"
shop.example,https://shop.example/,,c,
,android://aGFzaA==@com.example.app/,ada,d
"#;
const LAST_PASS: &str = r#"url,username,password,totp,extra,name,grouping,fav
https://shop.example,ada,a&amp;b,SEED,note,Shop/EU,Work\Web,1
http://group,,,,,,Empty,0
http://,,pin,,,Door,(none),0
http://sn,,,,"NoteType:Server
Language:en-US
Hostname:db
Username:
Password:a:b
Notes:one
Password:old",Host,,0
http://sn,,,,"NoteType:SSH Key
Private Key:a
b:c",Key,,0
"#;

fn imported(tool: Tool, text: &str) -> Value {
    let export = import(tool, text.as_bytes()).unwrap();
    assert_eq!(export.skipped, []);
    export
        .secrets
        .iter()
        .map(|secret| (secret.path.as_str(), Value::from_iter(texts(&secret.fields))))
        .collect()
}

#[test]
fn chrome_logins_are_named_after_their_site() {
    let url = "https://shop.example/";
    let expected = json!({
        "shop.example": {"username": "ada", "password": " a,\"b ", "url": url, "notes": "one\ntwo"},
        "shop.example-2": {"password": "c", "url": url},
        "com.example.app": {"username": "ada", "password": "d", "url": "android://aGFzaA==@com.example.app/"},
    });
    assert_eq!(imported(Tool::Chrome, CHROME), expected);
}

#[test]
fn last_pass_keeps_folders_and_secure_notes() {
    let expected = json!({
        "Work/Web/Shop-EU": {"username": "ada", "password": "a&amp;b", "totp": "SEED", "url": "https://shop.example", "notes": "note"},
        "Door": {"password": "pin"},
        "Host": {"hostname": "db", "password": "a:b", "notes": "one\nPassword:old"},
        "Key": {"notes": "NoteType:SSH Key\nPrivate Key:a\nb:c"},
    });
    assert_eq!(imported(Tool::LastPass, LAST_PASS), expected);
}

#[test]
fn a_file_that_would_lose_data_is_refused() {
    for (tool, text, cause) in [
        (Tool::Chrome, LAST_PASS, "not a recognized export"),
        (Tool::LastPass, CHROME, "not a recognized export"),
        (Tool::Chrome, "name,url,username,password\na,b,c,pass,word", "line 2: the row has more cells"),
        (
            Tool::Chrome,
            "name,url,username,password\na,b,c,\"d\ne,f,g,h\n",
            "line 2: the closing \" is missing",
        ),
        (
            Tool::Bitwarden,
            "name,login_username,login_password\na,b,\"cut",
            "line 2: the closing \" is missing",
        ),
        (
            Tool::LastPass,
            "url,username,password,extra,name,grouping\na,b,c,one\ntwo,d,e",
            "line 2: the row has fewer cells",
        ),
    ] {
        let error = import(tool, text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn last_pass_flags_html_escapes() {
    let export = import(Tool::LastPass, LAST_PASS.as_bytes()).unwrap();
    let warnings = |index: usize| export.secrets[index].fields.get("password").unwrap().warnings().to_vec();
    assert_eq!([warnings(0), warnings(1)], [vec![Warning::HtmlEscape], vec![]]);
}
