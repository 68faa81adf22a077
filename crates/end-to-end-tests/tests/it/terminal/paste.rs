//! Regression tests: a prompt read one line of a pasted key, and the shell ran the others.

use super::{read_value, run_piped, shell_in_pty, shell_line};
use crate::vault::Vault;

/// Runs a command, and checks that the shell gets the terminal back unchanged and without input.
fn answer(vault: &Vault, words: &[&str], replies: &[(&str, &str)]) -> String {
    let line = format!(
        r#"trap : INT; old=$(stty -g); TERM=xterm {}; echo "status $?"; read next; [ "$old" = "$(stty -g)" ] && echo "next: $next""#,
        shell_line(words)
    );
    let (_, screen) = shell_in_pty(vault, &line, &[replies, &[("status ", "typed")]].concat());
    assert!(screen.contains("next: typed") && !screen.contains("KeyLine"), "{screen}");
    assert!(screen.rfind("\x1b[?2004l") > screen.rfind("\x1b[?2004h"), "{screen}");
    screen
}

#[tokio::test]
async fn hidden_prompt_takes_a_whole_paste() {
    let vault = Vault::start(&[]);
    // Larger than the terminal's buffer.
    let key = format!("-----BEGIN KEY-----\r{}-----END KEY-----", "KeyLine\r".repeat(1_000));
    let marked = format!("\x1b[200~{key}\x1b[201~");
    let screen = answer(&vault, &["secret", "put", "a"], &[(": ", &marked), ("(again): ", &key)]);
    assert!(screen.contains("status 0"), "{screen}");
    assert_eq!(read_value(&vault, "a").await, key.replace('\r', "\n") + "\n");
}

#[tokio::test]
async fn confirmation_and_ctrl_c_discard_a_paste() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "kept");
    let screen = answer(&vault, &["secret", "delete", "a"], &[("to continue: ", "a\rKeyLine\rKeyLine")]);
    assert!(screen.contains("must be one line"), "{screen}");
    let screen = answer(&vault, &["secret", "put", "a"], &[(": ", "KeyLine\x03\rKeyLine")]);
    assert!(screen.contains("status 130"), "{screen}");
    assert_eq!(read_value(&vault, "a").await, "kept");
}
