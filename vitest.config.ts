// The test suites, in three tiers:
//   npm test          projects unit, conformance and *-quick
//   .ci/run           those, and the projects *-ci
//   npm run test:all  every project
// A new test file runs in CI, so it may not assert on elapsed time or throughput. To opt out, name it *.slow.test.ts.
import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { compiledSources } from "./test/support/compiled-sources.ts";

/** These run only in `npm run test:all`, one at a time. */
const SLOW = "test/**/*.slow.test.ts";

/** The unit tests of tools and pages, and the slowest ones of the client and the HTTP server. */
const UNIT_CI = [
  "test/unit/{bench,cli,deploy,jepsen,pages,scripts,support,test-bench}/**/*.test.ts",
  "test/unit/simulation/browser.test.ts",
  "test/unit/client/{calls/auto-batch,model/model,sending/routing}.test.ts",
  "test/unit/io/http/{connections,openapi}.test.ts",
];

/** Whole clusters on virtual time, and large searches. CI runs them at a low priority, so they may use no real timer. */
const UNIT_VIRTUAL_CI = [
  "test/unit/coordinator/{admission,attempts,batching,changes,listing,mirror,strong,waiting}/*.test.ts",
  "test/unit/coordinator/{sequencing/hot-keys,siblings/siblings,write-ids}.test.ts",
  "test/unit/core/layout/{placement,replica-set,weights}.test.ts",
  "test/unit/core/{messages/request,version/record,version/siblings}.test.ts",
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
const SIM_LONG = ["test/sim/{mutants,sim,smoke/interruption,weak-strong}.test.ts"];

const E2E_QUICK = ["test/e2e/kv/kv.test.ts", "test/jepsen-like/safety.test.ts"];
/** Outside CI, but able to run two at a time. No wildcards, or a new file would miss CI unnoticed. */
const E2E_LONG = [
  "test/e2e/{drain,hostile-http,hostile-peer,new-credentials,plans,routing,soak}.test.ts",
  "test/e2e/adapters/{browser-login,examples,keyv-suite}.test.ts",
  "test/e2e/backup/{interrupted,previous-release}.test.ts",
  "test/e2e/debug/profile.test.ts",
  "test/e2e/harness/{broken-stores,quorate-driver,seven-nodes}.test.ts",
  "test/e2e/install/{backup-scripts,browser,compose,dashboard,dockerfile,install-git}.test.ts",
  "test/e2e/install/{install,k6,released-programs,report,rolling-restart,systemd}.test.ts",
  "test/e2e/install/{guides,test-bench}.test.ts",
  "test/e2e/kubernetes/{alerts,chart,pods,rolling-restart,values}.test.ts",
  "test/e2e/kv/{auto-batch,import-etcd,import-redis,kv-dev-control,kv-dev,kv-lock}.test.ts",
  "test/e2e/kv/{kv-pipes,kv-serve,kv-test-quorum,kv-test-run,partition-keys}.test.ts",
  "test/e2e/locks/waiting-put.test.ts",
  "test/e2e/mirror/{application,drill,https,link-tls,manual,upgrade}.test.ts",
  "test/e2e/pages/{accessible,keys,locks,mirrors,picture,playground}.test.ts",
  "test/e2e/proxy/{batches,import,mirrors,moving-node,node-failures,read-batches,releases}.test.ts",
  "test/e2e/proxy/{restart,retries,transactions,unhealthy-nodes}.test.ts",
  "test/e2e/retries/infrastructure.test.ts",
  "test/e2e/storage/compaction-priority.test.ts",
  "test/e2e/tracing/{export,jaeger}.test.ts",
  "test/e2e/transactions/txn-command.test.ts",
  "test/jepsen-like/{leftovers,smoke}.test.ts",
  "test/jepsen-like/stores/stores.test.ts",
];
/** These assert on a cluster's availability or latency under load, so nothing else may run beside them. */
const E2E_ALONE = [
  "test/e2e/proxy/failover.test.ts",
  "test/e2e/retries/paused-nodes.test.ts",
  "test/e2e/members-under-load.test.ts",
  "test/e2e/mirror/{partition,promotion,site-failover}.test.ts",
  "test/e2e/testing/shop-kills.test.ts",
  "test/jepsen-like/one-fault.test.ts",
  "test/jepsen-like/pause-and-kill.test.ts",
  "test/jepsen-like/network-partitions.test.ts",
  "test/jepsen-like/upgrade.test.ts",
  // A node must join within a minute, under load. Two such clusters starve each other on two cores.
  "test/jepsen-like/{subscribers,transactions}.test.ts",
];

/** Short files that run for minutes. */
const LONGEST = [
  "test/jepsen-like/smoke.test.ts",
  "test/sim/kept.test.ts",
  "test/sim/year.test.ts",
];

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
  // Helper threads for compiling and garbage collection only add CPU time while all cores are busy.
  execArgv: [...UNIT.execArgv, "--single-threaded", "--min-semi-space-size=32"],
  // These run at a low priority, and may wait for all other suites of `npm run test:all`.
  testTimeout: 10_800_000,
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

const TIERS = [
  {
    ...UNIT,
    name: "unit",
    include: ["test/unit/**/*.test.ts"],
    exclude: [...UNIT_CI, ...UNIT_VIRTUAL_CI, ...UNIT_ISOLATED],
  },
  { ...UNIT, name: "unit-ci", include: UNIT_CI, exclude: UNIT_ISOLATED },
  {
    ...UNIT,
    name: "unit-virtual-ci",
    include: UNIT_VIRTUAL_CI,
    testTimeout: SIM.testTimeout,
    hookTimeout: SIM.testTimeout,
  },
  { ...IN_PROCESS, name: "unit-isolated-quick", include: UNIT_ISOLATED },
  {
    ...IN_PROCESS,
    name: "conformance",
    include: ["test/conformance/**/*.test.ts"],
    exclude: CONFORMANCE_CI,
  },
  { ...IN_PROCESS, name: "conformance-ci", include: CONFORMANCE_CI },
  { ...SIM, name: "sim-quick", include: SIM_QUICK },
  {
    ...SIM,
    name: "sim-ci",
    include: ["test/sim/**/*.test.ts"],
    exclude: [...SIM_QUICK, ...SIM_LONG],
  },
  { ...SIM, name: "sim", include: SIM_LONG },
  { ...E2E, name: "e2e-quick", include: E2E_QUICK },
  {
    ...E2E,
    name: "e2e-ci",
    include: ["test/**/*.test.ts"],
    exclude: ["test/{unit,conformance,sim}/**", ...E2E_QUICK, ...E2E_LONG, ...E2E_ALONE],
  },
  { ...E2E, name: "e2e", include: E2E_LONG },
  { ...E2E, name: "e2e-alone", include: E2E_ALONE, maxWorkers: 1, sequence: { groupOrder: 2 } },
];

export const PROJECTS = [
  ...TIERS.map((tier) => ({
    ...tier,
    exclude: [SLOW, ...("exclude" in tier ? tier.exclude : [])],
  })),
  {
    ...E2E,
    name: "slow",
    include: [SLOW],
    exclude: [],
    setupFiles: IN_PROCESS.setupFiles,
    testTimeout: 4_800_000,
    maxWorkers: 1,
    sequence: { groupOrder: 3 },
  },
];

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: PROJECTS.map((test) => ({ test, plugins: [compiledSources()] })),
  },
});
