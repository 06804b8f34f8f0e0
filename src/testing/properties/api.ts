// The public types for property tests. Nothing in this folder loads fast-check: the caller passes it in.
import type { KvClient } from "../../client/client.ts";

/* oxlint-disable typescript/consistent-type-imports -- a comment on an import does not reach the declarations */
// Without the optional package these two types become `any`, and the others still check.
/** @ts-ignore */
export type FastCheck = Pick<typeof import("fast-check"), "Arbitrary" | "Value" | "pre">;
/** @ts-ignore */
export type Arbitrary<T> = import("fast-check").Arbitrary<T>;

/** A method of the cluster that begins a fault, with its arguments. */
export type FaultStep =
  | readonly ["partition", ...groups: (readonly string[])[]]
  | readonly ["isolate" | "stopNode" | "pauseNode" | "wipeNode" | "removeNode", id: string]
  | readonly ["cut", from: string, to: string]
  | readonly ["delay", from: string, to: string, ms: number]
  | readonly ["cutPower", ...ids: string[]]
  | readonly ["setClockOffset", id: string, ms: number]
  | readonly [
      "loseRequests" | "loseResponses",
      options?: { readonly nodes?: readonly string[]; readonly count?: number },
    ]
  | readonly ["addNode"];

export type FaultName = FaultStep[0];

/** A method of the cluster that ends faults or lets time pass, with its arguments. */
export type RecoveryStep =
  | readonly ["heal" | "recover"]
  | readonly ["startNode" | "resumeNode", id: string]
  | readonly ["advanceTime", ms: number];

/** `run` waits for the operation, for up to 10 s. `start` does not, so the next steps are concurrent with it. */
export type OperationStep<T> = readonly ["run" | "start", operation: T];

export type Step<T> = OperationStep<T> | FaultStep | RecoveryStep;

/** Plain data, so you can paste a counterexample into a test. */
export interface Schedule<T> {
  /** For `simulate`. */
  readonly seed: number;
  readonly steps: readonly Step<T>[];
}

export interface ScheduleOptions<T> {
  /** The operations of your application. */
  readonly operations: Arbitrary<T>;
  /** The faults to choose from. Default: all but `wipeNode`, `addNode` and `removeNode`. */
  readonly faults?: readonly FaultName[] | undefined;
  /** How many nodes the cluster has. Default: 3. */
  readonly nodes?: number | undefined;
  /** The most steps in a schedule, from 1 to 1,000. Default: 30. */
  readonly stepsMax?: number | undefined;
}

/** How an operation ended. If `ok` is false, its writes may still have taken effect. */
export type OperationResult<T, R> =
  | { readonly operation: T; readonly ok: true; readonly value: R; readonly error?: undefined }
  | {
      readonly operation: T;
      readonly ok: false;
      readonly value?: undefined;
      readonly error: Error;
    };

export interface Recorder {
  /** Records this client's calls from now on, also those through its JSON buckets. @returns the same client */
  readonly record: <Client extends KvClient>(client: Client) => Client;
  /** Waits for the calls in flight, reads every written key once more, and stops recording. End all faults first. */
  finish(): Promise<RecordedHistory>;
}

export interface RecordedHistory {
  /** The lines of a history file for `kv check`. Each key begins with its bucket, as in `carts/ada`. */
  readonly operations: readonly object[];
  /** In nanoseconds, on the clock of the operations. `end` is null for a fault that never ended. */
  readonly faults: readonly {
    readonly fault: string;
    readonly what: string;
    readonly begin: number;
    readonly end: number | null;
  }[];
  /** The keys that `operations` leaves out, because a call that cannot be recorded has written them. */
  readonly unchecked: readonly { readonly key: string; readonly reason: string }[];
}

export interface ConsistencyOptions {
  /** Accepts what a request's own settings allow, such as stale reads at R=W=1, as `kv check` does. Default: false. */
  readonly allowAnomalies?: boolean | undefined;
  /** Runs only these checkers, as `kv check --checkers` does. */
  readonly checkers?: readonly string[] | undefined;
  /** Pass `fc.pre`, so that fast-check skips an undecided history instead of taking it for a counterexample. */
  readonly pre?: ((isDecided: boolean) => void) | undefined;
  /** The file for an HTML report. It is written only for a violation. */
  readonly report?: string | undefined;
}

/** What `assertConsistent` throws for a history that has not passed. */
export interface ConsistencyError extends Error {
  readonly result: "violated" | "undecided";
  /** As in the output of `kv check -o json`. */
  readonly findings: readonly object[];
}
