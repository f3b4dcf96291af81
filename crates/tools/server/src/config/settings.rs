//! All settings, in the order in which they are printed.
//!
//! A key is `section.name`. In a file it is `name` in the table `section`. The environment variable is
//! `FLOTILLA_SECTION_NAME`. On the command line, `--set key=value` sets any key.

use super::auth::Issuers;
use super::console;
use super::hosts::HostsOrOff;
use super::kind::{
    Address, Choice, FilePath, FilePathOrOff, HostPortsOrOff, LogFilter, NODE_ID as NODE_ID_KIND,
    NetworksOrOff, Nodes, Number, NumberOrOff, OptionalPort, OriginsOrOff, Switch, Text, UrlOrOff,
    ZoneOrOff,
};
use super::setting::{AnySetting, Setting, in_effect, settings, variable};
use super::to_toml::ToToml;
use crate::limits::GRPC_HANDSHAKE_TIMEOUT_MS;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const TIB: u64 = 1 << 40;
/// Upper limit of most times.
const HOUR_MS: u64 = 3_600_000;

/// The settings that most operators change. All others are advanced.
pub(crate) const COMMON: &[&str] = &[
    "node.id",
    "node.data_dir",
    "cluster.name",
    "cluster.nodes",
    "cluster.join",
    "listen.host",
    "advertise.client",
    "auth.enabled",
    "auth.issuers",
    "tls.certificate_file",
    "tls.key_file",
    "tls.ca_file",
];

/// Keys of earlier releases that are still accepted, with their current names.
const RENAMED: &[(&str, &str)] = &[
    ("doors.publish_limit_ms", "gateway.publish_limit_ms"),
    ("doors.write_stall_ms", "gateway.write_stall_ms"),
];

/// The setting with this key. Keys of earlier releases are accepted.
pub(crate) fn find(key: &str) -> Option<&'static dyn AnySetting> {
    let renamed = RENAMED.iter().find(|(former, _)| *former == key);
    let key = renamed.map_or(key, |(_, current)| current);
    ALL.iter().copied().find(|setting| setting.key() == key)
}

/// The setting that this environment variable sets.
pub(crate) fn find_by_variable(name: &str) -> Option<&'static dyn AnySetting> {
    let former = RENAMED.iter().find(|(former, _)| variable(former) == name);
    match former {
        Some((_, current)) => find(current),
        None => ALL
            .iter()
            .copied()
            .find(|setting| setting.variable() == name),
    }
}

settings! {
    NODE_ID: Number = NODE_ID_KIND, "node.id", default Some(&"1"),
        "Number of this node. It must be unique in the cluster and is permanently bound to the data directory. A \
         node that has lost its data directory keeps its number, and is rebuilt from the other nodes.";
    NODE_DATA_DIR: FilePath = FilePath, "node.data_dir", default Some(&"./data"),
        "Directory for all persistent data of this node. It is created if it does not exist. Only one process at a \
         time can use it.";
    NODE_ZONE: ZoneOrOff = ZoneOrOff, "node.zone", default Some(&"off"),
        "Zone or rack of this node. With three or more zones, replicas are placed so that the loss of one zone stops \
         no writes. Kafka's clients see it as the rack. After a change, run `flotilla cluster rebalance`.";
    NODE_READY_FILE: FilePathOrOff = FilePathOrOff, "node.ready_file", default Some(&"off"),
        "File whose modification time the node updates every second while it is ready. It is for health checks that \
         cannot call /readyz, such as that of the container image. Its contents are not changed.";
    NODE_MEMORY_BYTES_MAX: Number = Number::bytes(0, 1_024 * TIB), "node.memory_bytes_max", default None,
        resolved |config| config.memory.limit_bytes,
        "Memory that the node may use, at least 134217728 (128 MiB). By default the limit of its cgroup, or else the memory \
         of the machine. Caches, buffers and connection limits are sized from it. Set it if the node shares a machine.";
    NODE_WORKER_THREADS: Number = Number::count(1, 1_024), "node.worker_threads", default None,
        resolved |config| config.runtime.worker_threads,
        "Number of threads that process requests. By default the number of CPU cores minus one, but at least 1. \
         The journal and the sealer have threads of their own.";
    NODE_BLOCKING_THREADS_MAX: Number = Number::count(4, 1_024), "node.blocking_threads_max",
        default Some(&"64"),
        "Maximum number of threads for blocking disk operations of requests. Threads are started on demand and end \
         when they are idle.";
    NODE_DRAIN_LIMIT_MS: Number = Number::milliseconds(0, HOUR_MS), "node.drain_limit_ms",
        default Some(&"5000"),
        "Time limit for requests in progress when the node stops.";
    NODE_HANDOVER_LIMIT_MS: Number = Number::milliseconds(0, HOUR_MS), "node.handover_limit_ms",
        default Some(&"3000"),
        "Time limit for each leadership transfer when the node stops. If a leadership is not transferred, the \
         other nodes elect a new leader after an election timeout.";

    CLUSTER_NAME: Text = Text { what: "a name that is not empty" }, "cluster.name",
        default Some(&"flotilla"),
        "Name of the cluster. Nodes with different cluster names refuse to connect to each other, and so do \
         separately formed clusters with the same name. A data directory belongs to one cluster permanently.";
    CLUSTER_NODES: Nodes = Nodes, "cluster.nodes", default None,
        resolved |config| config.cluster.nodes,
        "Initial nodes of the cluster, including this one. The list must be the same on all of them. By default \
         the cluster consists of this node only. `peer` is the address for other nodes, `client` the address for \
         clients (by default the host of `peer`).";

    CLUSTER_JOIN: HostPortsOrOff = HostPortsOrOff, "cluster.join", default Some(&"off"),
        "Peer addresses of nodes in a running cluster that this node joins. One reachable node is enough, and the \
         setting has no effect after the node has joined. The node stores no replicas until `flotilla cluster \
         add-node`. It cannot be combined with other nodes in cluster.nodes.";

    LISTEN_HOST: Text = Text { what: "a host name or an IP address" }, "listen.host",
        default Some(&"127.0.0.1"),
        "Network interface for all listen addresses without a host. With the default, the node accepts connections \
         from this machine only. 0.0.0.0 accepts connections on all interfaces, and is the default in the image.";
    LISTEN_CLIENT: Address = Address, "listen.client", default Some(&"7400"),
        resolved |config| config.listen.client,
        "Listen address of the gRPC port for clients.";
    LISTEN_PEER: Address = Address, "listen.peer", default Some(&"7401"),
        resolved |config| config.listen.peer,
        "Listen address of the port for other nodes. Clients do not use this port. If a specific IP address is \
         set, it is also the source address of connections to other nodes.";
    LISTEN_HTTP: Address = Address, "listen.http", default Some(&"7402"),
        resolved |config| config.listen.http,
        "Listen address of the HTTP port: publish and read records, manage topics, metrics and health.";
    LISTEN_TEXT: Address = Address, "listen.text", default Some(&"7403"),
        resolved |config| config.listen.text,
        "Listen address of the text protocol.";
    LISTEN_CONNECT: OptionalPort = OptionalPort, "listen.connect", default Some(&"off"),
        resolved |config| config.listen.printed(&LISTEN_CONNECT, &config.listen.connect),
        "Listen address of Kafka Connect's REST interface, which manages the connectors. The port is 8083 if only a host \
         is set. The http settings also apply to this port.";
    LISTEN_REGISTRY: OptionalPort = OptionalPort, "listen.registry", default Some(&"off"),
        resolved |config| config.listen.printed(&LISTEN_REGISTRY, &config.listen.registry),
        "Listen address of the schema registry's REST interface, for Confluent's serializers and tools. The port is 8081 if \
         only a host is set. auto is that port, unless it is in use: then the node starts without it, and logs a warning. \
         The image uses auto. The http settings also apply to this port.";

    LISTEN_KAFKA: OptionalPort = OptionalPort, "listen.kafka", default Some(&"off"),
        resolved |config| config.listen.printed(&LISTEN_KAFKA, &config.listen.kafka),
        "Listen address of the port for Kafka's clients. The port is 9092 if only a host is set. auto is that port, \
         unless it is in use: then the node starts without it, and logs a warning. The image and the package use auto.";
    LISTEN_KAFKA_EXTERNAL: OptionalPort = OptionalPort, "listen.kafka_external", default Some(&"off"),
        resolved |config| config.listen.printed(&LISTEN_KAFKA_EXTERNAL, &config.listen.kafka_external),
        "Listen address of a second port for Kafka's clients that reach the nodes by other addresses, for example from \
         outside of their containers. The port is 29092 if only a host is set.";

    ADVERTISE_CLIENT: Address = Address, "advertise.client", default None,
        resolved |config| config.addresses.client,
        "Address of this node that clients receive from the cluster. By default the address in cluster.nodes, or \
         else listen.client.";
    ADVERTISE_PEER: Address = Address, "advertise.peer", default None,
        resolved |config| config.addresses.peer,
        "Address of this node that the other nodes receive from the cluster. By default the address in \
         cluster.nodes, or else listen.peer.";

    ADVERTISE_KAFKA: Address = Address, "advertise.kafka", default None,
        resolved |config| config.kafka.advertised,
        "Address of this node that Kafka's clients receive from the cluster. By default the host of advertise.client \
         with the port of listen.kafka.";
    ADVERTISE_KAFKA_EXTERNAL: Address = Address, "advertise.kafka_external", default None,
        resolved |config| config.kafka.advertised_external,
        "Address of this node that the clients of listen.kafka_external receive from the cluster. By default the host \
         of advertise.client with the port of listen.kafka_external.";

    STORAGE_JOURNAL_DIR: FilePathOrOff = FilePathOrOff, "storage.journal_dir", default Some(&"off"),
        "Directory for the journal, on a volume of its own with at least 4 GiB. Each volume then gets every record once, \
         instead of one getting it twice. The next start moves the journal there. With \"off\", it is in node.data_dir.";
    STORAGE_JOURNAL_FILE_BYTES: Number = Number::bytes(64 << 10, GIB), "storage.journal_file_bytes",
        default None,
        resolved |config| config.storage.journal_file_bytes,
        "Size of one journal file. By default 64 MiB, or 1/64 of the volume if that is less (1/32 of that of \
         storage.journal_dir). Journal space is freed one file at a time, so a small journal needs small files.";
    STORAGE_JOURNAL_BYTES_MAX: Number = Number::bytes(256 << 10, 1_024 * TIB),
        "storage.journal_bytes_max", default None,
        resolved |config| config.storage.journal_bytes_max,
        "Size limit of the journal. When the journal reaches it, the sealer also moves small runs of records out \
         of the journal. By default 1 GiB, or 1/8 of the volume if that is less (1/4 of that of \
         storage.journal_dir). The minimum is four journal files. \
         A higher limit creates larger segments for partitions with few writes, a lower limit saves disk space.";
    STORAGE_JOURNAL_BYTES_KEPT: Number = Number::bytes(0, 1_024 * TIB),
        "storage.journal_bytes_kept", default None,
        resolved |config| config.storage.journal_bytes_kept,
        "Journal size below which no records are moved to segments. At most storage.journal_bytes_max, by default \
         half of it. Consumers with a smaller lag usually read from the page cache of the operating system.";
    STORAGE_JOURNAL_INDEX_BYTES_MAX: Number = Number::bytes(MIB, TIB),
        "storage.journal_index_bytes_max", default None, resolved |config| config.storage.journal_index_bytes_max,
        "Memory limit of the journal index. When the index reaches it, records are moved out of the journal, as \
         with storage.journal_bytes_max. Each entry needs 24 bytes, so this limit matters if entries are small. \
         By default 32 MiB, or 1/64 of node.memory_bytes_max if that is less.";
    STORAGE_TAIL_CACHE_BYTES: Number = Number::bytes(0, TIB), "storage.tail_cache_bytes",
        default None, resolved |config| config.storage.tail_cache_bytes,
        "Memory for the most recently written entries. Replication and consumers at the end of a log read from \
         this cache and not from the disk. By default 64 MiB, or 1/16 of node.memory_bytes_max if that is less.";
    STORAGE_SEGMENT_BYTES_TARGET: Number = Number::bytes(16 << 10, GIB),
        "storage.segment_bytes_target", default Some(&"33554432"),
        "Target size of a segment. Larger segments are faster to read sequentially. A segment that partitions \
         share has up to four times this size.";
    STORAGE_SEGMENT_BYTES_MIN: Number = Number::bytes(1, GIB), "storage.segment_bytes_min",
        default Some(&"1048576"),
        "Minimum size of a segment when the journal has reached its size limit. At most \
         storage.segment_bytes_target. Smaller runs of records share a file with other partitions. From format level 4 \
         on, larger runs do so too, and runs below an eighth of this size are merged later.";
    STORAGE_ERASE_WITHIN_MS: Number = Number::milliseconds(10_000, 365 * 24 * HOUR_MS),
        "storage.erase_within_ms", default Some(&"86400000"),
        "Running time of the node within which the last bytes of deleted records leave its files. Most of their space \
         returns much earlier. A shorter time causes more rewriting.";
    STORAGE_DISK_RESERVE_BYTES: Number = Number::bytes(0, 1_024 * TIB),
        "storage.disk_reserve_bytes", default None,
        resolved |config| config.storage.disk_reserve_bytes,
        "Free disk space below which the node refuses new records. By default 256 MiB, or 1/8 of the volume if \
         that is less. Votes, replication in progress and retention can use the reserve.";
    STORAGE_BLOCK_CACHE_BYTES: Number = Number::bytes(MIB, TIB), "storage.block_cache_bytes",
        default None, resolved |config| config.storage.block_cache_bytes,
        "Memory for the cache of segment blocks and indexes. By default 16 MiB, or 1/64 of node.memory_bytes_max if that is less.";
    STORAGE_OPEN_FILES_MAX: Number = Number::count(64, 1 << 20), "storage.open_files_max",
        default Some(&"512"),
        "Maximum number of segment files that are open for reading. At most an eighth of the limit of open files is used.";
    STORAGE_SYNC_INTERVAL_MAX_MS: Number = Number::milliseconds(0, 100),
        "storage.sync_interval_max_ms", default Some(&"4"),
        "Under a load of many small batches, the journal syncs once per round trip to the nearest node, but at least once in this \
         time. This saves disk operations and CPU time, and a write waits half as long on average. With 0, no write waits.";
    STORAGE_SCRUB_BYTES_PER_SECOND: Number = Number::bytes(0, GIB),
        "storage.scrub_bytes_per_second", default Some(&"4194304"),
        "Rate at which the scrub reads all stored data to detect damage. At least 65536 (64 KiB per second), or 0 \
         to disable the scrub. A higher rate detects damage earlier and uses more disk bandwidth.";
    STORAGE_SCRUB_INTERVAL_MS: Number = Number::milliseconds(60_000, 365 * 24 * HOUR_MS),
        "storage.scrub_interval_ms", default Some(&"604800000"),
        "Time between the starts of two scrubs. If a scrub takes longer, the next one starts immediately after it.";

    RAFT_HEARTBEAT_MS: Number = Number::milliseconds(10, HOUR_MS), "raft.heartbeat_ms",
        default Some(&"150"),
        "Interval between the pings of a node, and the shortest one between the heartbeats of a leader. All nodes of a cluster \
         should have the same raft settings.";
    RAFT_ELECTION_MIN_MS: Number = Number::milliseconds(20, HOUR_MS), "raft.election_min_ms",
        default Some(&"450"),
        "Time for which a replica that knows no leader waits for one before it stands for election. It must be greater than raft.heartbeat_ms.";
    RAFT_ELECTION_MAX_MS: Number = Number::milliseconds(21, HOUR_MS), "raft.election_max_ms",
        default Some(&"750"),
        "Time for which followers keep a leader that does not respond. Two measured round trips are added to it. It must be \
         greater than raft.election_min_ms.";
    RAFT_BIRTH_PATIENCE_MS: Number = Number::milliseconds(0, HOUR_MS), "raft.birth_patience_ms",
        default Some(&"3000"),
        "Time for which the other replicas of a new Raft group wait until the preferred leader initializes the \
         group. After that, they initialize it themselves. They do not wait for a node that is down.";
    RAFT_REPLICATION_TIMEOUT_MS: Number = Number::milliseconds(100, HOUR_MS),
        "raft.replication_timeout_ms", default Some(&"5000"),
        "Timeout of a replication request to another node, and the time after which a leader whose entries are not committed \
         resigns. Both double when they expire.";
    RAFT_SAVE_INTERVAL_MS: Number = Number::milliseconds(10, HOUR_MS), "raft.save_interval_ms",
        default Some(&"1000"),
        "Interval at which changed state is saved, unless it exceeds 16 KiB. A shorter interval reduces the number of log \
         entries that are replayed at startup.";
    RAFT_IMAGE_ENTRIES: Number = Number::count(10, MIB), "raft.image_entries",
        default Some(&"1000"),
        "Minimum number of log entries of the metadata group or of a coordinator after which an image of the complete \
         state replaces them. A lower number reduces the entries that are replayed at startup and creates more \
         images.";
    RAFT_QUIESCE_AFTER_MS: NumberOrOff = NumberOrOff(Number::milliseconds(100, HOUR_MS)),
        "raft.quiesce_after_ms", default Some(&"250"),
        "Time without activity after which a Raft group becomes idle. The timers and heartbeats of an idle group \
         stop, so it uses almost no CPU time. \"off\" keeps all groups active.";

    RAFT_CATCH_UP_BYTES_PER_SECOND: Number = Number::bytes(0, TIB),
        "raft.catch_up_bytes_per_second", default Some(&"33554432"),
        "Maximum rate at which this node reads entries from disk and sends them to replicas that catch up, for all \
         partitions together. 0 disables the limit. An overloaded node reduces the rate to as little as 1/6, but \
         never below twice the rate of its incoming data. A lower limit leaves more disk and network bandwidth to \
         producers and consumers while replicas move.";

    BROKER_PRODUCE_BYTES_IN_FLIGHT_MAX: Number = Number::bytes(16 * MIB, TIB),
        "broker.produce_bytes_in_flight_max", default None, resolved |config| config.broker.produce_bytes_in_flight_max,
        "Maximum size of all produce requests in progress on this node. Further requests are refused with \
         OVERLOADED. By default 1/16 of node.memory_bytes_max, from 16 to 256 MiB.";
    BROKER_CONNECTIONS_MAX: Number = Number::count(1, MIB), "broker.connections_max",
        default None, resolved |config| config.connections.connections_max,
        "Maximum number of connections to each gRPC port, for clients and for other nodes. Further connections are \
         refused with OVERLOADED, except for administrators. By default 4096, or 8 for each MiB of node.memory_bytes_max if that is less.";
    BROKER_HANDSHAKE_LIMIT_MS: Number = Number::milliseconds(10, HOUR_MS),
        "broker.handshake_limit_ms", default Some(&GRPC_HANDSHAKE_TIMEOUT_MS),
        "Time limit for a new gRPC connection to identify its protocol.";
    BROKER_RETENTION_CHECK_MS: Number = Number::milliseconds(1, HOUR_MS),
        "broker.retention_check_ms", default Some(&"10000"),
        "Interval at which the node checks the partitions that it leads for expired records.";
    BROKER_COMPACTION_MEMORY_BYTES: Number = Number::bytes(MIB, TIB),
        "broker.compaction_memory_bytes", default None, resolved |config| config.broker.compaction_memory_bytes,
        "Memory for the keys of new records while a partition is compacted: 20 bytes for each key. With more keys, several \
         runs are needed. By default 128 MiB, or 1/32 of node.memory_bytes_max if that is less.";
    BROKER_DEDUPLICATION_MEMORY_BYTES: Number = Number::bytes(MIB, TIB),
        "broker.deduplication_memory_bytes", default None, resolved |config| config.raft.deduplication_memory_bytes,
        "Memory for the message ids of all replicas of the node, about 32 bytes each, and half as much for their producers, \
         about 280 bytes each. Further ones are refused with OVERLOADED. By default 1/4 of node.memory_bytes_max.";
    BROKER_LEADER_BALANCE_MS: NumberOrOff = NumberOrOff(Number::milliseconds(1, HOUR_MS)),
        "broker.leader_balance_ms", default Some(&"5000"),
        "Interval at which leaderships are transferred to the preferred replicas. \"off\" disables these \
         transfers.";
    BROKER_LEADER_BALANCE_PATIENCE_MS: Number = Number::milliseconds(0, HOUR_MS),
        "broker.leader_balance_patience_ms", default Some(&"10000"),
        "Time for which a node must have been available before leaderships are transferred to it.";

    BROKER_MOVES_MAX: Number = Number::count(1, 1_024), "broker.moves_max", default Some(&"4"),
        "Maximum number of partitions, among those that this node leads, whose replicas move to other nodes at the \
         same time.";
    BROKER_GROUP_EXPIRY_MS: Number = Number::milliseconds(60_000, 10 * 365 * 24 * HOUR_MS),
        "broker.group_expiry_ms", default Some(&"604800000"),
        "Minimum time for which a consumer group without members and offset commits is kept. After it, \
         broker.group_expiry_policy applies. All nodes of a cluster should have the same value.";
    BROKER_GROUP_EXPIRY_POLICY: Choice = Choice(&["keep_unread", "unconditional"]),
        "broker.group_expiry_policy", default Some(&"keep_unread"),
        "With keep_unread, a group that is past broker.group_expiry_ms stays until it has also been unused for the retention of its \
         topics. Near the limit of groups, it stays only if it has unread records. With unconditional, it is deleted \
         even if it has unread records, as in Kafka. All nodes of a cluster should have the same value.";
    BROKER_TRANSACTIONAL_ID_EXPIRY_MS: Number = Number::milliseconds(300_000, 10 * 365 * 24 * HOUR_MS),
        "broker.transactional_id_expiry_ms", default Some(&"604800000"),
        "Time without use after which a transactional id is forgotten, the same on all nodes. A transaction of one call \
         that is repeated after this time is committed again. Choose more than a recovery from a lost majority takes: a \
         recovered partition that lacks the commit marker of a forgotten id aborts its records. Kafka calls it transactional.id.expiration.ms.";
    BROKER_TRANSACTION_TIMEOUT_MS_MAX: Number = Number::milliseconds(60_000, 24 * HOUR_MS),
        "broker.transaction_timeout_ms_max", default Some(&"900000"),
        "Maximum timeout of a transaction, the same on all nodes. Kafka calls it transaction.max.timeout.ms.";

    AUTH_ENABLED: Switch = Switch, "auth.enabled", default Some(&"off"),
        "Enables authentication and access rules. Callers then need a token, an API key or a client certificate, \
         and an access rule for each request. While it is off, every caller has full access. All nodes of a cluster \
         should have the same auth settings.";
    AUTH_ISSUERS: Issuers = Issuers, "auth.issuers", default Some(&"off"),
        "Accepted issuers of OpenID Connect tokens (client credentials). Their keys are found at \
         ISSUER/.well-known/openid-configuration unless jwks_url is set, and fetched over HTTPS. The supported \
         algorithms are RS256, ES256, ES384 and EdDSA. The principal is token:NAME. NAME is the claim \
         principal_claim, or else client_id, azp, appid or sub.";
    AUTH_PROFILE: Choice = Choice(&["kbroker", "none"]), "auth.profile", default Some(&"kbroker"),
        "Set of defaults for auth.audience and auth.publish_scope: those of KBroker, or none.";
    AUTH_AUDIENCE: Text = Text { what: "an audience, or \"off\" for none" }, "auth.audience", default None,
        resolved |config| config.written_auth.audience,
        "Required value in the claim aud of a token, for issuers without audiences of their own. By default \
         kbroker-inbox with auth.profile kbroker. With auth.profile none it must be set.";
    AUTH_PUBLISH_SCOPE: Text = Text { what: "a scope, or \"off\"" }, "auth.publish_scope", default None,
        resolved |config| config.written_auth.publish_scope,
        "Scope that a token needs for publishing, in addition to an access rule. \"off\" requires no scope. By \
         default kbroker-inbox.event-publish with auth.profile kbroker, and off with auth.profile none.";
    AUTH_ANONYMOUS: Switch = Switch, "auth.anonymous", default Some(&"off"),
        "Accepts callers without credentials, as the principal anonymous. This principal needs access rules like \
         any other. By default such callers are refused.";
    AUTH_KAFKA_ACLS: Switch = Switch, "auth.kafka_acls", default Some(&"off"),
        "Stores new ACLs of Kafka's clients as they were written, and evaluates them as Kafka does. User:NAME then covers \
         passwords, API keys, tokens and certificates alike. While it is off, new ACLs are translated to access rules. \
         Stored rules and ACLs keep their meaning in both cases.";
    AUTH_ADMINISTRATORS: Text = Text { what: "principals separated by commas, or \"off\"" },
        "auth.administrators", default Some(&"off"),
        "Principals with full access, for example token:ops,key:deploy. At least one administrator is needed to \
         create the first access rule.";
    AUTH_BOOTSTRAP_KEY_FILE: FilePathOrOff = FilePathOrOff, "auth.bootstrap_key_file",
        default Some(&"off"),
        "File with an API key that is valid from the first start of the cluster. It must be the same on all nodes. \
         `flotilla key generate` creates such a key. Its principal is key:bootstrap, which is an administrator.";

    TLS_CERTIFICATE_FILE: FilePathOrOff = FilePathOrOff, "tls.certificate_file", default Some(&"off"),
        "Certificate of this node in PEM format, followed by any intermediate certificates. If it is set, all \
         ports accept TLS only, and nodes authenticate each other. The certificate must contain the DNS names \
         node-N.DOMAIN and DOMAIN, where N is node.id and DOMAIN is tls.node_domain, and the names by which clients \
         reach the node. `flotilla cert dev` creates certificates for tests.";
    TLS_KEY_FILE: FilePathOrOff = FilePathOrOff, "tls.key_file", default Some(&"off"),
        "Private key of tls.certificate_file in PEM format.";
    TLS_CA_FILE: FilePathOrOff = FilePathOrOff, "tls.ca_file", default Some(&"off"),
        "Trusted certificate authorities in PEM format, for the certificates of other nodes and of clients. Anyone \
         who can get a certificate for node-N.DOMAIN from one of them can act as a node.";
    TLS_PUBLIC_CERTIFICATE_FILE: FilePathOrOff = FilePathOrOff, "tls.public_certificate_file",
        default Some(&"off"),
        "Certificate for clients, in place of tls.certificate_file. Use it if clients trust other authorities than \
         the nodes do.";
    TLS_PUBLIC_KEY_FILE: FilePathOrOff = FilePathOrOff, "tls.public_key_file", default Some(&"off"),
        "Private key of tls.public_certificate_file.";
    TLS_CLIENT_CERTIFICATES: Choice = Choice(&["off", "optional", "required"]),
        "tls.client_certificates", default Some(&"optional"),
        "Whether the node requests certificates from clients. With auth.enabled, a client with a certificate and \
         without a token is the principal certificate:NAME. NAME is the common name of the certificate, or else its \
         first DNS name.";
    TLS_NODE_DOMAIN: Text = Text { what: "a domain" }, "tls.node_domain",
        default Some(&"flotilla.internal"),
        "Domain of the node names in certificates. It needs no DNS entries. Clusters that share a certificate \
         authority need different domains.";
    TLS_RELOAD_MS: Number = Number::milliseconds(10, HOUR_MS), "tls.reload_ms", default Some(&"10000"),
        "Interval at which the node checks the TLS files for changes. New connections use the changed files \
         without a restart.";

    GATEWAY_PUBLISH_LIMIT_MS: Number = Number::milliseconds(1, 120_000), "gateway.publish_limit_ms",
        default Some(&"30000"),
        "Time limit for publishing a record over HTTP or the text protocol, including retries after leader \
         changes. After that, the client receives an error, and the record may or may not be stored.";
    GATEWAY_WRITE_STALL_MS: Number = Number::milliseconds(10, HOUR_MS), "gateway.write_stall_ms",
        default Some(&"30000"),
        "Time limit for a client of HTTP or the text protocol that does not read its response. After that, the \
         connection is closed.";

    HTTP_BODY_BYTES_MAX: Number = Number::bytes(1, GIB), "http.body_bytes_max",
        default Some(&"8388608"),
        "Maximum size of an HTTP request body. Larger requests are refused with status 413.";
    HTTP_BODIES_BYTES_MAX: Number = Number::bytes(MIB, TIB), "http.bodies_bytes_max",
        default None, resolved |config| config.http.bodies_bytes_max,
        "Maximum size of the bodies of all HTTP requests in progress. Further requests are refused with status \
         503. By default 1/32 of node.memory_bytes_max, from http.body_bytes_max to 128 MiB.";
    HTTP_BODY_LIMIT_MS: Number = Number::milliseconds(10, HOUR_MS), "http.body_limit_ms",
        default Some(&"30000"),
        "Time limit for receiving an HTTP request body. After that, the request is refused with status 408.";
    HTTP_CONNECTIONS_MAX: Number = Number::count(1, MIB), "http.connections_max",
        default None, resolved |config| config.http.connections_max,
        "Maximum number of HTTP connections. Further connections are refused with status 503, except for administrators and \
         health checks. By default 16384, or 8 for each MiB of node.memory_bytes_max if that is less.";
    HTTP_HEADER_TIMEOUT_MS: Number = Number::milliseconds(10, HOUR_MS), "http.header_timeout_ms",
        default Some(&"15000"),
        "Time limit for receiving the headers of an HTTP request.";
    HTTP_IDLE_LIMIT_MS: Number = Number::milliseconds(10, 24 * HOUR_MS), "http.idle_limit_ms",
        default None,
        resolved |config| config.http.idle_limit,
        "Time after which an HTTP connection without a request is closed. It must be longer than the idle timeout \
         of a load balancer in front of the node, which is often 60 seconds. By default 75000, or \
         http.header_timeout_ms if that was changed.";
    HTTP_ALLOWED_HOSTS: HostsOrOff = HostsOrOff, "http.allowed_hosts", default Some(&"off"),
        "Further names in the Host header that the HTTP ports accept, for example of a proxy, or * for all. IP addresses, \
         localhost and the advertised names are always accepted. Other names are refused if the port listens on loopback \
         without authentication, or if this setting lists names.";
    HTTP_METRICS_KEY_FILE: FilePathOrOff = FilePathOrOff, "http.metrics_key_file", default Some(&"off"),
        "File with a key from `flotilla key generate`, which /metrics then requires as a bearer token. It allows nothing else.";
    HTTP_ALLOWED_ORIGINS: OriginsOrOff = OriginsOrOff, "http.allowed_origins", default Some(&"off"),
        "Origins of web pages that can call this node from a browser, separated by commas, for example \
         `https://shop.example.com,http://localhost:3000`, or * for all. Pages from the address of the node itself, \
         for example through a proxy, are always allowed. Other pages can neither publish nor read.";
    HTTP_TAILS_MAX: Number = Number::count(0, MIB), "http.tails_max", default Some(&"1024"),
        "Maximum number of open live tails (server-sent events). Further ones are refused with status 503.";

    OUTBOUND_ALLOWED_NETWORKS: NetworksOrOff = NetworksOrOff, "outbound.allowed_networks", default Some(&"off"),
        "Networks that are not public and that the endpoints of subscriptions and the health checks of services may be in, as in 10.0.0.0/8,192.168.1.7. \
         Others are refused, so that a subscription cannot reach internal services.";
    OUTBOUND_PROXY: UrlOrOff = UrlOrOff, "outbound.proxy", default Some(&"off"),
        "HTTP proxy for the requests of subscriptions, as in `http://proxy.internal:3128`. outbound.allowed_networks still \
         applies to the endpoints. The variables HTTP_PROXY and HTTPS_PROXY are not read.";
    OUTBOUND_PROXY_LOGIN_FILE: FilePathOrOff = FilePathOrOff, "outbound.proxy_login_file", default Some(&"off"),
        "File with USER:PASSWORD for the proxy. It is read when the node starts.";
    OUTBOUND_PROXY_RESOLVES: Switch = Switch, "outbound.proxy_resolves", default Some(&"off"),
        "Whether the proxy gets host names in place of the addresses that the node has checked. Turn it on only if the \
         proxy itself refuses private networks.";
    OUTBOUND_NO_PROXY: Text = Text { what: "domains, addresses and ranges, separated by commas, or \"off\"" }, "outbound.no_proxy", default Some(&"off"),
        "Hosts that are called without the proxy, as in shop.example,10.0.0.0/8. A domain includes its subdomains.";

    SECRETS_DIRECTORY: FilePath = FilePath, "secrets.directory", default None,
        resolved |config| config.secrets_directory,
        "Directory with the files that subscriptions and connectors can use as secrets. By default the directory \
         secrets in node.data_dir.";
    SECRETS_KEY_FILE: FilePathOrOff = FilePathOrOff, "secrets.key_file", default Some(&"off"),
        "File with a key that encrypts the secrets in the configuration of subscriptions and connectors, for example \
         written by `openssl rand -base64 32`. It must be the same on all nodes. To replace the key, add a new one as the \
         first line. Without it, subscriptions and connectors can only refer to secrets in files and environment \
         variables.";

    ARCHIVE_URL: Text = Text { what: "an s3, gs, az or file URL, a path, or \"off\"" }, "archive.url", default Some(&"off"),
        "Bucket or directory for continuous backup and tiered storage: `s3://BUCKET/PREFIX?endpoint=URL&region=REGION`, \
         `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX?account=NAME`, \
         `file:///DIRECTORY` or a path. All nodes of a cluster must reach the same one, and each cluster needs its own.";
    ARCHIVE_CREDENTIALS: Text = Text { what: "environment, file:PATH, platform or none" }, "archive.credentials",
        default Some(&"environment"),
        "Source of the credentials for the bucket. `environment` reads the usual variables of the store, such as \
         AWS_ACCESS_KEY_ID. A file has the same as lines of NAME=VALUE, or the key of a Google service account. `platform` uses the role of the instance or pod.";
    ARCHIVE_INTERVAL_MS: Number = Number::milliseconds(100, HOUR_MS), "archive.interval_ms", default Some(&"5000"),
        "Time between two recovery points. A shorter time loses fewer records if all disks are lost, and needs more requests.";
    ARCHIVE_RETENTION_MS: Number = Number::milliseconds(1_000, i64::MAX.unsigned_abs()), "archive.retention_ms",
        default Some(&"86400000"),
        "Time for which recovery points are kept. A restore can go back this far.";
    ARCHIVE_STANDBY: Switch = Switch, "archive.standby", default Some(&"off"),
        "Whether a new and empty cluster refuses writes, and follows the archive of another one until it is promoted. It has no \
         effect afterwards.";

    KAFKA_SHARE_DRAIN_LIMIT_MS: Number = Number::milliseconds(0, HOUR_MS), "kafka.share_drain_limit_ms",
        default Some(&"15000"),
        "Time limit for share consumers to acknowledge their records when the node stops. Other records are delivered again.";
    KAFKA_CREATE_QUEUES: Switch = Switch, "kafka.create_queues", default Some(&"on"),
        "Whether the first member of a share group creates its queue. Otherwise a queue must name the group in share_group.";
    KAFKA_CREATE_TOPICS: Switch = Switch, "kafka.create_topics", default Some(&"on"),
        "Whether a topic is created when a Kafka client asks for it, unless the client turns this off.";
    KAFKA_DEFAULT_PARTITIONS: Number = Number::count(1, 4_096), "kafka.default_partitions", default Some(&"1"),
        "Number of partitions of a topic that a Kafka client creates without choosing one. Kafka calls it num.partitions.";
    KAFKA_EXTERNAL_TLS: Switch = Switch, "kafka.external_tls", default Some(&"on"),
        "Whether listen.kafka_external uses the certificates of the node, like all other ports. With off, its clients use \
         PLAINTEXT or SASL_PLAINTEXT, and need no certificate. Their records, tokens and PLAIN passwords can then be read on the network.";
    KAFKA_REAUTHENTICATE_MS: NumberOrOff = NumberOrOff(Number::milliseconds(100, 24 * HOUR_MS)),
        "kafka.reauthenticate_ms", default Some(&"off"),
        "Time after which a Kafka client must repeat SASL. Otherwise its connection is closed at the next request.";

    TEXT_CREATE_TOPICS: Switch = Switch, "text.create_topics", default Some(&"on"),
        "Whether publishing to a missing topic with the text protocol creates the topic, with one partition.";
    TEXT_CONNECTIONS_MAX: Number = Number::count(1, MIB), "text.connections_max",
        default None, resolved |config| config.text.connections_max,
        "Maximum number of connections of the text protocol. Further connections are refused, except for administrators. By \
         default 4096, or 8 for each MiB of node.memory_bytes_max if that is less.";
    TEXT_IDLE_LIMIT_MS: Number = Number::milliseconds(10, 24 * HOUR_MS), "text.idle_limit_ms",
        default Some(&"300000"),
        "Time after which a text protocol connection without a command is closed.";
    TEXT_PAYLOAD_BYTES_MAX: Number = Number::bytes(1, 8 * MIB), "text.payload_bytes_max",
        default Some(&"1048576"),
        "Maximum size of a payload in the text protocol. The limit of a topic can be lower.";

    MONITOR_INTERVAL_MS: NumberOrOff = NumberOrOff(Number::milliseconds(100, HOUR_MS)),
        "monitor.interval_ms", default Some(&"10000"),
        "Interval at which the leader of the metadata updates the metrics of the whole cluster, such as the lag of groups, while \
         its metrics are scraped. \"off\" disables these metrics and the history.";
    MONITOR_HISTORY_STEP_MS: Number = Number::milliseconds(100, HOUR_MS), "monitor.history_step_ms", default Some(&"60000"),
        "Time between two steps of the history that the cluster keeps for 24 hours.";

    AUDIT_ENABLED: Switch = Switch, "audit.enabled", default Some(&"on"),
        "Whether the administrative changes that clients make through this node are recorded in the topic _flotilla.audit.";

    TRACING_OTLP_ENDPOINT: UrlOrOff = UrlOrOff, "tracing.otlp_endpoint", default Some(&"off"),
        "OpenTelemetry collector for the spans of records that have a sampled traceparent header: its URL for OTLP over HTTP, \
         as in http://collector:4318.";

    CONSOLE_OIDC_ISSUER: UrlOrOff = UrlOrOff, "console.oidc_issuer", default Some(&"off"),
        "OpenID Connect issuer at which users sign in to the console. It must also be in auth.issuers. Without it, users enter a key \
         or a token.";
    CONSOLE_OIDC_CLIENT_ID: Text = Text { what: "a client id" }, "console.oidc_client_id", default Some(&console::CLIENT_ID),
        resolved |config| console::client_id(&config.http.console),
        "The console at that issuer: a public client with the redirect URI /console/signed-in of each node.";
    CONSOLE_OIDC_SCOPE: Text = Text { what: "scopes separated by spaces" }, "console.oidc_scope", default Some(&console::SCOPE),
        resolved |config| console::scope(&config.http.console),
        "The scopes that the console requests.";

    LOG_FORMAT: Choice = Choice(&["text", "json"]), "log.format", default Some(&"text"),
        "Format of the log on stderr: text, or one JSON object per line.";
    LOG_LEVEL: LogFilter = LogFilter, "log.level", default Some(&"info"),
        "Minimum level of log messages, for all modules or for individual ones.";
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Written;

    #[test]
    fn every_default_is_a_valid_value_and_every_setting_is_described() {
        for setting in ALL {
            assert!(
                setting.check(&Written::default()).is_ok(),
                "{}",
                setting.key()
            );
            assert!(setting.doc().ends_with('.'), "{}", setting.key());
            assert!(!setting.takes().is_empty(), "{}", setting.key());
        }
    }

    #[test]
    fn common_and_renamed_keys_name_settings() {
        let current = RENAMED.iter().map(|(_, current)| current);
        for key in COMMON.iter().chain(current) {
            assert!(
                find(key).is_some_and(|setting| setting.key() == *key),
                "{key}"
            );
        }
        let former = find_by_variable("FLOTILLA_DOORS_WRITE_STALL_MS").unwrap();
        assert_eq!(former.key(), "gateway.write_stall_ms");
    }

    #[test]
    fn keys_and_variables_are_unique() {
        let mut names: Vec<_> = ALL.iter().map(|setting| setting.key().to_owned()).collect();
        names.extend(ALL.iter().map(|setting| setting.variable()));
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
