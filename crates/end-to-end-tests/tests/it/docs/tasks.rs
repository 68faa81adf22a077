//! Runs the pages in `docs/tasks` as printed. Those on installing and backups are tested in `server_init`, and the upgrade in
//! `cluster::rolling_upgrade`.

mod connect_ci;
mod deploy_a_service;
mod give_access;
mod offboard_someone;
mod rotate_a_database_password;
mod run_and_change_variables;
mod set_up_single_sign_on;
