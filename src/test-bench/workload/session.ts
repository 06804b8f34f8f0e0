import type { Operation, Present } from "../checker/history.ts";
import type { Connection } from "./driver.ts";
import type { BucketSettings, Observed, Registers } from "./versioned.ts";
import {
  ClientProcess,
  versionedOf,
  type Attempt,
  type ClientModules,
  type ClientOptions,
} from "./client-process.ts";
import { NO_VERSION } from "./etags.ts";
import { deletedBy } from "./identity.ts";
import { plainRegisters } from "./plain-registers.ts";

/** The error code of an attempt after which the client tried again. */
export const RETRIED = "retried";

export interface SessionOptions extends ClientOptions {
  /** If given, each put adds its key as an element to the set of this name, and the history records the addition. */
  readonly set?: string;
  /** Records nothing, because the caller does. */
  readonly silent?: boolean;
}

export interface Plan extends Pick<Operation, "kind" | "key" | "condition"> {
  readonly version?: string;
  /** The causal context that goes with a write. */
  readonly context?: string | undefined;
}

/** One client of registers, in any store. It records each operation. */
export class Session {
  readonly #options: SessionOptions;
  readonly #recorder: ClientModules["recorder"];
  readonly #process: ClientProcess;

  constructor(options: SessionOptions, modules: ClientModules) {
    this.#options = options;
    this.#recorder = modules.recorder;
    this.#process = new ClientProcess(options, modules);
  }

  /** A value, or an element name, that is unique within the run. */
  newVersion(): string {
    return this.#process.newName();
  }

  /**
   * @param after what the write follows: it supersedes nothing else, or takes place only if the key still holds that
   * @returns whether the write was acknowledged, or learned that the key holds something else
   */
  async put(key: string, after?: Observed): Promise<boolean> {
    const version = this.newVersion();
    const write = { ...this.#process.request, writeId: version, after };
    const condition = this.#conditionOf(after);
    const plan = { kind: "put", key, version, context: after?.context, condition } as const;
    return (await this.#record(plan, (it) => registersOf(it).put(key, write))) !== undefined;
  }

  /** Like a put. Deleting a key that was seen to be absent is unconditional, because a delete has no such condition. */
  async delete(key: string, after?: Observed): Promise<boolean> {
    const write = { ...this.#process.request, writeId: this.newVersion(), after };
    const version = deletedBy(write.writeId);
    const condition = after?.hasValue === true ? this.#conditionOf(after) : undefined;
    const plan = { kind: "delete", key, version, context: after?.context, condition } as const;
    return (await this.#record(plan, (it) => versionedOf(it).delete(key, write))) !== undefined;
  }

  /** @returns what the response reported, or undefined if there was none. */
  get(key: string): Promise<Observed | undefined> {
    const { request } = this.#process;
    return this.#record({ kind: "get", key }, (it) => registersOf(it).get(key, request));
  }

  #conditionOf(after: Observed | undefined): Present | undefined {
    return this.#process.bucket.mode === "strong" ? after && presentOf(after) : undefined;
  }

  async #record(
    plan: Plan,
    perform: (connection: Connection) => Promise<Observed>,
  ): Promise<Observed | undefined> {
    if (plan.kind !== "get") this.#recorder.written.add(plan.key);
    const attempt = await this.#process.attempt(perform);
    const { bucket, sizes } = this.#process;
    for (const it of operationsOf(plan, attempt, { ...bucket, ...sizes })) this.#add(it);
    return attempt.result ?? attempt.failure?.found;
  }

  #add(operation: Operation): void {
    const { set, silent = false } = this.#options;
    if (silent) return;
    if (set === undefined) return this.#recorder.add(operation);
    const { client, key: value, call, end, outcome, node, error } = operation;
    const { sizes } = this.#process;
    const kind = "add";
    this.#recorder.add({ client, key: set, kind, value, call, end, outcome, node, error, sizes });
  }
}

/** The entries that one call adds to a history: one for each attempt of a write. */
export function operationsOf(
  { context: sent, version, ...plan }: Plan,
  { timed, result, failure }: Attempt<Observed>,
  { mode, siblings, ...sizes }: BucketSettings,
): readonly Operation[] {
  const operation: Operation = {
    ...plan,
    ...timed,
    ...sizes,
    version: plan.kind === "get" ? result?.version : version,
    timestamp: (result ?? failure)?.timestamp,
    found: failure?.found && presentOf(failure.found),
    expiresAt: undefined,
    expired: false,
    durability: "sync",
    mode: mode === "siblings" ? undefined : mode,
    causality: siblings && {
      ...siblings,
      sent,
      context: result?.context,
      siblings: result?.siblings ?? [],
    },
  };
  const attempts = plan.kind === "get" ? 1 : ((result ?? failure)?.attempts ?? 1);
  return [...Array.from({ length: attempts - 1 }, () => earlierAttemptOf(operation)), operation];
}

/** The client does not report how an earlier attempt ended, so it counts as unknown from the start of the call. */
function earlierAttemptOf({ causality, ...operation }: Operation): Operation {
  return {
    ...operation,
    outcome: "unknown",
    end: undefined,
    error: RETRIED,
    timestamp: undefined,
    found: undefined,
    causality: causality && { ...causality, context: undefined },
  };
}

function registersOf(connection: Connection): Registers {
  return connection.versioned ?? plainRegisters(connection);
}

function presentOf({ hasValue, version, timestamp }: Observed): Present {
  return hasValue === true ? { version, timestamp } : NO_VERSION;
}
