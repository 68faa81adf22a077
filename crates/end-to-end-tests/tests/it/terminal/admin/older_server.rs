//! A server that lacks a route is refused with the advice to upgrade it, and nothing changes.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use super::{Cli, start};
use crate::vault::Vault;

/// Routes that some earlier release lacks. With another spelling, the server treats them as such a release does.
const NEWER_ROUTES: [&str; 5] =
    ["/access-requests", "/request-rules", "/end-access", "/admin/projects", "/people/invite"];

/// Returns the address of a proxy that makes the server answer like an earlier release.
fn start_proxy(vault: &Vault) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let older = format!("http://{}", listener.local_addr().unwrap());
    let address = vault.address().to_owned();
    let accept = move || listener.incoming().flatten().for_each(|client| serve(client, &address));
    thread::Builder::new().spawn(accept).unwrap();
    older
}

/// Passes one request on.
fn serve(mut client: TcpStream, vault: &str) {
    let mut reader = BufReader::new(&client);
    let head =
        Vec::from_iter((&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).unwrap();
    let mut server = TcpStream::connect(vault).unwrap();
    let head = NEWER_ROUTES.iter().fold(head.join("\r\n"), |head, route| head.replace(route, "/unknown"));
    write!(server, "{head}\r\nconnection: close\r\n\r\n").unwrap();
    server.write_all(&body).unwrap();
    io::copy(&mut server, &mut client).unwrap();
}

#[test]
fn commands_ask_for_an_upgrade_and_change_nothing() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("project create shop -e prod");
    admin.save(".env", "KEY=value\n");
    let state = || ["secret list", "role list", "auth list"].map(|line| admin.json(line));
    let before = state();
    let older = start_proxy(&vault);
    for line in [
        "init --name blog --yes",
        "project create blog -e dev",
        "env create dev --in shop",
        "user invite bob --role admin",
        "user invite bob --in shop --write prod",
        "project requests shop -e prod --on",
        "access request shop --read prod --reason INC-7 --wait",
        "access approve 0123456789abcdef",
    ] {
        admin.expect(&format!("{line} --address {older}"), 1, "upgrade all of its nodes");
    }
    assert_eq!(state(), before);
    assert!(!vault.home().join(".hyperion-vault.toml").exists());
    for line in ["status", "cluster status", "backup before.jsonl"] {
        admin.ok(&format!("{line} --address {older}"));
    }
}
