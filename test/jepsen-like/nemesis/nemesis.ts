import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import type { FaultSpan, Recorder } from "../../../src/harness/workload/recorder.ts";
import { shuffled } from "./grudges.ts";
import type { ActiveFault, Fault, FaultContext } from "./fault.ts";

/** Pauses between faults, and how long faults last: at least six faults a minute. */
const BETWEEN_MS_MAX = 3_000;
const FAULT_MS_MIN = 2_000;
const FAULT_MS_MAX = 6_000;
/** How often a second fault of another kind joins the first one. */
const PAIR_SHARE = 0.25;

interface Active {
  readonly active: ActiveFault;
  readonly span: FaultSpan;
}

/** Injects faults determined by its seed, one or two at a time, until it is stopped. */
export class Nemesis {
  readonly spans: FaultSpan[] = [];
  readonly #faults: readonly Fault[];
  readonly #context: FaultContext;
  readonly #recorder: Recorder;
  readonly #stopped = new AbortController();
  readonly #running: Promise<void>;
  #left: Fault[] = [];
  #failure: unknown;

  constructor(faults: readonly Fault[], context: FaultContext, recorder: Recorder) {
    this.#faults = faults;
    this.#context = context;
    this.#recorder = recorder;
    this.#running = this.#run().catch((error: unknown) => {
      this.#failure = error;
    });
  }

  /** Resolves when all faults are undone. @throws if a fault could not be injected or undone. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#running;
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #run(): Promise<void> {
    const { rng } = this.#context;
    if (this.#faults.length === 0) return;
    while (!this.#stopped.signal.aborted) {
      await this.#pause(rng.fraction() * BETWEEN_MS_MAX);
      if (this.#stopped.signal.aborted) return;
      const [first, second] = this.#draw();
      const lastingMs = FAULT_MS_MIN + rng.fraction() * (FAULT_MS_MAX - FAULT_MS_MIN);
      const active = [await this.#begin(first)];
      if (second !== undefined) active.push(await this.#begin(second));
      await this.#pause(lastingMs);
      await this.#end(active);
    }
  }

  /** Each fault comes up once before any comes up again, so that a short run has all of them. */
  #draw(): readonly [Fault, Fault | undefined] {
    const { rng } = this.#context;
    if (this.#left.length === 0) this.#left = [...shuffled(this.#faults, rng)];
    const first = this.#left.pop();
    if (first === undefined) throw new Error("there are faults");
    return [first, rng.fraction() < PAIR_SHARE ? this.#left.pop() : undefined];
  }

  async #begin(fault: Fault): Promise<Active> {
    const begin = this.#recorder.now();
    const active = await fault.begin(this.#context);
    const span: FaultSpan = { fault: fault.name, what: active.what, begin, end: null };
    this.spans.push(span);
    return { active, span };
  }

  async #end(faults: readonly Active[]): Promise<void> {
    for (const { active } of faults.toReversed()) await active.end();
    const down = new Set(faults.flatMap(({ active }) => active.down ?? []));
    // A fault that corrupted a database restarts its node itself.
    const sound = [...down].filter(({ mayEnd }) => !mayEnd);
    await Promise.all(sound.map((node) => this.#restart(node)));
    for (const { active, span } of faults) {
      await active.recovered?.();
      span.end = this.#recorder.now();
    }
  }

  async #restart(node: ClusterNode): Promise<void> {
    if (!this.#context.outsiders.has(node)) return node.restart();
    await node.stop();
    node.start();
  }

  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#stopped.signal }).catch(() => undefined);
  }
}
