// What a node reports about its background jobs, in `GET /v1/debug/state`.

/** Each job's name and purpose. A node has only those that its role and options need. */
export const JOBS = {
  "bucket-purge": "deletes the records of removed buckets",
  "bucket-name-release": "makes the names of removed buckets available again",
  "config-recovery": "completes a configuration change whose proposer has failed",
  finalisation: "finalises an upgrade automatically",
  "voter-enrolment": "updates the members that vote on configuration changes",
  "initial-users": "stores the initial users in the cluster",
  "quorum-repair": "prepares a bucket for its new R and W",
  resync: "copies partitions after a loss of data",
  "inbound-transfer": "copies the partitions that a rebalance assigns to this member",
  rebalance: "advances a rebalance through its stages",
  "handoff-cleanup": "deletes the partitions that have moved to other members",
  hints: "repairs the writes that a peer has missed",
  "missed-writes": "reports to members which replicas have missed writes",
  "tree-exchange": "compares Merkle trees with the peers, and pulls missed writes",
  "tree-build": "builds Merkle trees",
  "tree-check": "verifies the Merkle trees against the records",
  scrub: "compares all keys with the other replicas, and repairs them",
  "index-scrub": "builds and verifies the listing index",
  "value-check": "verifies the checksums of large values",
  "damage-repair": "restores corrupt records from other replicas",
  "intent-recovery": "resolves abandoned transactions",
  "lease-revocation": "deletes the leases that have ended",
  "gc-watermark": "advances the GC watermark",
  "tombstone-gc": "deletes tombstones and expired values",
  "change-log": "logs expiries for change feeds, and trims the change log",
  "expiry-cleanup": "deletes outdated rows of the expiry index",
  "quota-count": "measures the buckets that have a quota",
  "usage-count": "counts the stored keys and bytes",
  "mirror-poll": "polls the state of a mirror's other site",
  "mirror-pull": "copies a mirror's changes from its source",
  "mirror-free": "copies only a mirror's deletes while a disk is full",
  "mirror-advance": "advances a mirror through its phases",
  "mirror-report": "reports a mirror's progress to the other members",
  "mirror-source-check": "checks after an outage that the other site was not promoted",
  "disk-space": "measures the free disk space, and recovers from a full disk",
  "requested-compaction": "runs kv compact",
  "range-compaction": "frees the disk space of deleted records",
  "compaction-priority": "lowers the CPU priority of LevelDB's compactions",
  "database-reopen": "reopens the database when it has grown",
  "table-links": "links LevelDB's tables, to verify them before they are deleted",
  "table-check": "verifies the checksums of LevelDB's tables",
  "key-filter-rebuild": "rebuilds the Bloom filter of the stored keys",
  "key-filter-save": "saves the Bloom filter of the stored keys for the next start",
  "file-reaper": "frees deleted database files without blocking LevelDB",
  "users-file": "reloads the users file",
  "certificate-files": "reloads the TLS certificates",
  "secret-files": "checks the secret files for the next start",
  "mirror-credential-files": "reloads the tokens and the CA of mirrors",
  "load-monitor": "measures the node's load",
  "traffic-log": "samples the request rates for the console",
  "span-export": "sends traces to the collector",
} as const;

export type JobName = keyof typeof JOBS;

export interface JobId {
  readonly name: JobName;
  /** Of a job that exists once for each mirror. */
  readonly bucket?: string | undefined;
}

/**
 * `idle`: it waits for `nextRunAtMs`, or else for work. `blocked`: it has work that it cannot begin. `stopped`: it has
 * nothing more to do in this process.
 */
export type JobState = "running" | "idle" | "blocked" | "stopped" | "disabled";

export interface JobError {
  readonly atMs: number;
  /** Never contains a key, value or secret. */
  readonly message: string;
}

/** Counts start with the process. Times are Unix milliseconds, on the node's clock. */
export interface JobStatus extends JobId {
  readonly purpose: string;
  readonly state: JobState;
  /** In the state `blocked`: what it waits for. Never a key, value or secret. */
  readonly waitsFor?: string | undefined;
  readonly runs: number;
  /** The runs in which something failed. */
  readonly failures: number;
  /** The same since the last run in which nothing did. */
  readonly consecutiveFailures: number;
  /** The run in progress, which has no duration yet, or else the latest. */
  readonly lastRun?:
    | { readonly startedAtMs: number; readonly durationMs?: number | undefined }
    | undefined;
  readonly nextRunAtMs?: number | undefined;
  /** It stays after later runs have succeeded. */
  readonly lastError?: JobError | undefined;
}

/** The jobs of one process, by name and bucket. */
export type JobRegistry = Map<string, { readonly status: JobStatus }>;
