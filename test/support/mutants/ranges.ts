import type { Mutant } from "./mutant.ts";

const BY_RANGE_READS = { workload: "ranges", checkers: ["range-reads"], seeds: 12 } as const;

/** Mutants of listings: of range reads in buckets with partition keys, and of folders. */
export const RANGES: Readonly<Record<string, Mutant>> = {
  "range-read-of-one-replica": {
    breaks: "a range read queries one replica instead of a quorum",
    file: "src/coordinator/listing/list-groups",
    find: "r: rOf(set)",
    replace: "r: partition === undefined ? rOf(set) : 1",
    ...BY_RANGE_READS,
  },
  "reverse-pages-end-ascending": {
    breaks: "when replicas disagree about a key, a reverse page is cut as if it were ascending",
    file: "src/core/listing/merge-live",
    find: "upTo(cleared, end, order)",
    replace: "upTo(cleared, end, compareBytes)",
    ...BY_RANGE_READS,
  },
  "count-trusts-one-replica": {
    breaks: "a count takes one replica's number for a partition whose replicas differ",
    file: "src/core/listing/partition-counts",
    find: "return isAgreed ?",
    replace: "return isAgreed || replicas.length > 0 ?",
    ...BY_RANGE_READS,
  },
  "dead-witness-shows-folder": {
    breaks: "a folder is listed although the quorum has deleted its witness",
    file: "src/coordinator/listing/page",
    find: "this.#liveRecord(entry, now) === undefined",
    replace: "entry === undefined",
    ...BY_RANGE_READS,
    workload: "listings",
  },
};
