//! The listen addresses of the API and of the plain HTTP listeners.

use hyperion_vault_core::host_port::{self, HostPort};
use hyperion_vault_http::listen::Listen;

use super::environment::Environment;
use super::error::quote;
use super::settings_table::{API_LISTEN, API_PORT, Setting};

pub(super) fn read_listen(env: &mut Environment) -> Listen {
    let port = u16::try_from(env.number(&API_PORT)).unwrap_or_default();
    let address = env.parse(&API_LISTEN, |text| {
        text.parse::<HostPort>().map_err(|error| format!("{} {error}", quote(text)))
    });
    let Some(HostPort { host, port: listen_port }) = address else { return Listen::EveryInterface { port } };
    if env.is_set(&API_PORT) && listen_port != port {
        env.reject(&API_LISTEN, format!("specifies a different port from {}; set only one", API_PORT.name));
    }
    Listen::Address { host, port: listen_port }
}

pub(super) fn read_plain_listen(env: &mut Environment, setting: &Setting, api: &Listen) -> Option<Listen> {
    let listen = env.parse(setting, |text| match text.parse() {
        Ok(port) => Ok(Listen::EveryInterface { port }),
        Err(_) => match text.parse() {
            Ok(HostPort { host, port }) => Ok(Listen::Address { host, port }),
            Err(error) => Err(format!("{} {error}, or only a port", quote(text))),
        },
    })?;
    if port_of(&listen) == port_of(api) && port_of(api) != 0 {
        env.reject(setting, "has the port of the API; choose another");
    }
    Some(listen)
}

fn port_of(listen: &Listen) -> u16 {
    let (Listen::EveryInterface { port } | Listen::Address { port, .. }) = listen;
    *port
}

/// Returns whether the address is `localhost` or a loopback IP. Does not resolve names.
pub(crate) fn is_loopback(listen: &Listen) -> bool {
    let Listen::Address { host, .. } = listen else { return false };
    host_port::is_loopback(host)
}
