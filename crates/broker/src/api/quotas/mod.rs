//! The `Quotas` service. [`crate::core::quotas`] enforces what it sets.

mod messages;
mod service;
mod usage;

pub(crate) use messages::{Idle, read_quotas, write_quota};
pub(crate) use service::QuotaService;
