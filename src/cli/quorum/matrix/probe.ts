import type { CallOptions } from "../../../client/calls/call-options.ts";
import type { KvClient } from "../../../client/client.ts";
import type { Mode } from "../../../core/buckets/bucket.ts";
import { KvError } from "../../../core/errors.ts";
import { EXIT, exitCodeOf } from "../../exit-code.ts";
import { errorLine } from "../../output/output.ts";
import { SIDES, type Behaviour, type Side } from "./theory.ts";

/** `untouched` is only read, `majority` and `minority` are written from that side, and `both` from both. */
const KEY_ROLES = ["untouched", ...SIDES, "both"] as const;
type KeyRole = (typeof KEY_ROLES)[number];

const INITIAL = "initial";
/** Limit on the search for a key of the isolated node. With 100 members, 1 key in 33 is one. */
const KEY_CANDIDATES_MAX = 10_000;

export type ProbeClient = Pick<KvClient, "get" | "locate" | "put">;

interface ProbeModules {
  /** Each sends to one node of its side. */
  readonly clients: Readonly<Record<Side, ProbeClient>>;
  /** Repeats a request that must succeed for the test to continue. */
  readonly retry: <T>(request: () => Promise<T>) => Promise<T>;
}

export interface Observation {
  readonly behaviour: Behaviour;
  /** The error of each request that failed, or the values that show an anomaly. */
  readonly evidence: Partial<Record<keyof Behaviour, string>>;
}

/**
 * The directed scenario in one scratch bucket. A side writes its own name, so each value identifies its write. A
 * `siblings` bucket must keep every write, because none has a context.
 */
export class Probe {
  readonly #options: CallOptions;
  readonly #mode: Mode;
  readonly #modules: ProbeModules;
  readonly #keys = new Map<KeyRole, string>();
  readonly #evidence: Observation["evidence"] = {};
  readonly #acknowledged: { readonly role: KeyRole; readonly side: Side }[] = [];
  /** The sides whose write to `both` was acknowledged or has an unknown outcome. */
  readonly #contenders = new Set<string | undefined>();

  constructor({ mode, ...options }: CallOptions & { readonly mode: Mode }, modules: ProbeModules) {
    this.#mode = mode;
    this.#options = options;
    this.#modules = modules;
  }

  /** Before the partition: stores the initial value of each key on all replicas, the isolated node among them. */
  async prepare(isolated: string): Promise<void> {
    const { clients, retry } = this.#modules;
    for (const role of KEY_ROLES) {
      const key = await this.#keyOn(isolated, role);
      this.#keys.set(role, key);
      await retry(() => clients.majority.put(key, INITIAL, { ...this.#options, w: this.#all }));
    }
  }

  /** During the partition: each side reads and writes, and both sides then read every acknowledged write. */
  async probe(): Promise<void> {
    for (const side of SIDES) {
      const read = await attempt(this.#read(side, "untouched"));
      if (read instanceof KvError) this.#evidence[`${side}Reads`] = errorLine(read);
      await this.#write(side, side);
      await this.#write(side, "both");
    }
    for (const writer of this.#writers) {
      for (const reader of SIDES) {
        const found = await attempt(this.#read(reader, writer));
        if (!(found instanceof KvError)) this.#checkRecency({ reader, writer, found });
      }
    }
  }

  /** After healing: looks for every acknowledged write. */
  async verify(): Promise<Observation> {
    const { retry } = this.#modules;
    const evidence = this.#evidence;
    // First at the bucket's R and through the node that missed the most, before a read of all replicas repairs it.
    for (const writer of this.#writers) {
      const found = await retry(() => this.#read("minority", writer));
      this.#checkRecency({ reader: "minority", writer, found });
    }
    for (const { role, side } of this.#acknowledged) {
      const found = await retry(() => this.#read("majority", role, this.#all));
      if (found.includes(side)) continue;
      const isSuperseded =
        role === "both" && this.#mode !== "siblings" && this.#contenders.has(found[0]);
      evidence[isSuperseded ? "supersededWrites" : "lostWrites"] =
        `the ${side} side wrote '${side}', and all replicas together return ${shown(found)}`;
    }
    const behaviour = {
      majorityReads: evidence.majorityReads === undefined,
      majorityWrites: evidence.majorityWrites === undefined,
      minorityReads: evidence.minorityReads === undefined,
      minorityWrites: evidence.minorityWrites === undefined,
      staleReads: evidence.staleReads !== undefined,
      supersededWrites: evidence.supersededWrites !== undefined,
      lostWrites: evidence.lostWrites !== undefined,
    };
    return { behaviour, evidence };
  }

  /** A strong bucket takes no quorum from a request. */
  get #all(): "all" | undefined {
    return this.#mode === "strong" ? undefined : "all";
  }

  /** The sides whose write to their own key was acknowledged. */
  get #writers(): readonly Side[] {
    return this.#acknowledged.filter(({ role }) => role !== "both").map(({ side }) => side);
  }

  #checkRecency(read: { reader: Side; writer: Side; found: readonly string[] }): void {
    const { reader, writer, found } = read;
    if (found.includes(writer)) return;
    this.#evidence.staleReads ??= `the ${writer} side wrote '${writer}', and the ${reader} side then read ${shown(found)}`;
  }

  async #keyOn(node: string, role: KeyRole): Promise<string> {
    const { clients, retry } = this.#modules;
    for (let candidate = 0; candidate < KEY_CANDIDATES_MAX; candidate++) {
      const key = `${role}-${candidate}`;
      const { preferenceList } = await retry(() => clients.majority.locate(key, this.#options));
      if (preferenceList.some((replica) => replica.node === node)) return key;
    }
    throw new KvError("parameter-invalid", `${node} is a replica of none of the keys tried`);
  }

  async #read(side: Side, role: KeyRole, r?: "all"): Promise<readonly string[]> {
    const key = this.#keys.get(role) ?? role;
    const read = await this.#modules.clients[side].get(key, { ...this.#options, r });
    return (read.kind === "siblings" ? read.siblings : [read]).flatMap((it) => it.text() ?? []);
  }

  async #write(side: Side, role: KeyRole): Promise<void> {
    const key = this.#keys.get(role) ?? role;
    const result = await attempt(this.#modules.clients[side].put(key, side, this.#options));
    const hasFailed = result instanceof KvError;
    if (!hasFailed) this.#acknowledged.push({ role, side });
    else if (role === side) this.#evidence[`${side}Writes`] = errorLine(result);
    if (role === "both" && !(hasFailed && result.outcome === "not-applied"))
      this.#contenders.add(side);
  }
}

/** Returns the error of a request that failed for lack of replicas. Any other error says nothing about quorums. */
async function attempt<T>(request: Promise<T>): Promise<T | KvError> {
  try {
    return await request;
  } catch (error) {
    const code = exitCodeOf(error);
    if (error instanceof KvError && (code === EXIT.unavailable || code === EXIT.unknown))
      return error;
    throw error;
  }
}

function shown(values: readonly string[]): string {
  return values.map((value) => `'${value}'`).join(" and ") || "no value";
}
