/** For codes that do not read well as words. */
const TITLES: Record<string, string> = {
  'no-majority': 'This node reaches no majority',
  'node-down': 'Node down',
  leaderless: 'Partitions without a leader',
  'under-replicated': 'Partitions lack a replica',
  'validation-subject-deleted': 'Subject of a topic deleted',
  'internal-under-replicated': 'Internal data lacks a replica',
  'not-examined': 'Checks incomplete',
  'node-not-examined': 'Node not checked',
  'node-condition': 'Node needs an operator',
  'node-spare': 'Spare node',
  'group-lagging': 'Consumer group behind',
  'group-stopped': 'Consumer group stopped',
  'subscription-lagging': 'Subscription behind',
  'subscription-key-not-decoded': 'Filter reads encoded keys',
  'queue-leases-expire': 'Leases expire',
  'share-group-has-second-queue': 'Share group has a second queue',
  'connector-lagging': 'Connector behind',
  'service-lagging': 'Service behind',
  'connector-differs': 'Topics differ from their tables',
  'connector-slot-kept': 'Replication slot left behind',
  'slot-retains-log': 'Replication slot fills the database',
  'single-replica': 'Only one replica',
  'disk-filling': 'Disk fills up',
  'zone-majority': 'One zone has a majority',
};

export function findingTitle(code: string): string {
  return TITLES[code] ?? code.charAt(0).toUpperCase() + code.slice(1).replaceAll('-', ' ');
}
