//! Backups, key upkeep, cluster time, problems and notifications.

mod backup_schedule;
mod key_sample;
mod notifications;
mod problems;
mod rewrap;
mod rewrap_requests;
mod settle_time;
