import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import { FAULTS_FILE, type FaultSpan, type Recorder } from "../workload/recorder.ts";
import { shuffled } from "../../simulation/adapters/shuffled.ts";

export interface Timing {
  /** The longest pause before a fault. */
  readonly pauseMsMax: number;
  readonly faultMsMin: number;
  readonly faultMsMax: number;
  /** How often a second fault of another kind joins the first one. */
  readonly pairShare: number;
}

/** At least six faults a minute. */
export const TIMING: Timing = {
  pauseMsMax: 3_000,
  faultMsMin: 2_000,
  faultMsMax: 6_000,
  pairShare: 0.25,
};

/** How much longer a fault lasts while it does not show. A failure detector needs a moment, or more on a busy machine. */
const SIGHTING_MS_MAX = 5_000;
const SIGHTING_POLL_MS = 100;
/** How often `finish` tries a fault that keeps being skipped. */
const OVERTIME_ROUNDS_MAX = 3;
const OVERTIME_FAULT_MS_MAX = 30_000;

export interface Described extends Pick<FaultSpan, "witness" | "isSkipped"> {
  /** What was done to which nodes. */
  readonly what: string;
  /** Whether the fault shows now. undefined if there is no way to tell. */
  readonly isVisible?: (() => Promise<boolean> | boolean) | undefined;
}

interface ScheduledFault<Active> {
  readonly name: string;
  /** The fault lasts this long instead of a random time, and is never one of a pair. */
  readonly aloneMs?: number | undefined;
  begin(): Promise<Active> | Active;
}

export interface Schedule<Active> extends Timing {
  readonly faults: readonly ScheduledFault<Active>[];
  /** Undoes the faults, which are given in the order of their injection. */
  end(active: readonly Active[]): Promise<void>;
  /** Waits before a skipped fault is tried again. @returns false if the cluster did not recover, so that it is no use */
  settle?(): Promise<boolean>;
}

export interface SchedulerModules {
  readonly rng: SeededRng;
  readonly recorder: Pick<Recorder, "now">;
  /** The run's folder. Its file of faults is always up to date, in case the process is killed. */
  readonly folder: string;
  /** The run was interrupted, so the scheduler no longer waits for a fault to show. */
  readonly signal?: AbortSignal | undefined;
}

/** Injects faults determined by its seed, one or two at a time, until it is stopped. */
export class FaultScheduler<Active extends Described> {
  /** Resolves after `stop`. Rejects as soon as a fault cannot be injected or undone. */
  readonly finished: Promise<void>;
  readonly #schedule: Schedule<Active>;
  readonly #modules: SchedulerModules;
  readonly #stopped = new AbortController();
  readonly #spans: FaultSpan[] = [];
  /** The faults that had a fair chance to show. */
  readonly #tried = new Set<ScheduledFault<Active>>();
  #left: ScheduledFault<Active>[] = [];

  constructor(schedule: Schedule<Active>, modules: SchedulerModules) {
    this.#schedule = schedule;
    this.#modules = modules;
    this.finished = this.#run();
    // `stop` reports a failure; until then the rejection must not count as unhandled.
    this.finished.catch(() => undefined);
  }

  /** Resolves when all faults are undone. @throws if a fault could not be injected or undone. */
  stop(): Promise<void> {
    this.#stopped.abort();
    return this.finished;
  }

  /** Like `stop`, but then injects each fault that time never reached, or that was skipped or hidden by its pair. */
  async finish(): Promise<void> {
    await this.stop();
    const { signal } = this.#modules;
    for (let round = 0; round < OVERTIME_ROUNDS_MAX; round++) {
      for (const fault of this.#schedule.faults.filter((it) => !this.#tried.has(it))) {
        if (signal?.aborted === true) return;
        if (round > 0 && (await this.#schedule.settle?.()) === false) return;
        const lastingMs = Math.min(this.#schedule.faultMsMin, OVERTIME_FAULT_MS_MAX);
        await this.#inject([fault], fault.aloneMs ?? lastingMs, signal);
      }
    }
  }

  /** Records that no fault is active any more. */
  recordHealed(): void {
    for (const span of this.#spans) span.end ??= this.#modules.recorder.now();
    this.#save();
  }

  async #run(): Promise<void> {
    const { rng } = this.#modules;
    const { faults, pauseMsMax, faultMsMin, faultMsMax } = this.#schedule;
    this.#save();
    if (faults.length === 0) return;
    while (!this.#stopped.signal.aborted) {
      await pause(rng.fraction() * pauseMsMax, this.#stopped.signal);
      if (this.#stopped.signal.aborted) return;
      const next = this.#next();
      const lastingMs = faultMsMin + rng.fraction() * (faultMsMax - faultMsMin);
      await this.#inject(next, next[0]?.aloneMs ?? lastingMs, this.#stopped.signal);
    }
  }

  async #inject(
    faults: readonly ScheduledFault<Active>[],
    lastingMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { recorder } = this.#modules;
    const active: Active[] = [];
    for (const fault of faults) active.push(await this.#begin(fault));
    const from = recorder.now();
    await pause(lastingMs, signal);
    const seen = await Promise.all(active.map((fault) => this.#awaitSighting(fault)));
    for (const [at, span] of this.#spans.slice(-faults.length).entries()) {
      span.active = { from, to: recorder.now() };
      span.isSeen = seen[at];
    }
    for (const [at, fault] of faults.entries()) {
      const mayBeHidden = seen[at] === false && faults.length > 1;
      if (active[at]?.isSkipped !== true && !mayBeHidden) this.#tried.add(fault);
    }
    await this.#schedule.end(active);
    this.recordHealed();
  }

  async #awaitSighting({ isVisible, isSkipped }: Active): Promise<boolean | undefined> {
    if (isSkipped === true) return false;
    if (isVisible === undefined) return undefined;
    const deadline = performance.now() + SIGHTING_MS_MAX;
    while (this.#modules.signal?.aborted !== true) {
      if (await isVisible()) return true;
      if (performance.now() > deadline) return false;
      await sleep(SIGHTING_POLL_MS);
    }
    return undefined;
  }

  /** Each fault comes up once before any comes up again, so that a short run has all of them. */
  #next(): readonly ScheduledFault<Active>[] {
    const { rng } = this.#modules;
    const { faults, pairShare } = this.#schedule;
    if (this.#left.length === 0) this.#left = [...shuffled(faults, rng)];
    const canPair = this.#left.slice(-2).every(({ aloneMs }) => aloneMs === undefined);
    return this.#left.splice(rng.fraction() < pairShare && canPair ? -2 : -1).toReversed();
  }

  async #begin(fault: ScheduledFault<Active>): Promise<Active> {
    const begin = this.#modules.recorder.now();
    // Saved first, because an injection that fails may still have had an effect.
    const span = { fault: fault.name, what: "injection not completed", begin, end: null };
    this.#spans.push(span);
    this.#save();
    const active = await fault.begin();
    Object.assign(span, {
      what: active.what,
      witness: active.witness,
      isSkipped: active.isSkipped,
    });
    this.#save();
    return active;
  }

  #save(): void {
    const file = join(this.#modules.folder, FAULTS_FILE);
    writeFileSync(`${file}.new`, this.#spans.map((span) => `${JSON.stringify(span)}\n`).join(""));
    renameSync(`${file}.new`, file);
  }
}

async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined);
}
