//! Disk usage and write statistics of the storage.

/// Statistics at one moment, for metrics and for the status of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Journal files in use, as allocated.
    pub journal_bytes: u64,
    /// Journal files that are empty and ready for use.
    pub journal_spare_bytes: u64,
    pub segment_bytes: u64,
    pub segment_count: u64,
    /// The part of `segment_bytes` that deleted entries occupy.
    pub segment_dead_bytes: u64,
    /// Sealed runs, each of which needs some memory.
    pub run_count: u64,
    /// Entries of runs that were too small for a segment.
    pub leftover_bytes: u64,
    /// Free space on the disk of the data directory.
    pub disk_free_bytes: u64,
    /// Bytes written to the journal since the start, with framing and with zeros that are written ahead.
    pub journal_bytes_written: u64,
    /// Bytes written to segments and leftovers since the start. The sum of this value and `journal_bytes_written`,
    /// divided by the appended bytes, is the write amplification.
    pub sealed_bytes_written: u64,
    /// The part of `sealed_bytes_written` that was copied from other segments or leftovers.
    pub rewritten_bytes: u64,
    /// Raft groups with stored state.
    pub group_count: u64,
    /// Raft groups with damaged or missing entries that were not reset since then.
    pub damaged_group_count: u64,
    /// Bytes read by the scrub since the start.
    pub scrubbed_bytes: u64,
    /// Complete passes of the scrub since the start.
    pub scrub_passes: u64,
    /// Bytes read in the current pass of the scrub, or in the last one. A complete pass reads about the size of the
    /// journal, the segments and the leftovers.
    pub scrub_pass_bytes: u64,
    /// How often damage to a group was found since the start.
    pub damage_found_count: u64,
}

impl Usage {
    /// Publishes the statistics as metrics.
    pub(crate) fn publish(&self) {
        #[expect(
            clippy::cast_precision_loss,
            reason = "a gauge is a picture, not an account"
        )]
        let gauge = |name: &'static str, value: u64| metrics::gauge!(name).set(value as f64);
        gauge("flotilla_storage_journal_bytes", self.journal_bytes);
        gauge(
            "flotilla_storage_journal_spare_bytes",
            self.journal_spare_bytes,
        );
        gauge("flotilla_storage_segment_bytes", self.segment_bytes);
        gauge("flotilla_storage_segments", self.segment_count);
        gauge("flotilla_storage_runs", self.run_count);
        gauge("flotilla_storage_leftover_bytes", self.leftover_bytes);
        gauge("flotilla_storage_disk_free_bytes", self.disk_free_bytes);
        gauge("flotilla_storage_groups", self.group_count);
        gauge("flotilla_storage_damaged_groups", self.damaged_group_count);
        metrics::counter!("flotilla_storage_rewritten_bytes_total").absolute(self.rewritten_bytes);
        metrics::counter!("flotilla_storage_scrubbed_bytes_total").absolute(self.scrubbed_bytes);
        metrics::counter!("flotilla_storage_scrub_passes_total").absolute(self.scrub_passes);
        metrics::counter!("flotilla_storage_damage_found_total").absolute(self.damage_found_count);
        metrics::counter!("flotilla_storage_journal_written_bytes_total")
            .absolute(self.journal_bytes_written);
        metrics::counter!("flotilla_storage_sealed_written_bytes_total")
            .absolute(self.sealed_bytes_written);
    }
}
