//! The governance layer of the use cases: projects and their owners, guided setup, the access record, reviews and people.

pub mod owners;
pub mod people;
pub mod projects;
pub mod record;
pub mod review;
pub mod setup;
