import type { Mutant } from "./mutant.ts";

const COUNTER_WORKLOAD = { mode: "strong", workload: "increment" } as const;
const LOCK_WORKLOAD = { mode: "strong", workload: "lock" } as const;

/** Mutants of atomic counters and locks. */
export const COORDINATION: Readonly<Record<string, Mutant>> = {
  "increment-applied-twice": {
    ...COUNTER_WORKLOAD,
    breaks: "a retried increment is applied again",
    seeds: 10,
    checkers: ["counter-order", "counter-retries"],
    file: "src/core/version/strong/counter",
    find: "const found = window.find(identity);",
    replace: "const found = undefined;",
  },
  "evicted-increment-applied-twice": {
    ...COUNTER_WORKLOAD,
    breaks: "a retried increment is applied again once it has left the write-id window",
    seeds: 20,
    checkers: ["counter-order", "counter-retries"],
    file: "src/node/replica/store/history/write-history",
    find: "for (const evicted of evictedEntries(before, after))",
    replace: "for (const evicted of [])",
  },
  "token-reused-after-delete": {
    ...LOCK_WORKLOAD,
    breaks: "the first token after a release or an expiry comes from the proposer's clock alone",
    seeds: 30,
    first: 3,
    checkers: ["fencing-tokens"],
    file: "src/coordinator/sequencer/strong/prepared",
    find: "return timestampAfter({ own, newest });",
    replace:
      "return registerValue?.version.content === undefined ? own : timestampAfter({ own, newest });",
  },
  "renewal-resurrects": {
    ...LOCK_WORKLOAD,
    breaks: "a renewal that finds the lock released or expired writes it again",
    seeds: 10,
    checkers: ["lease-renewal"],
    file: "src/coordinator/sequencer/strong/write-batch",
    find: "function wouldWrite(plan: SequencerPlan, live: Version | undefined): boolean {",
    replace:
      'function wouldWrite(plan: SequencerPlan, live: Version | undefined): boolean { if (plan.write.update?.kind === "touch" && !live) return true;',
    also: [
      {
        file: "src/coordinator/sequencer/strong/next-version",
        find: "export function effectivePlan(plan: SequencerPlan, live: Version | undefined): WritePlan {",
        replace:
          "export function effectivePlan(plan, live = { content: { value: Uint8Array.of(0) } }) {",
      },
    ],
  },
  "register-collected-too-early": {
    ...COUNTER_WORKLOAD,
    breaks:
      "a replica collects a register's tombstone at once, without waiting for the GC watermark",
    seeds: 50,
    first: 5,
    checkers: ["fencing-tokens", "counter-order", "counter-retries"],
    file: "src/node/maintenance/tombstone-gc/sweeper",
    find: "const clusterWatermark = clusterWatermarkNow();",
    replace: "const clusterWatermark = 2048 * this.#modules.clock.wallMs();",
    also: [
      {
        file: "src/node/maintenance/tombstone-gc/sweeper",
        find: "everyMs: options.forgetAfterMs / 2",
        replace: "everyMs: 100",
      },
    ],
  },
  "lease-ends-early": {
    ...LOCK_WORKLOAD,
    breaks: "a wall clock that is ahead ends a lock's lease",
    seeds: 10,
    checkers: ["mutual-exclusion"],
    file: "src/core/version/strong/lease",
    find: "lease.isExclusive ? leftMs :",
    replace: "false ? leftMs :",
  },
  "expired-value-returns": {
    breaks: "as in 0.6.0, the TTL of every conditional write starts again after a restart",
    mode: "strong",
    seeds: 100,
    checkers: ["expiry"],
    file: "src/coordinator/sequencer/sequencer-plan",
    find: 'return "inferred"',
    replace: 'return "requested"',
    also: [
      {
        file: "src/node/replica/store/leases/lease-timers",
        find: "table === this.#tables.requested ? 0 : wallMs + slackMs",
        replace: "wallMs + slackMs",
      },
    ],
  },
  "lease-outlives-its-ttl": {
    ...LOCK_WORKLOAD,
    breaks: "a lease that began while the clocks were ahead lasts until they reach its expiry",
    seeds: 20,
    checkers: ["lease-length"],
    file: "src/core/version/strong/lease",
    find: "lease.isExclusive ? leftMs :",
    replace: "lease.isExclusive ? Math.max(leftMs, expiresAt - wallMs) :",
  },
};
