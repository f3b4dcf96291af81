//! Quotas, and the principals against which topics are counted.
//!
//! The quota on partitions is checked here, so that concurrent requests cannot exceed it together. The nodes enforce the
//! other quotas.

mod body;
#[cfg(test)]
mod model_test;
mod on_behalf;
mod table;

pub(super) use body::{OnBehalfBody, QuotaUpdateBody, QuotasImage, read_principal};
pub use on_behalf::OnBehalf;
pub use table::{QuotaTable, QuotaUpdate};
