import type { QuorumTransition } from "../../core/buckets/quorum-transition.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { parseBucketName } from "../../core/ids.ts";
import { checkWord, shown } from "../arguments.ts";
import { refusalOf } from "../responses/response.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";

/** A bucket and its properties. */
export interface Bucket {
  readonly name: string;
  readonly mode: string;
  readonly n: number;
  /** Present if `n` is below 3 only for lack of members. It becomes 3 once there are three. */
  readonly isNDefault?: true | undefined;
  readonly r: number;
  readonly w: number;
  readonly durability: string;
  readonly readRepair: string;
  readonly ttlSeconds: number | null;
  readonly valueBytesMax: number;
  /** The size quota; absent if the bucket has none. Set it to null to remove it. */
  readonly quotaBytes?: number | null | undefined;
  readonly blindWrites: string;
  readonly siblingsMax: number;
  readonly changes: string;
  readonly deletesKeptSeconds: number;
  /** How long replaced versions are kept; absent without a history. Set it to null to turn that off. */
  readonly historySeconds?: number | null | undefined;
  /** How many leading segments of a key are its partition key. Absent if the entire key places it. */
  readonly partitionSegments?: number | undefined;
  /** Present while a change of `r` or `w` is pending: the quorums that requests use until it is safe. */
  readonly transition?: QuorumTransition | undefined;
}

export interface BucketList {
  readonly documentVersion: number;
  readonly buckets: readonly Bucket[];
  /** Names of removed buckets. They cannot be reused until their data is deleted from all disks. */
  readonly removed: readonly string[];
}

/** The properties to set when creating or changing a bucket. `ttlSeconds: null` removes the time to live. */
export type BucketSettings = Partial<Omit<Bucket, "name" | "isNDefault" | "transition">>;

/** `absent`: only create the bucket. `present`: only change an existing one. If omitted, do either. */
export type BucketExpectation = "absent" | "present";

/** An R that overlaps every write quorum, even if the bucket's own R is smaller. @returns undefined in strong mode, where every read does */
export function completeReadQuorum({ mode, n, r, w, transition }: Bucket): number | undefined {
  return mode === "strong" ? undefined : Math.max(r, n - (transition?.storedW ?? w) + 1);
}

export const LIST_BUCKETS: ConfigCall<BucketList> = {
  method: "GET",
  target: "/v1/buckets",
  headers: {},
  body: undefined,
  interpret(response) {
    const listed = interpretObject<SentBucketList>(response, "buckets");
    return "value" in listed ? { value: withTransitions(listed.value) } : listed;
  },
};

interface SentBucketList extends BucketList {
  readonly transitions?: Readonly<Record<string, QuorumTransition>>;
}

function withTransitions({ transitions, ...list }: SentBucketList): BucketList {
  if (transitions === undefined) return list;
  const byName = new Map(Object.entries(transitions));
  const buckets = list.buckets.map((bucket) =>
    byName.has(bucket.name) ? { ...bucket, transition: byName.get(bucket.name) } : bucket,
  );
  return { ...list, buckets };
}

export function showBucketCall(name: string): ConfigCall<Bucket> {
  return {
    method: "GET",
    target: bucketTarget(name),
    // `deletePrefix`, `leaders` and `discover` begin with this call, and must work without the first site.
    bucket: name,
    headers: {},
    body: undefined,
    interpret: (response) => interpretObject(response, "mode"),
  };
}

export function putBucketCall(
  name: string,
  properties: BucketSettings,
  expect: BucketExpectation | undefined,
): ConfigCall<Bucket> {
  if (typeof properties !== "object") {
    throw new TypeError(`a bucket's properties must be an object, not ${shown(properties)}`);
  }
  // Programs may say "no condition" with "any" or a falsy value, as in `isNew && "absent"`.
  if (expect && !["absent", "present", "any"].includes(expect)) {
    throw new TypeError(`the option expect takes "absent" or "present", not ${shown(expect)}`);
  }
  return {
    method: "PUT",
    target: bucketTarget(name),
    bucket: name,
    headers: {
      "content-type": "application/json",
      ...(expect === "absent" && { "if-none-match": "*" }),
      ...(expect === "present" && { "if-match": "*" }),
    },
    body: utf8(JSON.stringify(properties)),
    interpret: (response) => interpretObject(response, "mode"),
  };
}

/** With `sites` it goes to the first: a program that removes the old copy after a migration must not hit the new one. */
export function removeBucketCall(name: string): ConfigCall<undefined> {
  return {
    method: "DELETE",
    target: bucketTarget(name),
    headers: {},
    body: undefined,
    interpret: (response) => (response.status === 204 ? { value: undefined } : refusalOf(response)),
  };
}

function bucketTarget(name: string): string {
  checkWord("a bucket's name", name);
  return `/v1/buckets/${parseBucketName(name)}`;
}
