//! The memory of a node, and the defaults that follow from it.

use super::checked::Checked;
use super::error::ConfigError;
use super::kind::Number;
use super::setting::Setting;
use super::settings;
use crate::limits::{GRPC_CONNECTIONS_MAX, NODE_MEMORY_BYTES_MIN};
use crate::machine_memory::MachineMemory;

const MIB: u64 = 1 << 20;
/// A port has by default one connection for this much memory. An idle connection takes about a tenth of it.
const BYTES_PER_CONNECTION: u64 = 128 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemoryConfig {
    pub(crate) limit_bytes: u64,
    /// The limit, less an amount for the sizes that are configured above their shares.
    pub(crate) shared_bytes: u64,
    pub(super) tail_cache_bytes: u64,
    pub(super) block_cache_bytes: u64,
    pub(super) journal_index_bytes: u64,
    pub(super) compaction_bytes: u64,
    pub(super) deduplication_bytes: u64,
    pub(super) produce_bytes: u64,
    pub(super) http_bodies_bytes: u64,
    /// Settings that can take the node beyond its limit.
    pub(super) warnings: Vec<String>,
}

impl MemoryConfig {
    pub(super) fn resolve(checked: &Checked) -> Result<Self, ConfigError> {
        Self::fit(checked, MachineMemory::read())
    }

    fn fit(checked: &Checked, machine: Option<MachineMemory>) -> Result<Self, ConfigError> {
        let key = settings::NODE_MEMORY_BYTES_MAX.key;
        let written = checked.optional(&settings::NODE_MEMORY_BYTES_MAX);
        let (limit_bytes, source) = match (written, &machine) {
            (Some(bytes), _) => (bytes, String::new()),
            (None, Some(machine)) => (
                machine.bytes,
                format!(" (from {})", machine.source.display()),
            ),
            (None, None) => (i64::MAX as u64, String::new()),
        };
        if limit_bytes < NODE_MEMORY_BYTES_MIN {
            let detail = format!(
                "is {limit_bytes}{source}, but a node needs {NODE_MEMORY_BYTES_MIN} bytes ({} MiB) to store and serve one \
                 record of the largest size: give it more memory",
                NODE_MEMORY_BYTES_MIN / MIB
            );
            return Err(ConfigError::Unfit { key, detail });
        }
        let mut warnings = Vec::new();
        if let Some(machine) = machine.filter(|machine| machine.bytes < limit_bytes) {
            warnings.push(format!(
                "{key} is {limit_bytes}, but {} allows only {} bytes: the kernel may kill the node under load",
                machine.source.display(),
                machine.bytes
            ));
        }
        let (mut excess, mut large) = (0_u64, Vec::new());
        let mut size = |setting: &Setting<Number>, default: u64| {
            let bytes = checked.optional(setting).unwrap_or(default);
            excess += bytes.saturating_sub(default);
            large.extend((bytes > default).then_some(setting.key));
            bytes
        };
        let share = |divisor: u64, mib_max: u64| (limit_bytes / divisor).min(mib_max * MIB);
        let (message_bytes, body_bytes) = (16 * MIB, checked.get(&settings::HTTP_BODY_BYTES_MAX));
        let mut config = Self {
            limit_bytes,
            shared_bytes: limit_bytes,
            tail_cache_bytes: size(&settings::STORAGE_TAIL_CACHE_BYTES, share(16, 64)),
            block_cache_bytes: size(&settings::STORAGE_BLOCK_CACHE_BYTES, share(64, 16)),
            journal_index_bytes: size(&settings::STORAGE_JOURNAL_INDEX_BYTES_MAX, share(64, 32)),
            compaction_bytes: size(&settings::BROKER_COMPACTION_MEMORY_BYTES, share(32, 128)),
            deduplication_bytes: size(
                &settings::BROKER_DEDUPLICATION_MEMORY_BYTES,
                share(4, 1 << 20),
            ),
            produce_bytes: size(
                &settings::BROKER_PRODUCE_BYTES_IN_FLIGHT_MAX,
                share(16, 256).max(message_bytes),
            ),
            http_bodies_bytes: size(
                &settings::HTTP_BODIES_BYTES_MAX,
                share(32, 128).max(body_bytes.min(128 * MIB)),
            ),
            warnings,
        };
        // Producers get half as much as message ids.
        excess += config.deduplication_bytes.saturating_sub(limit_bytes / 4) / 2;
        // The pools take about half of what is shared.
        config.shared_bytes = limit_bytes
            .saturating_sub(2 * excess)
            .max(NODE_MEMORY_BYTES_MIN);
        if excess > limit_bytes / 2 {
            config.warnings.push(format!(
                "the sizes of {} do not fit into {key}, which is {limit_bytes}: lower them, or remove them so that the node \
                 chooses them",
                large.join(" and ")
            ));
        }
        Ok(config)
    }

    /// The memory for the memtables of RocksDB.
    pub(super) fn memtables_bytes(&self, bytes_max: u64) -> u64 {
        (self.limit_bytes / 32).min(bytes_max)
    }

    /// The default limit of a port.
    pub(super) fn connections(&self, count_max: usize) -> usize {
        (self.limit_bytes / BYTES_PER_CONNECTION).min(count_max as u64) as usize
    }

    /// The limit of a port that has a setting for it.
    pub(super) fn connections_of(
        &self,
        checked: &Checked,
        setting: &Setting<Number>,
        count_max: usize,
    ) -> usize {
        let written = checked.optional(setting);
        written.map_or_else(|| self.connections(count_max), |count| count as usize)
    }

    pub(super) fn grpc_connections(&self, checked: &Checked) -> usize {
        self.connections_of(
            checked,
            &settings::BROKER_CONNECTIONS_MAX,
            GRPC_CONNECTIONS_MAX,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Origin, Value, Written};

    fn fit(machine_mib: u64, settings: &[(&str, u64)]) -> Result<MemoryConfig, ConfigError> {
        let mut written = Written::default();
        for (key, mib) in settings {
            let value = Value::Text((mib * MIB).to_string());
            written.set(key, value, Origin::Flag("set")).unwrap();
        }
        let machine = MachineMemory {
            bytes: machine_mib * MIB,
            source: "/sys/fs/cgroup/memory.max".into(),
        };
        MemoryConfig::fit(&Checked::check(written).unwrap(), Some(machine))
    }

    #[test]
    fn defaults_shrink_on_a_small_node_only() {
        let sizes =
            |config: MemoryConfig| [config.tail_cache_bytes / MIB, config.produce_bytes / MIB];
        assert_eq!(sizes(fit(4_096, &[]).unwrap()), [64, 256]);
        assert_eq!(sizes(fit(512, &[]).unwrap()), [32, 32]);
        assert_eq!(
            sizes(fit(4_096, &[("node.memory_bytes_max", 128)]).unwrap()),
            [8, 16]
        );
    }

    #[test]
    fn a_configured_size_is_kept_at_the_expense_of_the_pools() {
        let config = fit(512, &[("storage.tail_cache_bytes", 96)]).unwrap();
        assert_eq!(
            [config.tail_cache_bytes, config.shared_bytes],
            [96 * MIB, 384 * MIB]
        );
        assert_eq!(config.warnings, [""; 0]);
        let config = fit(512, &[("storage.tail_cache_bytes", 1_024)]).unwrap();
        assert!(
            config.warnings[0].contains("storage.tail_cache_bytes"),
            "{config:?}"
        );
    }

    #[test]
    fn too_little_memory_is_refused_with_its_source() {
        let refused = fit(100, &[]).unwrap_err().to_string();
        assert!(
            refused.contains("memory.max") && refused.contains("128 MiB"),
            "{refused}"
        );
    }
}
