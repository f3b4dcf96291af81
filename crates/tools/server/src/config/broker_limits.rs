//! The settings of `broker`, without the connection limits.

use flotilla_broker::GroupExpiryPolicy;

use super::checked::Checked;
use super::memory::MemoryConfig;
use super::resolved::to_usize;
use super::settings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BrokerLimits {
    pub(crate) produce_bytes_in_flight_max: usize,
    pub(crate) retention_check_ms: u64,
    pub(crate) compaction_memory_bytes: usize,
    pub(crate) leader_balance_ms: Option<u64>,
    pub(crate) leader_balance_patience_ms: u64,
    pub(crate) moves_max: usize,
    pub(crate) group_expiry_ms: u64,
    pub(crate) group_expiry_policy: GroupExpiryPolicy,
    pub(crate) transactional_id_expiry_ms: u64,
    pub(crate) transaction_timeout_ms_max: u32,
}

impl BrokerLimits {
    pub(super) fn resolve(checked: &Checked, memory: &MemoryConfig) -> Self {
        Self {
            produce_bytes_in_flight_max: to_usize(memory.produce_bytes),
            retention_check_ms: checked.get(&settings::BROKER_RETENTION_CHECK_MS),
            compaction_memory_bytes: to_usize(memory.compaction_bytes),
            leader_balance_ms: checked.get(&settings::BROKER_LEADER_BALANCE_MS),
            leader_balance_patience_ms: checked.get(&settings::BROKER_LEADER_BALANCE_PATIENCE_MS),
            moves_max: to_usize(checked.get(&settings::BROKER_MOVES_MAX)),
            group_expiry_ms: checked.get(&settings::BROKER_GROUP_EXPIRY_MS),
            group_expiry_policy: match checked.get(&settings::BROKER_GROUP_EXPIRY_POLICY) {
                "unconditional" => GroupExpiryPolicy::Unconditional,
                _ => GroupExpiryPolicy::KeepUnread,
            },
            transactional_id_expiry_ms: checked.get(&settings::BROKER_TRANSACTIONAL_ID_EXPIRY_MS),
            transaction_timeout_ms_max: checked.get(&settings::BROKER_TRANSACTION_TIMEOUT_MS_MAX)
                as u32,
        }
    }
}
