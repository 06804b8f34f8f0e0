// The test suites, in three tiers:
//   npm test          projects unit, conformance and *-quick
//   .ci/run           those, and the projects *-ci
//   npm run test:all  every project
// A new test file belongs to `unit`, `conformance`, `sim` or `e2e` by its folder. The lists below move files to another tier.
import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { compiledSources } from "./test/support/compiled-sources.ts";

/** The unit tests of tools and pages, and the slowest others: whole clusters on virtual time, and large searches. */
const UNIT_CI = [
  "test/unit/{bench,cli,deploy,jepsen,pages,scripts,support,test-bench}/**/*.test.ts",
  "test/unit/simulation/browser.test.ts",
  "test/unit/client/{calls/auto-batch,model/model,sending/routing}.test.ts",
  "test/unit/coordinator/{admission,attempts,batching,changes,listing,mirror,strong,waiting}/*.test.ts",
  "test/unit/coordinator/{sequencing/hot-keys,siblings/siblings,write-ids}.test.ts",
  "test/unit/core/layout/{placement,replica-set,weights}.test.ts",
  "test/unit/core/{messages/request,version/record,version/siblings}.test.ts",
  "test/unit/io/http/{connections,openapi}.test.ts",
  "test/unit/node/{cluster-config,convergence,membership,mirror,repair,resync,tombstone-gc,transfer,upgrade,usage}/*.test.ts",
  "test/unit/node/{coordinators,replica/lister,stopping,store/disk-full,store/trees}.test.ts",
];

/** These run fake timers until none is left. In a shared worker, a timer loop that another file has left would never end. */
const UNIT_ISOLATED = [
  "test/unit/cli/rows/import-window.test.ts",
  "test/unit/client/sending/key-queue.test.ts",
];

const CONFORMANCE_CI = [
  "test/conformance/data-directory/{integrity,level-model,misordered-keys,salvage-space,saved-key-filter}.test.ts",
  "test/conformance/{client-connections,compaction,salvage,storage,transport,value-separation}.test.ts",
  "test/conformance/peer/{peer-tls,peer-transport}.test.ts",
];

const SIM_QUICK = ["test/sim/{clients,scenario,states,world}/*.test.ts"];
const SIM_CI = [
  "test/sim/directed/directed.test.ts",
  "test/sim/mirrors/mirrors.test.ts",
  "test/sim/year.test.ts",
  "test/sim/smoke/{members,modes,quick,single-fault,upgrade}.test.ts",
];

const E2E_QUICK = ["test/e2e/kv/kv.test.ts", "test/jepsen-like/safety.test.ts"];
/** None of these may assert on elapsed time or throughput. */
const E2E_CI = [
  "test/e2e/{changes,console,coordinators,counters,leases,locks,metrics,released}.test.ts",
  "test/e2e/adapters/adapters.test.ts",
  "test/e2e/backup/{backup,chart-retention,durable-names,fencing-tokens}.test.ts",
  "test/e2e/backup/{lost-disks,restore,two-clusters}.test.ts",
  "test/e2e/debug/bundle-and-top.test.ts",
  "test/e2e/proxy/{disconnected-waiter,host-names,routes,streams}.test.ts",
  "test/e2e/install/{entry-points,readme-examples,tutorial}.test.ts",
  "test/e2e/kv/{del-prefix,kv-signals,status,workers}.test.ts",
  "test/e2e/kubernetes/busybox.test.ts",
  "test/e2e/logs/*.test.ts",
  "test/e2e/mirror/forward-proxy.test.ts",
  "test/e2e/pages/health.test.ts",
  "test/e2e/python/client.test.ts",
  "test/e2e/retries/delayed-attempt.test.ts",
  "test/e2e/storage/damage.test.ts",
  "test/e2e/testing/{dev-free-ports,manual,test-cluster}.test.ts",
  "test/e2e/tracing/spans.test.ts",
  "test/jepsen-like/{crashes,quorum-reads}.test.ts",
];
/** These assert on a cluster's availability or latency under load, so nothing else may run beside them. */
const E2E_ALONE = [
  "test/e2e/proxy/failover.test.ts",
  "test/e2e/retries/paused-nodes.test.ts",
  "test/e2e/members-under-load.test.ts",
  "test/e2e/mirror/{partition,promotion,site-failover}.test.ts",
  "test/e2e/testing/shop-kills.test.ts",
  "test/e2e/upgrade.test.ts",
  "test/jepsen-like/one-fault.test.ts",
  "test/jepsen-like/pause-and-kill.test.ts",
  "test/jepsen-like/network-partitions.test.ts",
  "test/jepsen-like/upgrade.test.ts",
  // A node must join within a minute, under load. Two such clusters starve each other on two cores.
  "test/jepsen-like/{subscribers,transactions}.test.ts",
];

/** Short files that run for minutes. */
const LONGEST = ["test/jepsen-like/smoke.test.ts", "test/sim/year.test.ts"];

/** Without timings from an earlier run vitest orders files by size, and the longest would run last, on one core. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isLongest = ({ moduleId }: TestSpecification): boolean =>
      LONGEST.some((path) => moduleId.endsWith(path));
    return [...sorted.filter(isLongest), ...sorted.filter((file) => !isLongest(file))];
  }
}

const IN_PROCESS = {
  // By default vitest leaves one core idle.
  maxWorkers: availableParallelism(),
  setupFiles: ["test/support/seed.ts"],
  // Timeouts only end a hang. They are far above what any test needs on a busy machine.
  testTimeout: 120_000,
  hookTimeout: 120_000,
};

const UNIT = {
  ...IN_PROCESS,
  // Unit tests mock no modules, so all files of a worker share one module graph.
  isolate: false,
  // The heap settings of `kv`, which suit virtual clusters too.
  execArgv: ["--max-semi-space-size=32", "--no-allocation-site-pretenuring"],
};

const SIM = {
  maxWorkers: IN_PROCESS.maxWorkers,
  // The number of simulator processes that one file starts at a time.
  maxConcurrency: 2,
  testTimeout: 1_800_000,
};

/** Tests that start real processes. Two files at a time keep two cores busy. */
const E2E = {
  maxWorkers: 2,
  sequence: { groupOrder: 1 },
  // Such a run cannot be replayed, so a failure must print its values in full.
  chaiConfig: { truncateThreshold: 0 },
  globalSetup: ["test/support/processes/leftovers.ts"],
  testTimeout: 300_000,
  hookTimeout: 120_000,
};

export const PROJECTS = [
  {
    ...UNIT,
    name: "unit",
    include: ["test/unit/**/*.test.ts"],
    exclude: [...UNIT_CI, ...UNIT_ISOLATED],
  },
  { ...UNIT, name: "unit-ci", include: UNIT_CI, exclude: UNIT_ISOLATED },
  { ...IN_PROCESS, name: "unit-isolated-quick", include: UNIT_ISOLATED },
  {
    ...IN_PROCESS,
    name: "conformance",
    include: ["test/conformance/**/*.test.ts"],
    exclude: CONFORMANCE_CI,
  },
  { ...IN_PROCESS, name: "conformance-ci", include: CONFORMANCE_CI },
  { ...SIM, name: "sim-quick", include: SIM_QUICK },
  { ...SIM, name: "sim-ci", include: SIM_CI },
  { ...SIM, name: "sim", include: ["test/sim/**/*.test.ts"], exclude: [...SIM_QUICK, ...SIM_CI] },
  { ...E2E, name: "e2e-quick", include: E2E_QUICK },
  { ...E2E, name: "e2e-ci", include: E2E_CI },
  {
    ...E2E,
    name: "e2e",
    include: ["test/e2e/**/*.test.ts", "test/jepsen-like/**/*.test.ts"],
    exclude: [...E2E_QUICK, ...E2E_CI, ...E2E_ALONE],
  },
  { ...E2E, name: "e2e-alone", include: E2E_ALONE, maxWorkers: 1, sequence: { groupOrder: 2 } },
];

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: PROJECTS.map((test) => ({ test, plugins: [compiledSources()] })),
  },
});
