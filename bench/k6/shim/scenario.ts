import { setTimeout as sleep } from "node:timers/promises";
import { builtIn } from "./metrics.ts";
import { vus } from "./vu.ts";
import type { Vu } from "./vu.ts";

/** The executors that these scripts use, with k6's own names. */
export interface ScenarioOptions {
  readonly executor: string;
  readonly exec?: string;
  readonly startTime?: string;
  readonly duration?: string;
  readonly vus?: number;
  readonly iterations?: number;
  readonly rate?: number;
  readonly startRate?: number;
  readonly maxVUs?: number;
  readonly stages?: readonly { readonly target: number; readonly duration: string }[];
}

type Body = () => Promise<void>;

let lastVu = 0;

export async function runScenario(
  name: string,
  options: ScenarioOptions,
  body: Body,
): Promise<void> {
  await sleep(milliseconds(options.startTime ?? "0s"));
  switch (options.executor) {
    case "shared-iterations":
      return sharedIterations(name, options, body);
    case "constant-arrival-rate": {
      const { rate = 0, duration = "0s" } = options;
      return arrivals(
        name,
        { startRate: rate, stages: [{ target: rate, duration }], ...options },
        body,
      );
    }
    case "ramping-arrival-rate":
      return arrivals(name, options, body);
    default:
      throw new Error(`the shim has no executor '${options.executor}'`);
  }
}

async function sharedIterations(
  name: string,
  { vus: count = 1, iterations = 1 }: ScenarioOptions,
  body: Body,
): Promise<void> {
  let left = iterations;
  const user = async (): Promise<void> => {
    const vu = newVu(name);
    for (; left > 0;) {
      left -= 1;
      await iterate(vu, body);
    }
  };
  await Promise.all(Array.from({ length: count }, user));
}

/** Iterations begin when they are due; one for which all VUs are busy is dropped, as in k6. */
async function arrivals(
  name: string,
  { startRate = 0, stages = [], maxVUs = 1 }: ScenarioOptions,
  body: Body,
): Promise<void> {
  const idle: Vu[] = [];
  const running = new Set<Promise<void>>();
  let created = 0;
  const begin = (): void => {
    if (idle.length === 0 && created < maxVUs) {
      created += 1;
      idle.push(newVu(name));
    }
    const vu = idle.pop();
    if (vu === undefined) return builtIn.droppedIterations.add(1, { scenario: name });
    const one: Promise<void> = iterate(vu, body).then(() => {
      idle.push(vu);
      running.delete(one);
    });
    running.add(one);
  };
  let rate = startRate;
  for (const { target, duration } of stages) {
    await stage({ from: rate, to: target, ms: milliseconds(duration) }, begin);
    rate = target;
  }
  await Promise.all(running);
}

/**
 * The rate changes linearly, so the number of iterations started by any time is the area under it.
 */
async function stage(
  { from, to, ms }: { from: number; to: number; ms: number },
  begin: () => void,
): Promise<void> {
  const start = performance.now();
  let begun = 0;
  for (let elapsed = 0; elapsed < ms;) {
    elapsed = Math.min(ms, performance.now() - start);
    const due = ((from + (to - from) * (elapsed / ms / 2)) * elapsed) / 1_000;
    for (; begun + 1 <= due; begun += 1) begin();
    await sleep(1);
  }
}

function newVu(scenario: string): Vu {
  lastVu += 1;
  return { id: lastVu, scenario, iteration: 0 };
}

async function iterate(vu: Vu, body: Body): Promise<void> {
  await vus.run(vu, async () => {
    try {
      await body();
    } catch (error) {
      // k6 prints it and goes on; a threshold on `iterations_ok` makes the run fail.
      console.error(error);
    }
    builtIn.iterations.add(1);
  });
  vu.iteration += 1;
}

function milliseconds(text: string): number {
  const [, number, unit] = /^(\d+)(ms|s|m)$/.exec(text) ?? [];
  const factor = { ms: 1, s: 1_000, m: 60_000 }[unit ?? ""];
  if (factor === undefined) throw new Error(`'${text}' is no duration`);
  return Number(number) * factor;
}
