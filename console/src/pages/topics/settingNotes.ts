import type { SettingNotes } from '../../changes/Settings';

export const TOPIC_SETTINGS: SettingNotes = {
  retention_ms: { initial: '604800000', meaning: 'Age at which records are deleted.' },
  retention_bytes: {
    initial: '-1',
    meaning: 'Size of a partition above which its oldest records are deleted.',
  },
  local_retention_ms: { meaning: 'Age from which records are only in the archive.' },
  local_retention_bytes: {
    meaning: 'Size of a partition above which its oldest records are only in the archive.',
  },
  cleanup_policy: {
    initial: 'delete',
    meaning: 'delete removes old records. compact keeps the newest of each key.',
  },
  max_record_bytes: { initial: '1048576', meaning: 'Largest record: key, value and headers together.' },
  deduplication_window_ms: { initial: '600000', meaning: 'How long a repeated message id is recognised.' },
  timestamp_type: {
    initial: 'create_time',
    meaning: 'create_time is the time of the producer, log_append_time that of the node.',
  },
  scheduled_delay_min_ms: { initial: '300000', meaning: 'Shortest delay of a scheduled message.' },
  protected: { initial: 'false', meaning: 'If true, the topic cannot be deleted.' },
  visibility: { initial: 'private', meaning: 'A public topic accepts records only after it has a schema.' },
  schema_compatibility: {
    initial: 'backward',
    meaning: 'Rule for new versions of the schema: none, backward, forward or full.',
  },
  schema_references: { initial: 'true', meaning: 'Whether a new schema may contain $ref.' },
  min_cleanable_ratio: {
    initial: '0.5',
    meaning: 'Share of new records from which a partition is compacted.',
  },
  max_compaction_lag_ms: {
    initial: '-1',
    meaning: 'Time after which new records are compacted in any case.',
  },
  min_compaction_lag_ms: { initial: '0', meaning: 'Time for which compaction keeps all records.' },
  delete_retention_ms: {
    initial: '86400000',
    meaning: 'Time for which tombstones are kept after a compaction.',
  },
};
