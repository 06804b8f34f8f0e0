export interface Area {
  readonly name: string;
  /** Prefixes of source files, relative to `src`. */
  readonly sources: readonly string[];
  /** Prefixes of test files, relative to `test`, in the order in which they run. */
  readonly tests: readonly string[];
}

/** The server and client features of 0.7.0. Keep the test lists short: a survivor runs them all. */
export const AREAS: readonly Area[] = [
  {
    name: "mirrors",
    sources: ["core/mirror/", "coordinator/mirror/", "node/maintenance/mirror/", "node/io/mirror/"],
    tests: [
      "unit/node/maintenance/mirror/",
      "unit/node/io/mirror/",
      "unit/node/http/routes/mirror-routes",
      "unit/node/http/openapi",
    ],
  },
  {
    name: "repair",
    sources: [
      "core/merkle/",
      "core/resync/copy-progress.ts",
      "core/resync/source-cursors.ts",
      "node/maintenance/convergence/",
      "node/maintenance/repair/record-puller.ts",
      "node/maintenance/repair/tree-",
      "node/background/",
      "node/maintenance/resumable-scan.ts",
      "node/cluster/resync/transfer-pace.ts",
      "node/replica/store/trees/",
    ],
    tests: [
      "unit/node/maintenance/repair/tree-",
      "unit/node/replica/store/trees/",
      "unit/node/replica/store/commit-queue",
      "unit/node/maintenance/background-scans",
      "unit/node/background/",
      "unit/node/cluster/resync/copying",
      "unit/node/cluster/resync/copier-pages",
      "unit/node/maintenance/convergence/",
    ],
  },
  {
    name: "batching",
    sources: [
      "coordinator/batching/",
      "coordinator/engine/",
      "coordinator/sequencer/strong/combiner.ts",
      "coordinator/sequencer/strong/operation-batch.ts",
      "coordinator/sequencer/strong/write-batch.ts",
    ],
    tests: [
      "unit/coordinator/batching/",
      "unit/coordinator/engine/",
      "unit/coordinator/quorum/",
      "unit/coordinator/sequencer/strong/shared-proposals",
    ],
  },
  {
    name: "capacity",
    sources: [
      "coordinator/admission/batch-pacer.ts",
      "coordinator/admission/bucket-quota.ts",
      "coordinator/admission/budgets.ts",
      "coordinator/admission/quotas.ts",
      "core/access/rate-limit.ts",
      "core/limits/tenant-shares.ts",
      "core/usage/quota.ts",
      "node/http/access/user-rates.ts",
      "node/io/level/file-reaper.ts",
      "node/io/level/key-filter.ts",
      "node/io/level/key-filter-file.ts",
      "node/io/level/range-compactor.ts",
      "node/io/level/split-range.ts",
      "node/io/level/write-throttle.ts",
      "node/replica/store/quotas/",
      "node/maintenance/usage/quota-counter.ts",
    ],
    tests: [
      "unit/node/io/level/",
      "unit/core/access/rate-limit",
      "unit/node/maintenance/background-scans",
      "unit/node/maintenance/usage/quotas",
      "unit/coordinator/admission/bucket-quota",
      "unit/coordinator/admission/fairness",
      "conformance/key-filter",
    ],
  },
  {
    name: "client",
    sources: [
      "client/adapters/operation-order.ts",
      "client/calls/increment-history.ts",
      "client/endpoints/cluster-choice.ts",
      "client/endpoints/cluster-reports.ts",
      "client/endpoints/discovery.ts",
      "client/endpoints/refresh-schedule.ts",
      "client/endpoints/router.ts",
      "client/endpoints/topology.ts",
      "client/leases/registrations.ts",
      "client/responses/routing.ts",
      "client/sending/bounded-waits.ts",
      "client/sending/order/call-order.ts",
      "client/sending/sender.ts",
    ],
    tests: [
      "unit/client/calls/",
      "unit/client/prefix/",
      "unit/client/endpoints/",
      "unit/client/responses/",
      "unit/client/sending/",
      "unit/client/adapters/",
      "unit/client/lifecycle",
      "unit/client/model",
    ],
  },
];
