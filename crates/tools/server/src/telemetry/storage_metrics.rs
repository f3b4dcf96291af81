//! Descriptions of the metrics that storage and replication record. They do not know when the recorder is installed.

use metrics::{describe_counter, describe_gauge, describe_histogram};

#[rustfmt::skip]
const GAUGES: [(&str, &str); 17] = [
    ("flotilla_raft_parked_replicas", "Replicas that are damaged or lost, and wait to be rebuilt"),
    ("flotilla_storage_damaged_groups", "Raft groups with damaged or missing entries"),
    ("flotilla_storage_dead_bytes", "Space that deleted entries still occupy in files that partitions share"),
    ("flotilla_storage_disk_free_bytes", "Free space on the volume with the data directory"),
    ("flotilla_storage_erasure_overdue_seconds", "By how much the erasure of deleted records exceeds storage.erase_within_ms"),
    ("flotilla_storage_groups", "Raft groups with stored state"),
    ("flotilla_storage_journal_bytes", "Size of the journal files in use"),
    ("flotilla_storage_journal_spare_bytes", "Size of the journal files that are ready for use"),
    ("flotilla_storage_leftover_bytes", "Size of the entries that were too few for a segment before format level 4"),
    ("flotilla_storage_runs", "Sealed runs of entries, each of which needs about 50 bytes of memory"),
    ("flotilla_storage_scrub_overdue_seconds", "By how much the current pass of the scrub exceeds storage.scrub_interval_ms"),
    ("flotilla_storage_sealing_failing_seconds", "For how long records cannot be moved from the journal to segments"),
    ("flotilla_storage_segment_bytes", "Size of all segments"),
    ("flotilla_storage_segments", "Number of segments"),
    ("flotilla_storage_slow_seconds", "For how long each write to the journal has been slow"),
    ("flotilla_storage_stalled_seconds", "For how long the current write to the journal has been waiting"),
    ("flotilla_storage_write_pressure", "0 if records are accepted, 1 if the journal is full, 2 if the disk is full"),
];

#[rustfmt::skip]
const COUNTERS: [(&str, &str); 8] = [
    ("flotilla_raft_snapshots_installed_total", "Raft snapshots that this node has received"),
    ("flotilla_storage_damage_found_total", "How often damaged data was found"),
    ("flotilla_storage_journal_written_bytes_total", "Bytes written to the journal"),
    ("flotilla_storage_rewritten_bytes_total", "Bytes of sealed entries that were copied to free space or to merge files"),
    ("flotilla_storage_scrub_passes_total", "Complete reads of all stored data"),
    ("flotilla_storage_scrubbed_bytes_total", "Bytes read to verify their checksums"),
    ("flotilla_storage_seal_failures_total", "Failed attempts to move records from the journal to segments"),
    ("flotilla_storage_sealed_written_bytes_total", "Bytes written to segments and leftovers"),
];

pub(super) fn describe() {
    for (name, help) in GAUGES {
        describe_gauge!(name, help);
    }
    for (name, help) in COUNTERS {
        describe_counter!(name, help);
    }
    describe_histogram!("flotilla_storage_seal_seconds", "Time to write one segment");
}
