import type { ReplicaResponse } from "../response.ts";
import { assert } from "../assert.ts";
import type { Mode } from "../buckets/bucket.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { DigestResponse, ReadResponse } from "../messages/response.ts";
import type { RecordKey } from "../record-key.ts";
import { merge } from "../version/merge.ts";
import { isCollectable } from "../version/gc-eligibility.ts";
import { digestOf, type Digest, type KvRecord } from "../version/record.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/** What the caller must do with the R responses of a read. */
export type ReadAction =
  | { readonly kind: "respond"; readonly record: KvRecord | undefined }
  /** Replicas disagree, and those in `from` have sent only digests. */
  | { readonly kind: "fetch"; readonly from: readonly NodeId[] }
  /** Replicas disagree: only `holders` have `record`, the merge of all responses. */
  | {
      readonly kind: "write-back";
      readonly record: KvRecord;
      readonly holders: ReadonlySet<NodeId>;
      /** The replicas that responded with anything else. */
      readonly stale: readonly NodeId[];
    };

/** One replica's response. These are kept in an array, because searching a handful is faster than building a Map. */
interface ReplicaDigest {
  readonly node: NodeId;
  readonly digest: Digest;
}

/** A digest whose record is known, because some replica has sent the record itself. */
interface Known {
  readonly digest: Digest;
  readonly record: KvRecord | undefined;
}

/** The cluster GC watermark for a key's records of this mode: replicas remove tombstones up to it, each at its own pace. */
type WatermarkOf = (key: RecordKey, mode: Mode) => HlcTimestamp;

const noWatermark: WatermarkOf = () => NO_TIMESTAMP;

/**
 * The quorum of an `lww` or `siblings` read. It collects R records, or only their digests, and then tells the caller
 * whether to respond, to fetch the records that differ, or to repair replicas ({@link ReadAction}).
 */
export class ReadQuorum {
  readonly #key: RecordKey;
  readonly #tally: Tally;
  readonly #watermarkOf: WatermarkOf;
  readonly #responses: ReplicaDigest[] = [];
  readonly #known: Known[] = [];
  #clock: HlcTimestamp = NO_TIMESTAMP;

  constructor(key: RecordKey, size: QuorumSize, watermarkOf: WatermarkOf = noWatermark) {
    this.#watermarkOf = watermarkOf;
    this.#key = key;
    this.#tally = new Tally(size);
  }

  add(node: NodeId, response: ReplicaResponse<ReadResponse | DigestResponse>): void {
    this.#tally.add(node, response.kind);
    if (response.kind !== "ok") return;
    const { value } = response;
    if (value.clock > this.#clock) this.#clock = value.clock;
    if ("digest" in value) this.#responses.push({ node, digest: value.digest });
    else this.#addRecord(node, digestOf(value.record), value.record);
  }

  /**
   * Imports the responses from an earlier round of the same read whose records are known.
   *
   * @returns the replicas that sent them
   */
  adopt(earlier: ReadQuorum): ReadonlySet<NodeId> {
    const nodes = new Set<NodeId>();
    for (const { node, digest } of earlier.#responses) {
      const known = earlier.#findKnown(digest);
      if (known === undefined) continue;
      nodes.add(node);
      this.#tally.add(node, "ok");
      this.#addRecord(node, digest, known.record);
    }
    if (earlier.#clock > this.#clock) this.#clock = earlier.#clock;
    return nodes;
  }

  #addRecord(node: NodeId, digest: Digest, record: KvRecord | undefined): void {
    this.#responses.push({ node, digest });
    if (this.#findKnown(digest) === undefined) this.#known.push({ digest, record });
  }

  #findKnown(digest: Digest): Known | undefined {
    return this.#known.find((known) => known.digest === digest);
  }

  verdict(): Verdict {
    return this.#tally.verdict();
  }

  get acked(): number {
    return this.#tally.succeeded;
  }

  /** The replicas that have sent a record or a digest. */
  get responders(): readonly NodeId[] {
    return this.#responses.map(({ node }) => node);
  }

  /** The size of the largest record; undefined if the replicas have sent only digests. */
  get recordBytesMax(): number | undefined {
    if (this.#known.length === 0) return undefined;
    return Math.max(...this.#known.map(({ record }) => record?.bytes.length ?? 0));
  }

  /** The highest clock reading among the responding replicas, used to check expiry. */
  get clock(): HlcTimestamp {
    return this.#clock;
  }

  /** Decides what to do with the R responses. Reporting absence needs a quorum, just as returning a value does. */
  finalAction(): ReadAction {
    assert(this.verdict() === "met", "an action needs the quorum");
    // All responses agree, and at least one of them has the record and not only its digest.
    const [first] = this.#known;
    if (first !== undefined && this.#responses.every(({ digest }) => digest === first.digest)) {
      return { kind: "respond", record: first.record };
    }
    const from = this.#responses.filter(({ digest }) => this.#findKnown(digest) === undefined);
    if (from.length > 0) return { kind: "fetch", from: from.map(({ node }) => node) };
    let merged: KvRecord | undefined;
    for (const { record } of this.#known) {
      if (record !== undefined) merged = merge(this.#key, merged, record);
    }
    assert(merged !== undefined, "replicas that disagree do not all hold nothing");
    // Replicas collect tombstones at their own pace. If they differ only in that, a repair would put one back.
    const watermark = this.#watermarkOf(this.#key, merged.mode);
    const isAbsentOrCollectable = ({ record }: Known): boolean =>
      record === undefined || isCollectable(record, watermark);
    if (this.#known.every(isAbsentOrCollectable)) return { kind: "respond", record: merged };
    const digest = digestOf(merged);
    const holders = this.#responses.filter((replica) => replica.digest === digest);
    return {
      kind: "write-back",
      record: merged,
      holders: new Set(holders.map(({ node }) => node)),
      stale: this.#responses.flatMap((replica) =>
        replica.digest === digest ? [] : [replica.node],
      ),
    };
  }
}
