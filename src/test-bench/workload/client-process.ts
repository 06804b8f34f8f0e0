import { inspect } from "node:util";
import type { CollectionOperation, CollectionSizes } from "../checker/collection-operation.ts";
import { KvError, messageOf } from "../../core/errors.ts";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { Connection, Store } from "./driver.ts";
import {
  OperationError,
  type BucketSettings,
  type Failure,
  type Request,
  type Versioned,
} from "./versioned.ts";
import type { Recorder } from "./recorder.ts";

/** A driver gets this long beyond the timeout to report its own, more precise error. */
const GRACE_MS = 1_000;
const RESULT_LETTERS_MAX = 100;
/** A store without quorums is held to what a single copy guarantees. */
const SINGLE_COPY: BucketSettings = { mode: "strong", n: 1, r: 1, w: 1 };

export interface ClientOptions {
  readonly timeoutMs: number;
  /** Default: the bucket's. */
  readonly r?: number | undefined;
}

export interface ClientModules {
  readonly recorder: Pick<Recorder, "add" | "newProcess" | "noteError" | "now" | "written">;
  /** Its connections are looked up for each operation, because a node may join during the run. */
  readonly store: Pick<Store, "connections" | "bucket">;
  readonly rng: SeededRng;
}

/** The fields that all operations of a history have. */
type Timed = Pick<CollectionOperation, "client" | "node" | "call" | "end" | "outcome" | "error">;

export type Attempt<T> =
  | { readonly timed: Timed; readonly result: T; readonly failure?: undefined }
  | { readonly timed: Timed; readonly result?: undefined; readonly failure: Failure };

/**
 * One client. It performs one operation at a time, each through a random connection. After an unknown outcome it
 * continues as a new process, because its last write may become visible only later, like another client's.
 */
export class ClientProcess {
  readonly bucket: BucketSettings;
  readonly sizes: CollectionSizes;
  readonly request: Request;
  readonly #modules: ClientModules;
  #id: number;
  #names = 0;

  constructor({ timeoutMs, r }: ClientOptions, modules: ClientModules) {
    this.bucket = modules.store.bucket ?? SINGLE_COPY;
    this.sizes = { n: this.bucket.n, r: r ?? this.bucket.r, w: this.bucket.w };
    this.request = { r: this.sizes.r, timeoutMs };
    this.#modules = modules;
    this.#id = modules.recorder.newProcess();
  }

  get id(): number {
    return this.#id;
  }

  /** A value, element or owner that is unique within the run. */
  newName(): string {
    this.#names += 1;
    return `${this.#id}.${this.#names}`;
  }

  async attempt<T>(perform: (connection: Connection) => Promise<T>): Promise<Attempt<T>> {
    const { recorder, store, rng } = this.#modules;
    const { connections } = store;
    const connection = connections[rng.below(connections.length)];
    if (connection === undefined) throw new Error("the store has no connections");
    const begun = { client: this.#id, node: connection.node, call: recorder.now() };
    try {
      const result = await within(this.request.timeoutMs + GRACE_MS, () => perform(connection));
      return { timed: { ...begun, end: recorder.now(), outcome: "ok" }, result };
    } catch (error) {
      // Quorate's client reports every failure as a KvError, so anything else is a bug that must end the run.
      const isExpected = error instanceof KvError || error instanceof OperationError;
      if (connection.versioned !== undefined && !isExpected) throw error;
      const failure = failureOf(error);
      const { code, outcome, found } = failure;
      const end = outcome === "unknown" && found === undefined ? undefined : recorder.now();
      recorder.noteError(code, messageOf(error));
      if (outcome === "unknown") this.#id = recorder.newProcess();
      const attempts = outcome === "unknown" ? connection.attemptsMax : 1;
      return { timed: { ...begun, end, outcome, error: code }, failure: { ...failure, attempts } };
    }
  }
}

export function versionedOf({ versioned }: Connection): Versioned {
  if (versioned === undefined) throw new Error("this workload needs a Quorate cluster");
  return versioned;
}

/** For a result that breaks the driver's contract. It proves nothing about the store. */
export function invalidResult(method: string, expected: string, result: unknown): OperationError {
  const found = inspect(result, { breakLength: Infinity }).slice(0, RESULT_LETTERS_MAX);
  const message = `the driver's ${method} must return ${expected}, not ${found}`;
  return new OperationError(message, { code: "invalid-result", outcome: "unknown" });
}

async function within<T>(ms: number, perform: () => Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    const failure = { code: "timeout", outcome: "unknown" } as const;
    timer = setTimeout(() => reject(new OperationError(`no response in ${ms} ms`, failure)), ms);
  });
  try {
    return await Promise.race([perform(), timeout]);
  } finally {
    clearTimeout(timer);
  }
}

function failureOf(error: unknown): Failure {
  if (error instanceof OperationError) return error.failure;
  const { code, name, outcome } = Object(error) as Record<string, unknown>;
  return {
    code: [code, name].find((it) => typeof it === "string") ?? "error",
    outcome: outcome === "not-applied" ? outcome : "unknown",
  };
}
