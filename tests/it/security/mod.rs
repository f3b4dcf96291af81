//! Authentication, access rules, TLS and the audit log.

pub(crate) mod access;
mod audit;
mod connectors;
mod cost;
mod costly_input;
mod neighbours;
mod owners;
mod quota_floods;
mod quotas;
mod routine_changes;
mod teams;
mod text_and_files;
mod tls;
pub(crate) mod tokens;
