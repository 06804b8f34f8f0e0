interface MetricSpec {
  readonly kind: "counter" | "gauge" | "histogram";
  readonly name: string;
  readonly help: string;
  readonly labels: readonly string[];
  /** Upper bounds of a histogram, in the unit of its name. */
  readonly buckets?: readonly number[];
}

const VALUE_BYTES = [64, 256, 1024, 4096, 16_384, 65_536, 262_144, 1_048_576];
const SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];

/** All metrics of a node. Labels must have low cardinality: never keys, clients or request ids. */
export const METRICS = {
  buildInfo: {
    kind: "gauge",
    name: "kv_build_info",
    help: "Always 1; the labels give the Quorate and Node.js versions",
    labels: ["version", "node_version"],
  },
  requests: {
    kind: "counter",
    name: "kv_requests_total",
    help: "Client operations, by operation, bucket mode and result",
    labels: ["op", "mode", "result"],
  },
  requestDuration: {
    kind: "histogram",
    name: "kv_request_duration_seconds",
    help: "Latency of client operations, from the parsed request to its response",
    labels: ["op", "mode"],
    buckets: SECONDS,
  },
  inflightRequests: {
    kind: "gauge",
    name: "kv_inflight_requests",
    help: "Client operations in flight",
    labels: [],
  },
  problems: {
    kind: "counter",
    name: "kv_problems_total",
    help: "Error responses on the client port, by error code (see docs/errors.md)",
    labels: ["code"],
  },
  clientConnections: {
    kind: "gauge",
    name: "kv_client_connections",
    help: "Open connections on the client port",
    labels: [],
  },
  retriedWrites: {
    kind: "counter",
    name: "kv_retried_writes_total",
    help: "Writes that a client or a proxy sent as a retry",
    labels: [],
  },
  valueSize: {
    kind: "histogram",
    name: "kv_value_size_bytes",
    help: "Size of the values read and written",
    labels: ["op"],
    buckets: VALUE_BYTES,
  },
  siblings: {
    kind: "histogram",
    name: "kv_siblings",
    help: "Number of concurrent versions found by reads of siblings buckets",
    labels: [],
    buckets: [1, 2, 4, 8, 16, 32],
  },
  roundDuration: {
    kind: "histogram",
    name: "kv_round_duration_seconds",
    help: "Latency of one quorum round of an operation, by round and result; the round learn is the timestamp query phase",
    labels: ["round", "result"],
    buckets: SECONDS,
  },
  replicaDuration: {
    kind: "histogram",
    name: "kv_replica_answer_duration_seconds",
    help: "Latency of successful replica requests, including the local replica and late responses",
    labels: ["peer", "op"],
    buckets: SECONDS,
  },
  replicaAnswers: {
    kind: "counter",
    name: "kv_replica_answers_total",
    help: "Replica responses received by this coordinator; result is ok or the failure reason",
    labels: ["peer", "op", "result"],
  },
  spareRequests: {
    kind: "counter",
    name: "kv_spare_requests_total",
    help: "Extra replica requests: fallbacks for a failed replica and hedged requests for a slow one",
    labels: ["op"],
  },
  hedges: {
    kind: "counter",
    name: "kv_hedges_total",
    help: "Hedged requests, by result: won = responded in time, wasted = not needed, over-budget = not sent",
    labels: ["result"],
  },
  suspicions: {
    kind: "counter",
    name: "kv_peer_suspicions_total",
    help: "Times that the failure detector marked the peer as suspect because its responses were overdue",
    labels: ["peer"],
  },
  peerSuspect: {
    kind: "gauge",
    name: "kv_peer_suspect",
    help: "1 while the peer is unresponsive or slow and is therefore queried last",
    labels: ["peer"],
  },
  clockOffset: {
    kind: "gauge",
    name: "kv_clock_offset_seconds",
    help: "Clock skew: how far the peer's wall clock is ahead of this node's",
    labels: ["peer"],
  },
  clockUnsafe: {
    kind: "gauge",
    name: "kv_clock_unsafe",
    help: "1 while this node refuses to coordinate requests because its clock is skewed from most members' clocks",
    labels: [],
  },
  stampsAhead: {
    kind: "counter",
    name: "kv_stamps_ahead_total",
    help: "New writes whose HLC timestamp was more than clockOffsetMaxMs ahead of this node's clock",
    labels: [],
  },
  staleReplies: {
    kind: "counter",
    name: "kv_stale_replies_total",
    help: "Read responses in which the replica returned a stale version",
    labels: ["peer"],
  },
  readRepairs: {
    kind: "counter",
    name: "kv_read_repairs_total",
    help: "Read repairs: reads that wrote the newest version to stale replicas before responding, by result",
    labels: ["result"],
  },
  sessionReads: {
    kind: "counter",
    name: "kv_session_reads_behind_total",
    help: "Session reads that queried more replicas because the first returned a different version than the session had seen",
    labels: [],
  },
  antiEntropyKeys: {
    kind: "counter",
    name: "kv_anti_entropy_keys_total",
    help: "Keys compared by anti-entropy, by result: alike, different, or expired (the expired value is then removed from disk)",
    labels: ["result"],
  },
  antiEntropyRepairs: {
    kind: "counter",
    name: "kv_anti_entropy_repairs_total",
    help: "Anti-entropy repairs of keys whose replicas differed; result is ok or the error code",
    labels: ["result"],
  },
  antiEntropyWalks: {
    kind: "counter",
    name: "kv_anti_entropy_walks_total",
    help: "Completed anti-entropy passes over the keys that this node is responsible for comparing",
    labels: [],
  },
  hints: {
    kind: "gauge",
    name: "kv_hints",
    help: "Hints: keys whose writes the peer missed, to be repaired when it is back; at most 100,000",
    labels: ["peer"],
  },
  forgottenRecords: {
    kind: "counter",
    name: "kv_forgotten_records_total",
    help: "Records garbage-collected on this node: tombstones, expired values and the records of removed buckets",
    labels: [],
  },
  floor: {
    kind: "gauge",
    name: "kv_floor_timestamp_seconds",
    help: "GC watermark: older tombstones and expired values can be garbage-collected; it does not advance while a member is down",
    labels: [],
  },
  certificateExpiry: {
    kind: "gauge",
    name: "kv_certificate_expiry_timestamp_seconds",
    help: "Expiry time of the --tls-cert certificate in use",
    labels: [],
  },
  unusableFiles: {
    kind: "gauge",
    name: "kv_unusable_files",
    help: "1 while the node cannot reload its users or certificate files and keeps using their previous content",
    labels: ["files"],
  },
  knownWrites: {
    kind: "counter",
    name: "kv_known_writes_total",
    help: "Retried writes recognised by their write id (idempotency key) and acknowledged without being applied again",
    labels: [],
  },
  refused: {
    kind: "counter",
    name: "kv_bound_exceeded_total",
    help: "Work rejected or dropped because a limit was reached; the label bound names the limit",
    labels: ["bound"],
  },
  peerConnections: {
    kind: "counter",
    name: "kv_peer_connections_total",
    help: "Connection events for the peer, by result",
    labels: ["peer", "result"],
  },
  peerConnected: {
    kind: "gauge",
    name: "kv_peer_connected",
    help: "1 while this node is connected to the peer",
    labels: ["peer"],
  },
  peerRoundTrip: {
    kind: "gauge",
    name: "kv_peer_round_trip_seconds",
    help: "Smoothed round-trip time of heartbeats to the peer",
    labels: ["peer"],
  },
  peerInflight: {
    kind: "gauge",
    name: "kv_peer_inflight_requests",
    help: "Requests to the peer that are waiting for a response",
    labels: ["peer"],
  },
  peerQueued: {
    kind: "gauge",
    name: "kv_peer_queued_bytes",
    help: "Bytes queued for sending to the peer",
    labels: ["peer"],
  },
  layoutEpoch: {
    kind: "gauge",
    name: "kv_layout_epoch",
    help: "Epoch of the partition layout that this node uses",
    labels: [],
  },
  documentVersion: {
    kind: "gauge",
    name: "kv_document_version",
    help: "Version of the cluster configuration (buckets, members and layout) that this node uses",
    labels: [],
  },
  partitions: {
    kind: "gauge",
    name: "kv_partitions",
    help: "Partitions by the number of replicas that are reachable from this node and in sync: ok = all, degraded = a majority, no-quorum = fewer",
    labels: ["state"],
  },
  partitionsOwned: {
    kind: "gauge",
    name: "kv_partitions_owned",
    help: "Partitions of which this node is a replica",
    labels: [],
  },
  commitQueue: {
    kind: "gauge",
    name: "kv_commit_queue_writes",
    help: "Writes waiting in this replica's commit queue",
    labels: [],
  },
  commitWait: {
    kind: "histogram",
    name: "kv_storage_commit_wait_seconds",
    help: "Time that the first write of a batch waited in the commit queue",
    labels: [],
    buckets: SECONDS,
  },
  commitBatch: {
    kind: "histogram",
    name: "kv_storage_batch_size",
    help: "Number of writes in one commit",
    labels: [],
    buckets: [1, 2, 4, 8, 16, 32, 64, 128, 256, 512],
  },
  commitDuration: {
    kind: "histogram",
    name: "kv_storage_commit_duration_seconds",
    help: "Time to commit one storage batch, including fsync if its durability requires it",
    labels: ["durability"],
    buckets: SECONDS,
  },
  readQueue: {
    kind: "gauge",
    name: "kv_read_queue_reads",
    help: "Storage reads queued or in progress on this replica",
    labels: [],
  },
  readDuration: {
    kind: "histogram",
    name: "kv_storage_read_duration_seconds",
    help: "Time to read one batch of keys from storage",
    labels: [],
    buckets: SECONDS,
  },
  cacheLookups: {
    kind: "counter",
    name: "kv_record_cache_lookups_total",
    help: "Record cache lookups, by hit or miss",
    labels: ["result"],
  },
  cacheBytes: {
    kind: "gauge",
    name: "kv_record_cache_bytes",
    help: "Memory used by the record cache",
    labels: [],
  },
  damagedRecords: {
    kind: "counter",
    name: "kv_storage_damaged_records_total",
    help: "Corrupt records found in storage, by reason: bad checksum or format, unreadable LevelDB block, or overwritten but not repaired before a restart",
    labels: ["reason"],
  },
  quarantinedRecords: {
    kind: "gauge",
    name: "kv_quarantined_records",
    help: "Corrupt records waiting to be repaired from other replicas",
    labels: [],
  },
  recordRepairs: {
    kind: "counter",
    name: "kv_record_repairs_total",
    help: "Attempts to repair a corrupt record from other replicas, by result",
    labels: ["result"],
  },
  diskFree: {
    kind: "gauge",
    name: "kv_disk_free_bytes",
    help: "Free space on the disk of the data directory, as last measured",
    labels: [],
  },
  diskSize: {
    kind: "gauge",
    name: "kv_disk_size_bytes",
    help: "Size of the disk of the data directory",
    labels: [],
  },
  readOnly: {
    kind: "gauge",
    name: "kv_node_read_only",
    help: "1 while the node rejects client writes because its disk is nearly full",
    labels: [],
  },
  resyncPartitions: {
    kind: "gauge",
    name: "kv_resync_partitions",
    help: "Partitions on this node that may be missing acknowledged writes and are waiting for a resync from other replicas",
    labels: [],
  },
  arrivingPartitions: {
    kind: "gauge",
    name: "kv_arriving_partitions",
    help: "Partitions that a rebalance is moving to this node and whose transfer has not finished",
    labels: [],
  },
  resyncPages: {
    kind: "counter",
    name: "kv_resync_pages_total",
    help: "Pages requested from other replicas to copy partitions; result is ok or the failure reason",
    labels: ["peer", "result"],
  },
  resyncRecords: {
    kind: "counter",
    name: "kv_resync_records_total",
    help: "Records copied from other replicas",
    labels: [],
  },
  resyncBytes: {
    kind: "counter",
    name: "kv_resync_bytes_total",
    help: "Bytes of the records copied from other replicas, keys included",
    labels: [],
  },
} as const satisfies Record<string, MetricSpec>;

export type MetricName = keyof typeof METRICS;
