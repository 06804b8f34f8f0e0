// Runs the workloads of `kv test run` against an in-memory store, with and without deliberate bugs.
// The store loses and delays messages until `isReliable` is set. A driver adapts a store to the workloads. A
// checker's verdict is "true" for a pass and "false" for a violation.
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, test, vi } from "vitest";
import { checkAll } from "../../../../src/test-bench/checker/check-all.ts";
import { checkersFor } from "../../../../src/test-bench/checker/checkers-for.ts";
import type { AnyOperation, Finding } from "../../../../src/test-bench/checker/history.ts";
import { parseHistory } from "../../../../src/test-bench/checker/lines/history-lines.ts";
import { operationLine } from "../../../../src/test-bench/checker/lines/operation-line.ts";
import type { Connection } from "../../../../src/test-bench/workload/driver.ts";
import { AtomicCounter } from "../../../../src/test-bench/workload/atomic-counter.ts";
import type { ClientModules } from "../../../../src/test-bench/workload/client-process.ts";
import { Load } from "../../../../src/test-bench/workload/load.ts";
import { LockHolder } from "../../../../src/test-bench/workload/lock-holder.ts";
import { readBack } from "../../../../src/test-bench/workload/read-back.ts";
import { Session } from "../../../../src/test-bench/workload/session.ts";
import {
  requireSupport,
  PORTABLE_WORKLOADS,
  type Workload,
} from "../../../../src/test-bench/workload/workloads.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { MemoryStore, type Bug } from "./memory-store.ts";

const OPERATIONS = 600;
const TICK_NS = 10_000_000;
const OPTIONS = { timeoutMs: 60_000, clients: 20 };
const EMPTY: Connection = {
  node: "n1",
  get: () => Promise.resolve(undefined),
  put: () => Promise.resolve(),
};

/** Its clock advances when it is read, so that no verdict depends on the machine's speed. */
class MemoryRecorder {
  readonly written = new Set<string>();
  readonly operations: AnyOperation[] = [];
  readonly errors: string[] = [];
  time = 0;
  #processes = 0;
  readonly now = (): number => (this.time += TICK_NS);
  readonly newProcess = (): number => this.#processes++;
  readonly add = (operation: AnyOperation): void => void this.operations.push(operation);
  readonly noteError = (_: string, message: string): void => void this.errors.push(message);
}

function modulesOf(connection: Connection): ClientModules & { recorder: MemoryRecorder } {
  const store = { connections: [connection] };
  return { store, recorder: new MemoryRecorder(), rng: new SeededRng("client") };
}

function workloadNamed(name: string): Workload {
  const workload = PORTABLE_WORKLOADS.get(name);
  if (workload === undefined) throw new Error(`there is no workload ${name}`);
  return workload;
}

/** Runs a workload and checks its serialised history. @returns the findings that did not pass */
async function run(name: string, bug?: Bug): Promise<readonly Finding[]> {
  const workload = workloadNamed(name);
  const recorder = new MemoryRecorder();
  const memory = new MemoryStore(() => recorder.time / 1e6, bug);
  const store = { connections: [memory.connection("n1"), memory.connection("n2")] };
  requireSupport(workload, store);
  // Reading the previous count is legal while the last increment is in flight, as it nearly always is with many clients.
  const options = name === "counter" && bug === "stale read" ? { ...OPTIONS, clients: 4 } : OPTIONS;
  const load = new Load(workload, options, { store, recorder, rng: new SeededRng(name) });
  while (recorder.operations.length < OPERATIONS) await sleep(10);
  await load.stop();
  memory.isReliable = true;
  // `readBack` does the final reads, and returns what it could not read.
  expect(await readBack(workload, { store, recorder })).toEqual([]);
  // All three outcomes occur: ok, not-applied and unknown.
  expect(new Set(recorder.operations.map(({ outcome }) => outcome)).size).toBe(3);
  const parsed = parseHistory(recorder.operations.map(operationLine));
  if (parsed.kind !== "history") throw new Error(JSON.stringify(parsed.lines));
  const findings = checkAll(parsed.history, checkersFor(parsed.history));
  expect(findings.some(({ examined }) => examined > 0)).toBe(true);
  return findings.filter(({ verdict }) => verdict !== "true");
}

vi.setConfig({ testTimeout: 60_000 });
afterEach(() => void vi.useRealTimers());

test.concurrent.each([...PORTABLE_WORKLOADS.keys()])(
  "a correct store passes the %s workload despite lost and late messages",
  async (name) => expect(await run(name)).toEqual([]),
);

test.concurrent.each<[Bug, string, string]>([
  ["stale read", "register", "linearizable-register"],
  ["lost write", "register", "linearizable-register"],
  ["unchecked condition", "cas", "linearizable-register"],
  ["lost write", "set", "set-full"],
  ["double increment", "counter", "atomic-counter"],
  ["lost increment", "counter", "atomic-counter"],
  ["stale read", "counter", "atomic-counter"],
  ["two holders", "lock", "mutual-exclusion"],
  ["reused token", "lock", "fencing-tokens"],
])(
  "the bug '%s' is detected by the %s workload with the %s checker",
  async (bug, name, checker) => {
    const finding = (await run(name, bug)).find((it) => it.checker === checker);
    expect(finding?.verdict).toBe("false");
    expect(finding?.violations[0]?.operations.length).toBeGreaterThan(0);
  },
);

test("a workload is refused if the driver lacks a method that it needs", () => {
  const store = { connections: [EMPTY] };
  expect(() => requireSupport(workloadNamed("lock"), store)).toThrow("needs acquire and release");
  expect(() => requireSupport(workloadNamed("set"), store)).not.toThrow();
  expect(() => requireSupport(workloadNamed("set"), { connections: [] })).toThrow("no connections");
});

test("a driver call that hangs is recorded with an unknown outcome, and later calls get a new client id", async () => {
  vi.useFakeTimers();
  const modules = modulesOf({ ...EMPTY, put: () => new Promise(() => undefined) });
  const session = new Session({ timeoutMs: 2_000 }, modules);
  const put = session.put("key");
  await vi.advanceTimersByTimeAsync(3_000);
  expect(await put).toBe(false);
  await session.get("key");
  expect(modules.recorder.operations).toMatchObject([
    { client: 0, outcome: "unknown", error: "timeout", end: undefined },
    { client: 1, outcome: "ok" },
  ]);
});

test("a driver result of the wrong shape is recorded as an unknown outcome", async () => {
  const returning = (result: unknown) => () => Promise.resolve(result as never);
  const modules = modulesOf({
    ...EMPTY,
    get: returning("a bare string"),
    compareAndSet: returning({ swapped: false }),
    increment: returning("7"),
    acquire: returning({ token: 2n }),
  });
  await new Session(OPTIONS, modules).get("key");
  await new Session(OPTIONS, modules).put("key", {});
  await new AtomicCounter(OPTIONS, modules).add("key");
  await new LockHolder(OPTIONS, modules).acquire("key");
  const { operations, errors } = modules.recorder;
  const invalid = { outcome: "unknown", error: "invalid-result" };
  expect(operations).toMatchObject([invalid, invalid, invalid, invalid]);
  expect(errors[2]).toMatch(/increment must return an integer, not .*7/);
});

test("if the set workload's final read is interrupted, the elements are reported as unread, not lost", async () => {
  const modules = modulesOf(EMPTY);
  modules.recorder.written.add("element-1");
  const unread = await readBack(workloadNamed("set"), { ...modules, signal: AbortSignal.abort() });
  expect(unread).toEqual(["element-1 through n1"]);
  expect(modules.recorder.operations).toEqual([]);
});
