import { KvError } from "../../client/client.ts";
import type { DeleteOptions, KvClient, Reading } from "../../client/client.ts";
import type { BlindWrites } from "../../core/buckets/bucket.ts";
import { hash32 } from "../../core/encoding/hash.ts";
import { latin1 } from "../../core/encoding/bytes.ts";
import { parseWriteId } from "../../core/ids.ts";
import type { Operation, Present, SeenSibling } from "../../checker/history.ts";
import type { SeededRng } from "../../testing/seeded-rng.ts";
import { NO_VERSION } from "./etags.ts";
import type { Etags } from "./etags.ts";
import type { Recorder } from "./recorder.ts";
import { valueOf, versionOf } from "./value.ts";

export interface Endpoint {
  /** undefined: a proxy chooses the node. */
  readonly node: string | undefined;
  readonly client: KvClient;
}

export interface SessionModules {
  readonly recorder: Pick<Recorder, "add" | "newProcess" | "now" | "written">;
  readonly endpoints: readonly Endpoint[];
  readonly rng: SeededRng;
}

export interface SessionOptions {
  readonly bucket: string;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly timeoutMs: number;
  readonly valueBytes: number;
  /** If given, each put adds its key as an element to the set of this name, and the history records the addition. */
  readonly set?: string;
  /** Records nothing, because the caller does. */
  readonly silent?: boolean;
  /** Only for a bucket that keeps siblings. */
  readonly siblings?: { readonly blindWrites: BlindWrites; readonly siblingsMax: number };
  /** For a strong bucket, whose requests set neither R nor W: the writes of all its clients. */
  readonly etags?: Etags;
}

type Plan = Pick<Operation, "kind" | "key" | "condition"> & {
  readonly r?: number;
  readonly version?: string;
  /** The causal context that goes with a write. */
  readonly context?: string | undefined;
};

/** What a response reported about a key. */
interface Told {
  readonly version?: string | undefined;
  readonly stamp?: number | undefined;
  /** undefined: the key has no value, or several. */
  readonly etag?: string | undefined;
  readonly context?: string | undefined;
  readonly siblings?: readonly SeenSibling[];
}

/**
 * One client. It performs one operation at a time, each through a random node, and records the
 * result. After an unknown outcome it continues as a new process, because its last write may become
 * visible only later, like another client's.
 */
export class Session {
  readonly #options: SessionOptions;
  readonly #modules: SessionModules;
  #process: number;
  #written = 0;

  constructor(options: SessionOptions, modules: SessionModules) {
    this.#options = options;
    this.#modules = modules;
    this.#process = modules.recorder.newProcess();
  }

  get process(): number {
    return this.#process;
  }

  /** A value, or an element name, that is unique within the run. */
  newVersion(): string {
    this.#written += 1;
    return `${this.#process}.${this.#written}`;
  }

  /**
   * @param seen what the write follows: it supersedes nothing else, or takes place only if the key still holds that
   * @returns whether the write was acknowledged, or was told that the key holds something else
   */
  async put(key: string, seen?: Told): Promise<boolean> {
    const version = this.newVersion();
    const { valueBytes, etags } = this.#options;
    const value = valueOf(version, valueBytes);
    etags?.attempted(key, { writeId: parseWriteId(version), identity: version });
    const condition = this.#conditionOf(seen);
    const plan = { kind: "put", key, version, context: seen?.context, condition } as const;
    const told = await this.#record(plan, async (client) => {
      // Only writes to a strong bucket have conditions.
      const ifAbsent = condition !== undefined && seen?.etag === undefined;
      const options = { ...this.#writeOptions(version, seen), ifAbsent };
      const { etag, context } = await client.put(key, value, options);
      return { version, stamp: timestampOf(etag), context };
    });
    return told !== undefined;
  }

  /**
   * Like a put. Deleting a key that was seen to be absent is unconditional, because a delete has no
   * such condition.
   */
  async delete(key: string, seen?: Told): Promise<boolean> {
    const writeId = this.newVersion();
    const version = deletedBy(writeId);
    const condition = seen?.etag === undefined ? undefined : this.#conditionOf(seen);
    const plan = { kind: "delete", key, version, context: seen?.context, condition } as const;
    const told = await this.#record(plan, async (client) => {
      const { etag, context } = await client.delete(key, this.#writeOptions(writeId, seen));
      return { version, stamp: timestampOf(etag), context };
    });
    return told !== undefined;
  }

  /** @returns what the response reported, or undefined if there was none. */
  get(key: string, r = this.#options.r): Promise<Told | undefined> {
    const { bucket, timeoutMs, siblings, etags } = this.#options;
    return this.#record({ kind: "get", key, r }, async (client) => {
      const options = { bucket, timeoutMs, ...(etags === undefined && { r }) };
      const reading = await client.get(key, options);
      return siblings === undefined ? toldOf(reading) : siblingsOf(reading);
    });
  }

  #conditionOf(seen: Told | undefined): Present | undefined {
    if (this.#options.etags === undefined || seen === undefined) return undefined;
    const { etag, version, stamp } = seen;
    return etag === undefined ? NO_VERSION : { version, stamp };
  }

  #writeOptions(writeId: string, seen: Told | undefined): DeleteOptions {
    const { bucket, w, timeoutMs, etags } = this.#options;
    const common = { bucket, timeoutMs, writeId };
    if (etags !== undefined) return { ...common, ifMatch: seen?.etag };
    return { ...common, w, context: seen?.context };
  }

  async #record(
    plan: Plan,
    perform: (client: KvClient) => Promise<Told>,
  ): Promise<Told | undefined> {
    const { recorder, endpoints, rng } = this.#modules;
    const endpoint = endpoints[rng.below(endpoints.length)];
    if (endpoint === undefined) throw new Error("a session has endpoints");
    if (plan.kind !== "get") recorder.written.add(plan.key);
    const { kind, key, version, context: sent, condition, r = this.#options.r } = plan;
    const { n, w, siblings, etags } = this.#options;
    const causal = (told: Told | undefined): Pick<Operation, "causality"> =>
      siblings === undefined
        ? {}
        : {
            causality: {
              ...siblings,
              sent,
              context: told?.context,
              siblings: told?.siblings ?? [],
            },
          };
    const common = {
      client: this.#process,
      kind,
      key,
      node: endpoint.node,
      call: recorder.now(),
      expiresAt: undefined,
      expired: false,
      n,
      r,
      w,
      durability: "sync",
      mode: siblings === undefined ? (etags === undefined ? "lww" : "strong") : undefined,
      condition,
    } as const;
    try {
      const told = await perform(endpoint.client);
      const { stamp } = told;
      const seen = kind === "get" ? told.version : version;
      const end = recorder.now();
      this.#add({ ...common, end, outcome: "ok", version: seen, stamp, ...causal(told) });
      return told;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      const { code, outcome } = error;
      const isUnknown = outcome === "unknown";
      const { stamp, etag } = error.data;
      const found = code === "condition-unmet" ? etags?.presentOf(key, etag) : undefined;
      const end = isUnknown && found === undefined ? undefined : recorder.now();
      const failed = { ...common, end, outcome, version, stamp, found, error: code };
      this.#add({ ...failed, ...causal(undefined) });
      if (isUnknown) this.#process = recorder.newProcess();
      return found && { ...found, etag };
    }
  }

  #add(operation: Operation): void {
    const { set, silent = false } = this.#options;
    const { recorder } = this.#modules;
    if (silent) return;
    if (set === undefined) return recorder.add(operation);
    const { client, key: value, call, end, outcome, node, error, n, r, w } = operation;
    const sizes = { n, r, w };
    const kind = "add";
    recorder.add({ client, key: set, kind, value, call, end, outcome, node, error, sizes });
  }
}

/** The identity of a delete in a history. */
export function deletedBy(writeId: string): string {
  return `${writeId} deleted`;
}

/** An ETag begins with the version's timestamp. */
function timestampOf(etag: string | undefined): number | undefined {
  const text = /^"([0-9a-z]+)-/.exec(etag ?? "")?.[1];
  return text === undefined ? undefined : Number.parseInt(text, 36);
}

function toldOf(reading: Reading): Told {
  switch (reading.kind) {
    case "value": {
      const { value, etag } = reading;
      return { version: versionOf(value), stamp: timestampOf(etag), etag };
    }
    case "absent":
      return { version: reading.writeId && deletedBy(reading.writeId) };
    case "siblings":
      throw new Error("a bucket that keeps one version shows one");
  }
}

function siblingsOf(reading: Reading): Told {
  const { context } = reading;
  switch (reading.kind) {
    case "absent":
      return { context, siblings: [] };
    case "value": {
      const stamp = timestampOf(reading.etag) ?? 0;
      const version = versionOf(reading.value);
      return { context, siblings: [seen(version, { stamp, writeId: reading.writeId ?? "" })] };
    }
    case "siblings": {
      const siblings = reading.siblings.map(({ version: dot, value, writeId }) => {
        const stamp = Number.parseInt(dot.slice(dot.lastIndexOf("-") + 1), 36);
        return seen(value === null ? deletedBy(writeId) : versionOf(value), { stamp, writeId });
      });
      return { context, siblings };
    }
  }
}

/** Timestamp and write id identify a version on every replica. */
export function seen(
  version: string,
  { stamp, writeId }: { readonly stamp: number; readonly writeId: string },
): SeenSibling {
  const dot = `${stamp.toString(36)}-${hash32(latin1(writeId)).toString(36)}`;
  return { version, dot, stamp, expiresAt: undefined, expired: false };
}
