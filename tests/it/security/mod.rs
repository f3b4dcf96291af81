//! Authentication, access rules, TLS and the audit log.

pub(crate) mod access;
mod audit;
mod cost;
mod owners;
mod quota_floods;
mod quotas;
mod teams;
mod tls;
pub(crate) mod tokens;
