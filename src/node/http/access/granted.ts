import type { BucketName, Key } from "../../../core/ids.ts";
import type { KeySelection } from "../../../core/listing/key-range.ts";
import type {
  HistoryOperations,
  HistoryScope,
  PurgeRequest,
  SnapshotRequest,
  VersionsRequest,
} from "../../../ports/history.ts";
import type { Mirrors } from "../../../ports/mirrors.ts";
import type {
  AtomicReadRequest,
  BatchItem,
  BatchRequest,
  ChangesRequest,
  ExplainRequest,
  KeyAddress,
  ListRequest,
  Operations,
  ReadRequest,
  ReadResult,
  TransactionOperation,
  TransactionRequest,
  WriteRequest,
} from "../../../ports/operations.ts";
import type { RequestAccess } from "./request-access.ts";

// Invariant: a route reaches no key that its user's grants do not cover. Routes have only `GrantedOperations`, whose
// requests need the types below, and only the checks in this file return those. The brands are on the fields, so that a
// request which is copied with another key or bucket loses its proof.

declare const READABLE: unique symbol;
declare const WRITABLE: unique symbol;
declare const WHOLE: unique symbol;
declare const OPERATED: unique symbol;

type Readable<T> = T & { readonly [READABLE]: true };
type Writable<T> = Readable<T> & { readonly [WRITABLE]: true };

export interface ReadableKey {
  readonly bucket: Readable<BucketName>;
  readonly key: Readable<Key>;
}

export interface WritableKey {
  readonly bucket: Writable<BucketName>;
  readonly key: Writable<Key>;
}

export interface ReadableRange {
  readonly bucket: Readable<BucketName>;
  readonly prefix: Uint8Array & { readonly [WHOLE]: true };
}

/** The history of a key or a prefix is as readable as its keys. */
export interface ReadableScope {
  readonly bucket: Readable<BucketName>;
  readonly scope: HistoryScope & (Pick<ReadableKey, "key"> | Pick<ReadableRange, "prefix">);
}

export type ReadableBucket = BucketName & { readonly [WHOLE]: true };

export type OperatedBucket = BucketName & { readonly [OPERATED]: true };

export type GrantedItem =
  | (BatchItem & { readonly kind: "read" } & ReadableKey)
  | (BatchItem & WritableKey);

export type GrantedStep =
  | (TransactionOperation & { readonly write?: undefined } & ReadableKey)
  | (TransactionOperation & WritableKey);

type Taking<Name extends keyof Operations, Request> = (
  request: Request,
) => ReturnType<Operations[Name]>;

/** {@link Operations} as routes see them. They cannot call a new one until it is listed here. */
export interface GrantedOperations extends Pick<
  Operations,
  "caughtUp" | "checkNotDelayed" | "locate"
> {
  readonly read: Taking<"read", ReadRequest & ReadableKey>;
  readonly watch: (
    request: ReadRequest & ReadableKey,
    isChanged: (found: ReadResult) => boolean,
  ) => Promise<ReadResult>;
  readonly explain: Taking<"explain", ExplainRequest & ReadableKey>;
  readonly write: Taking<"write", WriteRequest & WritableKey>;
  readonly checkPut: Taking<"checkPut", Omit<WriteRequest, "content"> & WritableKey>;
  readonly list: Taking<"list", ListRequest & ReadableRange>;
  readonly changes: Taking<"changes", ChangesRequest & ReadableRange>;
  readonly batch: Taking<"batch", BatchRequest & { readonly items: readonly GrantedItem[] }>;
  readonly transact: Taking<
    "transact",
    TransactionRequest & { readonly operations: readonly GrantedStep[] }
  >;
  readonly readAtomically: Taking<
    "readAtomically",
    AtomicReadRequest & { readonly keys: readonly ReadableKey[] }
  >;
  readonly history: GrantedHistory;
}

interface GrantedHistory {
  readonly versions: (
    request: VersionsRequest & ReadableScope,
  ) => ReturnType<HistoryOperations["versions"]>;
  readonly snapshot: (
    request: SnapshotRequest & ReadableScope,
  ) => ReturnType<HistoryOperations["snapshot"]>;
  readonly purge: (
    request: PurgeRequest & { readonly bucket: OperatedBucket },
  ) => ReturnType<HistoryOperations["purge"]>;
}

type BucketReads = "compare" | "recent" | "serve" | "status";

/** {@link Mirrors} as routes see them: whatever returns keys or sizes needs the whole bucket. */
export type GrantedMirrors = Omit<Mirrors, BucketReads | "latest"> & {
  readonly [Name in BucketReads]: Mirrors[Name] extends (
    bucket: BucketName,
    ...rest: infer Rest
  ) => infer Result
    ? (bucket: ReadableBucket, ...rest: Rest) => Result
    : never;
};

/** @throws KvError as {@link RequestAccess.authorize}, like all checks here */
export function readableKey<A extends KeyAddress>(
  access: RequestAccess,
  address: A,
): A & ReadableKey {
  access.authorize({ role: "reader", bucket: address.bucket, key: address.key });
  return address as A & ReadableKey;
}

export function writableKey<A extends KeyAddress>(
  access: RequestAccess,
  address: A,
): A & WritableKey {
  access.authorize({ role: "writer", bucket: address.bucket, key: address.key });
  return address as A & WritableKey;
}

/** @param request with its final bounds, which are part of what is checked */
export function readableRange<R extends KeySelection & { readonly bucket: BucketName }>(
  access: RequestAccess,
  request: R,
): R & ReadableRange {
  access.authorize({ role: "reader", bucket: request.bucket, range: request });
  return request as R & ReadableRange;
}

/** @param role `operator` if reading every key is not enough for the request */
export function readableBucket(
  access: RequestAccess,
  bucket: BucketName,
  role: "reader" | "operator" = "reader",
): ReadableBucket {
  access.authorize({ role, bucket });
  return bucket as ReadableBucket;
}

export function readableScope(
  access: RequestAccess,
  bucket: BucketName,
  { key, prefix }: HistoryScope,
): ReadableScope {
  if (key !== undefined) {
    const address = readableKey(access, { bucket, key });
    return { bucket: address.bucket, scope: { key: address.key } };
  }
  const range = readableRange(access, { bucket, prefix });
  return { bucket: range.bucket, scope: { prefix: range.prefix } };
}

export function operatedBucket(access: RequestAccess, bucket: BucketName): OperatedBucket {
  access.authorize({ role: "operator", bucket });
  return bucket as OperatedBucket;
}

export function grantedItem(access: RequestAccess, item: BatchItem): GrantedItem {
  return item.kind === "read" ? readableKey(access, item) : writableKey(access, item);
}

/** A check reveals its key's ETag, so it is a read. */
export function grantedStep(access: RequestAccess, step: TransactionOperation): GrantedStep {
  return isCheck(step) ? readableKey(access, step) : writableKey(access, step);
}

function isCheck(
  step: TransactionOperation,
): step is TransactionOperation & { readonly write?: undefined } {
  return step.write === undefined;
}
