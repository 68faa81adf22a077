//! ACME with a scripted client and network. Real clients run in `vault-client-tests`.

mod accounts;
mod challenges;
mod client;
mod limits;
mod orders;
mod site;
