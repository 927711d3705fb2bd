//! Subcommands for operators: they inspect, back up and repair clusters and data directories, and manage credentials.

pub(crate) mod backup;
pub(crate) mod certs;
pub(crate) mod check;
pub(crate) mod config;
pub(crate) mod credentials;
pub(crate) mod doctor;
pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod init;
pub(crate) mod manual;
pub(crate) mod recover;
mod release;
pub(crate) mod report;
pub(crate) mod verify;
