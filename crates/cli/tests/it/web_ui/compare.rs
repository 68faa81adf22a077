//! Comparing environments.

use super::tab::Tab;
use super::{put, read_secret};
use crate::callers::token_with_permissions;
use crate::vault::Vault;

/// Returns the text of the table row for `name`, with one `|` before each side.
fn row(tab: &Tab, name: &str) -> String {
    let (_, rest) =
        tab.html.split_once(&format!(">{name}</a></th>")).unwrap_or_else(|| panic!("{}", tab.html));
    let cells = rest.split_once("</tr>").unwrap().0.replace("<td", "|<td");
    let texts = cells.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    texts.collect()
}

#[tokio::test]
async fn compares_several_environments() {
    let vault = Vault::start(&[]);
    for (name, value) in [("dev/db", "1"), ("test/db", "2"), ("prod/db", "1"), ("test/new", "n")] {
        put(&vault, name, value).await;
    }
    for side in ["dev", "test", "prod"] {
        put(&vault, &format!("{side}/same"), "s").await;
    }
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/compare?left=dev&right=test&also=prod&also=").await.lacks(">same</a>");
    assert_eq!(row(&tab, "db"), "|A|B|A");
    tab.press("copy_1_2=new", &[]).await;
    assert_eq!(row(&tab, "new"), "|missingCopy from test to dev: new|A|A");
    assert_eq!(read_secret(&vault, "prod/new").await, "n");

    // Regression test: secrets that were unreadable on one side were omitted, which looked like no differences.
    let rules = [("read", "dev/*"), ("update", "prod/db"), ("read", "prod/new")];
    let mut tab = Tab::new(&vault, &token_with_permissions(&vault, "dev", &rules).await).await;
    tab.open("/ui/compare?left=dev&right=prod")
        .await
        .shows("This comparison is incomplete")
        .lacks("Copy from");
    assert_eq!(
        ["db", "same", "new"].map(|name| row(&tab, name)),
        ["|A|no access", "|A|no access", "|missing|A"]
    );
    tab.open("/ui/compare?left=dev/db&right=prod/db").await.shows("is incomplete").lacks("No differences");
}
