import {
  majority,
  SIBLINGS_MAX,
  VALUE_BYTES_MAX,
  type BucketProperties,
  type Mode,
} from "./bucket.ts";
import { KvError, excerpt } from "../errors.ts";
import { integer, oneOf, type Limits } from "../config/option-values.ts";
import { TTL_SECONDS_MAX } from "../version/version.ts";
import { PARTITION_SEGMENTS_MAX } from "../partition-key.ts";

interface PropertySpec<T> {
  /** The property's type in JSON; `null` stands for the text `none`. */
  readonly json: "number" | "text";
  readonly parse: (text: string) => T;
  /** The limits of a number of bytes, which takes a unit on the command line. */
  readonly size?: Limits;
  /** The allowed values of an enumeration. */
  readonly choices?: readonly string[];
  /**
   * The value when none is given at creation. The default of `n` reads only `members`, those of `r` and `w` read only
   * the new bucket's `n`, that of `blindWrites` only its mode, and the others nothing. Callers pass a dummy for what is
   * not read.
   */
  readonly default: (bucket: {
    readonly members: number;
    readonly n: number;
    readonly mode?: Mode | undefined;
  }) => T;
  /** Never changes after creation. */
  readonly fixed?: true;
  /** Only buckets of these modes can choose the property; undefined: all can. */
  readonly modes?: readonly Mode[];
  /** Earlier releases do not know the property, so the cluster configuration omits it while it has its default. */
  readonly isOmittedByDefault?: true;
  readonly doc: string;
}

export const N_DEFAULT = 3;
const DELETES_KEPT_SECONDS = 7 * 24 * 3_600;
const REPLICAS_MAX = 999;
const enumeration = <const T extends string>(...choices: readonly T[]) =>
  ({ json: "text", parse: oneOf(...choices), choices }) as const;
const replicas = integer({ min: 1, max: REPLICAS_MAX });
const segments = integer({ min: 1, max: PARTITION_SEGMENTS_MAX });
const QUOTA_BYTES: Limits = { min: 1, max: Number.MAX_SAFE_INTEGER };
const VALUE_BYTES: Limits = { min: 0, max: VALUE_BYTES_MAX };
const quota = integer(QUOTA_BYTES);
const seconds = integer({ min: 1, max: TTL_SECONDS_MAX });
const historySeconds = integer({ min: 60, max: TTL_SECONDS_MAX });

/** The bucket properties. Parsing, validation and documentation all derive from this table. */
export const PROPERTIES: {
  readonly [K in keyof BucketProperties]-?: PropertySpec<BucketProperties[K]>;
} = {
  mode: {
    ...enumeration("lww", "siblings", "strong"),
    default: () => "lww",
    fixed: true,
    doc: "how concurrent writes are resolved: lww keeps the newest; siblings keeps all until a client merges them; strong makes each key linearizable and supports conditional writes",
  },
  n: {
    json: "number",
    parse: replicas,
    default: ({ members }) => Math.min(N_DEFAULT, members),
    fixed: true,
    doc: "replicas of each key, at most the number of members; unless it is given, it becomes 3 once the cluster has three",
  },
  r: {
    json: "number",
    parse: replicas,
    default: ({ n }) => majority(n),
    modes: ["lww", "siblings"],
    doc: "replicas that must respond to a read",
  },
  w: {
    json: "number",
    parse: replicas,
    default: ({ n }) => majority(n),
    modes: ["lww", "siblings"],
    doc: "replicas that must acknowledge a write",
  },
  durability: {
    ...enumeration("sync", "async"),
    default: () => "sync",
    modes: ["lww", "siblings"],
    doc: "sync: on disk before it is acknowledged; async: handed to the operating system",
  },
  readRepair: {
    ...enumeration("blocking", "background"),
    default: () => "blocking",
    modes: ["lww", "siblings"],
    doc: "blocking: a read whose replicas disagree repairs them first; background: it responds first and repairs afterwards",
  },
  ttlSeconds: {
    json: "number",
    parse: (text) => (text === "none" ? undefined : seconds(text)),
    default: () => undefined,
    doc: "default TTL of values; none: they do not expire",
  },
  valueBytesMax: {
    json: "number",
    size: VALUE_BYTES,
    parse: integer(VALUE_BYTES),
    default: () => VALUE_BYTES_MAX,
    doc: "maximum size of a value in a put",
  },
  quotaBytes: {
    json: "number",
    size: QUOTA_BYTES,
    parse: (text) => (text === "none" ? undefined : quota(text)),
    default: () => undefined,
    isOmittedByDefault: true,
    doc: "approximate limit on the bytes of all keys and values, without replicas; a full bucket rejects client writes that add bytes, except a few leases",
  },
  blindWrites: {
    ...enumeration("overwrite", "sibling", "refuse"),
    // The other modes ignore it, and store this value.
    default: ({ mode }) => (mode === "siblings" ? "sibling" : "overwrite"),
    modes: ["siblings"],
    doc: "a write without a causal context: sibling keeps a put beside the stored values and rejects a delete, overwrite replaces them, refuse rejects both",
  },
  siblingsMax: {
    json: "number",
    parse: integer({ min: 1, max: SIBLINGS_MAX }),
    default: () => SIBLINGS_MAX,
    modes: ["siblings"],
    doc: "limit on siblings per key, checked by one replica on each client write",
  },
  changes: {
    ...enumeration("off", "on"),
    default: () => "off",
    isOmittedByDefault: true,
    doc: "on: enables the bucket's change feed, which makes writes more expensive",
  },
  deletesKeptSeconds: {
    json: "number",
    parse: integer({ min: 3_600, max: TTL_SECONDS_MAX }),
    default: () => DELETES_KEPT_SECONDS,
    isOmittedByDefault: true,
    doc: "with changes on: minimum time that tombstones are kept; a subscriber disconnected for longer may have to restart from a snapshot, and raising it restarts all subscribers",
  },
  historySeconds: {
    json: "number",
    parse: (text) => (text === "none" ? undefined : historySeconds(text)),
    default: () => undefined,
    isOmittedByDefault: true,
    doc: "how long each version and delete stays readable after it was replaced; none: the bucket keeps no history",
  },
  partitionSegments: {
    json: "number",
    parse: (text) => (text === "none" ? undefined : segments(text)),
    default: () => undefined,
    fixed: true,
    doc: "how many leading segments of a key are its partition key: with 2, all keys under user/42/ share their replicas, and one quorum lists them; a leading slash ends an empty first segment; none: the entire key places it",
  },
};

export type PropertyName = keyof BucketProperties;
const NAMES = Object.keys(PROPERTIES) as readonly PropertyName[];

/** @throws KvError `bucket-property-invalid` naming the property */
export function parseProperties(json: unknown): Partial<BucketProperties> {
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    throw invalid("the properties must be a JSON object");
  }
  // A bucket's JSON may have these read-only fields, and clients send back what they have read.
  const entries = Object.entries(json).filter(
    ([key]) => key !== "transition" && key !== "isNDefault",
  );
  const input = entries.map(([key, value]: [string, unknown]) => {
    const name = NAMES.find((candidate) => candidate === key);
    if (name === undefined)
      throw invalid(
        `the property ${excerpt(key)} is unknown; valid properties are ${NAMES.join(", ")}`,
      );
    return [name, parseProperty(name, value)];
  });
  return Object.fromEntries(input) as Partial<BucketProperties>;
}

function parseProperty(name: PropertyName, value: unknown): unknown {
  const { json, parse } = PROPERTIES[name];
  const text = textOf(value, json);
  if (text === undefined) {
    // A property accepts null if its default is "none". No cluster size changes that.
    const isOptional = PROPERTIES[name].default({ members: 1, n: 1 }) === undefined;
    const type = `${json === "text" ? "string" : json}${isOptional ? " or null" : ""}`;
    throw invalid(`${name} must be a ${type}, not ${JSON.stringify(value ?? null).slice(0, 80)}`);
  }
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    throw new KvError("bucket-property-invalid", `${name}: ${error.message}`, {}, { cause: error });
  }
}

/** @returns undefined: the value is of another type. */
function textOf(value: unknown, json: "number" | "text"): string | undefined {
  if (value === null) return "none";
  if (json === "number") return typeof value === "number" ? String(value) : undefined;
  return typeof value === "string" ? value : undefined;
}

/** Whether the cluster configuration omits the property: earlier releases do not know it, and it has its default. */
export function isOmittedFromConfig(name: string, value: unknown): boolean {
  const spec = Object.entries(PROPERTIES).find(([known]) => known === name)?.[1];
  return (
    spec?.isOmittedByDefault === true && (value ?? undefined) === spec.default({ members: 0, n: 0 })
  );
}

/** Properties of the bucket that always exists: n = 3, or all members if there are fewer; r = w = majority. */
export function defaultBucketProperties(members: number): BucketProperties {
  return newBucket({}, members);
}

/** All properties of a new bucket. @throws KvError `bucket-property-invalid` */
export function newBucket(input: Partial<BucketProperties>, members: number): BucketProperties {
  const n = input.n ?? PROPERTIES.n.default({ members, n: 0 });
  const defaults = NAMES.map((name) => [
    name,
    PROPERTIES[name].default({ members, n, mode: input.mode }),
  ]);
  const bucket = { ...Object.fromEntries(defaults), ...input } as BucketProperties;
  checkMode(bucket, input);
  return checked(bucket, members);
}

export function hasProperty(mode: string, name: PropertyName): boolean {
  return PROPERTIES[name].modes?.some((other) => other === mode) ?? true;
}

/** Rejects a property that has no effect in this mode, because setting it must be a mistake. */
function checkMode({ mode, n }: BucketProperties, input: Partial<BucketProperties>): void {
  // Defaults are allowed, so that a client can send back all the properties that it has read.
  const isChosen = (name: PropertyName): boolean =>
    input[name] !== undefined && input[name] !== PROPERTIES[name].default({ members: 0, n });
  const unsupported = NAMES.find((name) => !hasProperty(mode, name) && isChosen(name));
  if (unsupported === undefined) return;
  throw invalid(
    `${unsupported}: only buckets of mode ${PROPERTIES[unsupported].modes?.join(" or ")} have this property, and this bucket has mode ${mode}`,
  );
}

/** The bucket with the given properties changed. @throws KvError `bucket-property-invalid`, `bucket-exists` */
export function changedBucket(
  bucket: BucketProperties,
  input: Partial<BucketProperties>,
  members: number,
): BucketProperties {
  for (const name of NAMES) {
    if (PROPERTIES[name].fixed && name in input && input[name] !== bucket[name]) {
      throw new KvError(
        "bucket-exists",
        `the bucket's ${name} is ${bucket[name] ?? "none"} and cannot change after the bucket is created`,
      );
    }
  }
  checkMode(bucket, input);
  return checked({ ...bucket, ...input }, members);
}

function checked(bucket: BucketProperties, members: number): BucketProperties {
  const { n, r, w } = bucket;
  if (n > members) throw invalid(`n: ${n} replicas need ${n} members, but there are ${members}`);
  if (r > n) throw invalid(`r: ${r} replicas cannot respond, because n is ${n}`);
  if (w > n) throw invalid(`w: ${w} replicas cannot acknowledge, because n is ${n}`);
  return bucket;
}

function invalid(detail: string): KvError {
  return new KvError("bucket-property-invalid", detail);
}
