// Every type that the package exports. `client.ts` re-exports them, beside its classes and functions.

// Settings and errors
export type { ErrorCode, ErrorData, Outcome, Retry } from "../core/errors.ts";
export type {
  ClientModules,
  ClientOptions,
  ClientSettings,
  SiteSettings,
  TwoSiteSettings,
} from "./options.ts";

// Reads and writes
export type { BatchOperation, BatchResult, BatchUpdate, BatchUpdateResult } from "./batch.ts";
export type {
  ChangesOptions,
  ChangesPageOptions,
  DeleteOptions,
  GetOptions,
  IncrementOptions,
  ListEntriesOptions,
  ListOptions,
  Merge,
  Merged,
  Moment,
  PutOptions,
  QuorumChoice,
  RefundOptions,
  RepairOptions,
  TouchOptions,
  UpdateOptions,
  WatchOptions,
} from "./calls/call-options.ts";
export type { Value } from "./calls/content.ts";
export type {
  JsonBucket,
  JsonBucketOptions,
  JsonChange,
  JsonEntry,
  JsonPage,
  JsonUpdateResult,
} from "./json-bucket.ts";
export type {
  Absent,
  Conflict,
  Found,
  ReadResult,
  Sibling,
  SiblingContent,
} from "./responses/reading.ts";
export type {
  Counted,
  IncrementResult,
  Limited,
  Readiness,
  Touched,
  TouchResult,
  WriteResult,
} from "./responses/results.ts";

// Sets and counts
export type { CountsBucket, SetsBucket } from "./crdt/buckets.ts";
export type { Amounts, Items } from "./crdt/items.ts";
export type { CrdtAddOptions, CrdtGetOptions, CrdtRemoveOptions } from "./crdt/keys.ts";
export type { StoredValue, StoredValues } from "./crdt/read.ts";

// Listings and change feeds
export type { Change, ChangedValue, ChangesPage } from "./calls/changes-page.ts";
export type {
  KeyMetadata,
  KeyValue,
  ListPage,
  MetadataPage,
  ValuesPage,
} from "./calls/list-page.ts";
export type { LiveCopy } from "./live-copy/live-copy.ts";
export type {
  LiveChange,
  LiveCopyOptions,
  LiveCopyStatus,
  LiveValue,
} from "./live-copy/options.ts";
export type {
  DeletePrefixOptions,
  DeletePrefixProgress,
  DeletePrefixResult,
} from "./prefix/delete-prefix.ts";
export type { CountOptions } from "./prefix/count.ts";
export type { FeedStatus } from "./updating/feed-status.ts";
export type { ChangeEvent } from "./updating/subscribe.ts";

// History
export type {
  HistoryOptions,
  HistoryPage,
  HistoryScope,
  KeyVersion,
  PurgeOptions,
  ValueVersion,
} from "./calls/history-calls.ts";

// Transactions
export type { CommitOptions, TransactionBuilder } from "./transactions/builder.ts";
export type { TransactionResult } from "./transactions/requests.ts";
export type { Transaction } from "./transactions/transaction.ts";
export type { KeyInBucket, TransactOptions } from "./transactions/transactions.ts";

// Locks, elections and service discovery
export type { Leader } from "./leases/leader.ts";
export type { Lease } from "./leases/lease.ts";
export type { LeaseOptions, LockOptions, ObserveOptions } from "./leases/lease-options.ts";
export type { Instance } from "./leases/observe.ts";
export type { Registration } from "./leases/registration.ts";

// Administration
export type { CompactionStatus } from "../core/compaction.ts";
export type { RepairStatus } from "../core/convergence.ts";
export type { ClusterUsage } from "../core/usage/cluster-usage.ts";
export type { Admin } from "./admin.ts";
export type {
  Bucket,
  BucketExpectation,
  BucketList,
  BucketSettings,
} from "./calls/bucket-calls.ts";
export type { ClusterStatus, UpgradeStatus } from "./calls/cluster-status.ts";
export type { Member, MemberList, MemberPlace } from "./calls/member-calls.ts";
export type { Plan, PlanRequest, PlanStatus, TransferLimit } from "./calls/plan-calls.ts";
export type {
  ExportedUser,
  ExportedUsers,
  UserList,
  UserReplaced,
  UsersReplacement,
} from "./calls/user-calls.ts";
export type { SavedUser, UserChanges, UserSettings } from "./user-admin.ts";
export type { KeyExplanation, KeyPlacement } from "./responses/key-explanation.ts";
