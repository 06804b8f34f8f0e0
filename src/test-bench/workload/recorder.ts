import { appendFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import type { AnyOperation } from "../checker/history.ts";
import { operationLine } from "../checker/lines/operation-line.ts";

export interface FaultSpan {
  readonly fault: string;
  readonly what: string;
  readonly begin: number;
  end: number | null;
  /** From the end of the injection to the start of the healing. */
  active?: { readonly from: number; readonly to: number };
  /** The node whose clients must notice the fault, if there is one. */
  readonly witness?: string | undefined;
  /** Whether the store showed the fault; undefined if it was not asked. */
  isSeen?: boolean | undefined;
  /** Nothing was injected, because the cluster was not in a state that allows it. */
  readonly isSkipped?: boolean | undefined;
}

export const HISTORY_FILE = "history.jsonl";
export const REPLICAS_FILE = "replicas.jsonl";
export const FAULTS_FILE = "faults.jsonl";

const ERRORS_MAX = 20;

/** The run's single clock, and the history file to which each operation is written when it ends. */
export class Recorder {
  readonly #file: string;
  readonly #onOperation: ((operation: AnyOperation) => void) | undefined;
  readonly #begun = process.hrtime.bigint();
  /** Keys to which something was written. */
  readonly written = new Set<string>();
  readonly #errors = new Map<string, string>();
  #processes = 0;
  #ended = 0;

  constructor(folder: string, onOperation?: (operation: AnyOperation) => void) {
    this.#onOperation = onOperation;
    this.#file = join(folder, HISTORY_FILE);
  }

  /** Nanoseconds since the run began. */
  now(): number {
    return Number(process.hrtime.bigint() - this.#begun);
  }

  /** A process number that is unique within the run. */
  newProcess(): number {
    return this.#processes++;
  }

  /** Operations so far. */
  get ended(): number {
    return this.#ended;
  }

  /** The first message of each error code, which the history lacks. It explains a run in which nothing succeeded. */
  get errors(): ReadonlyMap<string, string> {
    return this.#errors;
  }

  noteError(code: string, message: string): void {
    if (this.#errors.size < ERRORS_MAX && !this.#errors.has(code)) this.#errors.set(code, message);
  }

  add(operation: AnyOperation): void {
    this.#ended += 1;
    this.#onOperation?.(operation);
    appendFileSync(this.#file, `${operationLine(operation)}\n`);
  }
}
