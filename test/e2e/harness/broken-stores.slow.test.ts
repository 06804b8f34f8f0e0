// Checks that the consistency tester, `kv test run`, notices defects, using in-memory stores with one defect each.
// Runs every workload against every broken store. A run passes if and only if it does not use the broken operation.
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Connection } from "../../../src/test-bench/workload/driver.ts";
import { verdictOf } from "../../../src/test-bench/report/report.ts";
import { checkRun } from "../../../src/test-bench/run/check-run.ts";
import { runTest } from "../../../src/test-bench/run/run-test.ts";
import { PORTABLE_WORKLOADS, type Workload } from "../../../src/test-bench/workload/workloads.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { MemoryStore, type Bug } from "../../unit/test-bench/workload/memory-store.ts";

/** A bug of the memory store, or the methods that override its correct ones. */
type Defect = Bug | ((correct: Required<Connection>) => Partial<Connection>);

const VERDICT_SYMBOLS = { true: ".", false: "F", unknown: "U" } as const;
const fail = (): Promise<never> => Promise.reject(new Error("status 500"));
const READ_ONLY = { put: fail, compareAndSet: fail, increment: fail, acquire: fail, release: fail };

/** The columns are register, cas, set, counter and lock. F: failed. U: undecided. A dot: passed. */
const EXPECTED_VERDICTS: readonly (readonly [verdicts: string, store: string, defect: Defect])[] = [
  [". . . . .", "correct", () => ({})],
  ["U U U U U", "everything fails", () => ({ ...READ_ONLY, get: fail })],
  ["U U U U U", "turns read-only", turnsReadOnly],
  ["U U U U .", "get fails", () => ({ get: fail })],
  ["F F F F .", "get is stale", "stale read"],
  ["U U U . .", "put fails", () => ({ put: fail })],
  ["F F F . .", "put is lost", () => ({ put: () => Promise.resolve() })],
  [". U . . .", "cas fails", () => ({ compareAndSet: fail })],
  [
    ". F . . .",
    "cas never swaps",
    (inner) => ({
      compareAndSet: async (key) => ({ swapped: false, found: await inner.get(key) }),
    }),
  ],
  [". F . . .", "cas is lost", () => ({ compareAndSet: () => Promise.resolve({ swapped: true }) })],
  [". F . . .", "cas ignores its condition", unconditionalSwap],
  [". . . U .", "increment fails", () => ({ increment: fail })],
  [". . . F .", "increment is lost", "lost increment"],
  [". . . F .", "increment is doubled", "double increment"],
  [". . . . F", "acquire never grants", () => ({ acquire: () => Promise.resolve(undefined) })],
  [". . . . F", "two holders", "two holders"],
  [". . . . F", "token is reused", "reused token"],
  [
    ". . . . F",
    "lease is short",
    (inner) => ({ acquire: (key, owner) => inner.acquire(key, owner, 5) }),
  ],
  [
    ". . . . U",
    "lease never expires",
    (inner) => ({ acquire: (key, owner) => inner.acquire(key, owner, Infinity) }),
  ],
  [
    ". . . . F",
    "one lock is never granted",
    (inner) => ({
      acquire: (key, ...rest) =>
        key === "lock-1" ? Promise.resolve(undefined) : inner.acquire(key, ...rest),
    }),
  ],
  [". . . . U", "release fails", () => ({ release: fail })],
  [". . . . F", "release is ignored", () => ({ release: () => Promise.resolve(true) })],
  [". . . . F", "release ignores the owner", "unchecked owner"],
];
/** The runs mostly wait for leases and time limits, so several stores share a test. */
const STORES_AT_ONCE = 8;
const GROUPS = EXPECTED_VERDICTS.flatMap((_, i) =>
  i % STORES_AT_ONCE === 0 ? [{ rows: EXPECTED_VERDICTS.slice(i, i + STORES_AT_ONCE) }] : [],
);

test.for(GROUPS)(
  "against a deliberately broken store, only workloads that avoid the broken operation pass (group %#)",
  async ({ rows }) => {
    const parent = temporaryFolder();
    const found = rows.map(async ([expected, store, defect]) => {
      const verdicts = [...PORTABLE_WORKLOADS.values()].map((workload, column) => {
        // Long enough for a lease to expire. A run that should pass keeps the default.
        const limit = expected.split(" ")[column] === "." ? {} : { overtimeMsMax: 3_000 };
        return run(workload, defect, { ...limit, folder: mkdtempSync(join(parent, "run-")) });
      });
      return `${(await Promise.all(verdicts)).join(" ")} ${store}`;
    });
    expect(await Promise.all(found)).toEqual(
      rows.map(([verdicts, store]) => `${verdicts} ${store}`),
    );
  },
);

async function run(
  workload: Workload,
  defect: Defect,
  options: { readonly folder: string },
): Promise<string> {
  const memory = new MemoryStore(
    () => performance.now(),
    typeof defect === "string" ? defect : undefined,
  );
  memory.isReliable = true;
  const correct = memory.connection("n1") as Required<Connection>;
  const connections = [{ ...correct, ...(typeof defect === "string" ? {} : defect(correct)) }];
  const store = { connections, cleanUp: fail, close: fail };
  const load = { workload, seconds: 2, clients: 10, seed: "1", endpoints: [] };
  const ending = await runTest(
    { ...options, ...load, faults: [], faultSeconds: undefined },
    {
      store,
      control: undefined,
      signal: new AbortController().signal,
      onProgress: () => undefined,
    },
  );
  const report = checkRun(options.folder, { name: "", command: "", asIfStrict: false, ending });
  return VERDICT_SYMBOLS[verdictOf(report)];
}

function turnsReadOnly(correct: Required<Connection>): Partial<Connection> {
  const until = performance.now() + 1_000;
  const current = (): typeof correct =>
    performance.now() < until ? correct : { ...correct, ...READ_ONLY };
  return {
    put: (...all) => current().put(...all),
    compareAndSet: (...all) => current().compareAndSet(...all),
    increment: (...all) => current().increment(...all),
    acquire: (...all) => current().acquire(...all),
  };
}

function unconditionalSwap(correct: Connection): Partial<Connection> {
  return {
    async compareAndSet(key, _expected, value) {
      // Without latency no write would come between a client's read and its swap.
      await new Promise((resolve) => setTimeout(resolve, 10));
      await correct.put(key, value);
      return { swapped: true };
    },
  };
}
