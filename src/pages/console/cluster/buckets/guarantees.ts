import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { majority, VALUE_BYTES_MAX } from "../../../../core/buckets/bucket.ts";
import { queryQuorumMin } from "../../../../core/buckets/query-quorum-size.ts";

export type GuaranteeInputs = Omit<Bucket, "name">;

/** What clients of a bucket can rely on, as docs/CONSISTENCY.md has it. */
export interface Guarantees {
  /** What becomes of an acknowledged write, and what a read shows. */
  readonly main: readonly [survival: string, reads: string];
  readonly more: readonly string[];
}

export function guaranteesOf(bucket: GuaranteeInputs): Guarantees {
  return {
    main: [survivalOf(bucket), readsOf(bucket)],
    more: [
      ...steadinessOf(bucket),
      ...concurrencyOf(bucket),
      availabilityOf(bucket),
      ...othersOf(bucket),
    ],
  };
}

function survivalOf({ durability, mode, n, w }: GuaranteeInputs): string {
  if (durability === "async" && mode !== "strong") {
    return "An acknowledged write survives the end of any process, but a power cut may take it.";
  }
  if (n === 1) {
    return "An acknowledged write survives a power cut, but each key is on one disk only.";
  }
  return w === 1
    ? "An acknowledged write survives a power cut, but is sure to be on one disk only."
    : `An acknowledged write survives a power cut, and the loss of any ${disks(w - 1)}.`;
}

function readsOf({ mode, n, r, w }: GuaranteeInputs): string {
  if (mode === "strong") {
    return "Reads and writes of a key take place one after another, as if on one machine.";
  }
  return r + w > n
    ? "A read sees every write that was acknowledged before it."
    : "A read may miss what was written before it; clients with a session see at least their own writes.";
}

function steadinessOf({ mode, n, r, readRepair, w }: GuaranteeInputs): readonly string[] {
  if (mode === "strong") return [];
  if (2 * r > n && readRepair === "blocking") {
    return ["Once a read has returned a version, no later read returns an older one."];
  }
  return [
    r + w > n
      ? "A read may show a write that is still under way, and the next read the state before it."
      : "A read may return an older version than the read before it.",
  ];
}

const BLIND_WRITES: ReadonlyMap<string, string> = new Map([
  ["overwrite", "replaces what is there"],
  ["sibling", "stands beside what is there"],
  ["refuse", "is refused"],
]);

function concurrencyOf({ blindWrites, mode, siblingsMax }: GuaranteeInputs): readonly string[] {
  if (mode === "strong") {
    return ["A write can name a condition, as locks, counters and unique names need it."];
  }
  if (mode !== "siblings") {
    return ["Of two writes at the same time one stays, and the other is gone."];
  }
  return [
    `Writes at the same time stay beside each other, up to ${siblingsMax} of them, until a client merges them.`,
    `A write without the context of a read ${BLIND_WRITES.get(blindWrites) ?? blindWrites}.`,
  ];
}

function availabilityOf({ n, r, w }: GuaranteeInputs): string {
  const reads = n - r;
  const writes = n - Math.max(w, queryQuorumMin({ n, r, w }));
  const most = Math.max(reads, writes);
  if (n === 1) return "While the node of a key is away, it can be neither read nor written.";
  if (most === 0) return `Reads and writes need all ${numeral(n)} nodes of a key.`;
  const goOn = `go on while any ${numeral(most)} of the ${numeral(n)} nodes of a key ${are(most)} away`;
  // Without a majority of the members nobody knows whether others have changed who holds the keys.
  const isDecided = r + w <= n || n === 2 || n - most >= majority(n);
  const also = isDecided ? "" : " Most members of the cluster have to be there for this.";
  if (reads === writes) return `Reads and writes ${goOn}.${also}`;
  const least = Math.min(reads, writes);
  const others = least === 0 ? "need all of them" : `while any ${numeral(least)} ${are(least)}`;
  return reads > writes
    ? `Reads ${goOn}, writes ${others}.${also}`
    : `Writes ${goOn}, reads ${others}.${also}`;
}

function othersOf(bucket: GuaranteeInputs): readonly string[] {
  const { changes, deletesKeptSeconds, ttlSeconds, valueBytesMax } = bucket;
  return [
    ...(ttlSeconds === null
      ? []
      : [`A value expires after ${spanText(ttlSeconds)}, unless its write says otherwise.`]),
    ...(changes === "on"
      ? [
          `Clients can follow what changes. One that was away for more than ${spanText(deletesKeptSeconds)} begins anew.`,
        ]
      : []),
    ...(valueBytesMax < VALUE_BYTES_MAX
      ? [`A value has at most ${valueBytesMax.toLocaleString("en")} bytes.`]
      : []),
  ];
}

const NUMERALS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"];

function numeral(count: number): string {
  return NUMERALS[count] ?? `${count}`;
}

function are(count: number): string {
  return count === 1 ? "is" : "are";
}

function disks(count: number): string {
  return count === 1 ? "one disk" : `${numeral(count)} disks`;
}

const UNITS = [
  [86_400, "day"],
  [3_600, "hour"],
  [60, "minute"],
  [1, "second"],
] as const;

/** Exact, in the largest unit that allows it. */
export function spanText(seconds: number): string {
  const [size, unit] = UNITS.find(([each]) => seconds % each === 0) ?? [1, "second"];
  const count = seconds / size;
  return count === 1 ? `1 ${unit}` : `${count.toLocaleString("en")} ${unit}s`;
}
