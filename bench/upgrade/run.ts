import { execFileSync } from "node:child_process";
import type { Mode } from "../../src/core/buckets/bucket.ts";
import { kvMain } from "../../test/support/build-of.ts";
import type { ClusterNode } from "../../test/support/processes/cluster-node.ts";
import { PREVIOUS_COMMIT, previousRelease } from "../../test/support/previous-release/release.ts";
import { KV_PATH } from "../../test/support/processes/real-kv.ts";
import { thisMachine } from "../machine.ts";
import { ROOT } from "../root.ts";
import { CountedKey } from "../steady/key.ts";
import { Operator } from "../steady/operator.ts";
import { SteadyLoad } from "../steady/steady-load.ts";
import { startOperatedCluster } from "./operated-cluster.ts";
import type { UpgradeOptions } from "./options.ts";
import { linesOf } from "./page.ts";
import type { Healthy, Stage, Upgrade } from "./results.ts";

const BUCKETS: readonly (readonly [name: string, mode: Mode, keys: number])[] = [
  ["carts", "siblings", 300],
  ["jobs", "strong", 300],
  ["default", "lww", 1_400],
];
const SMALL_BYTES = 100;
const LARGE_BYTES = 65_536;
/** One key in so many holds a large value. */
const LARGE_EVERY = 50;

/** Upgrades a cluster node by node, rolls it back, then upgrades and finalises it, while clients read and write. */
export async function upgrade(options: UpgradeOptions): Promise<Upgrade> {
  const machine = thisMachine();
  const former = previousRelease();
  const [before, after] = [former.main, kvMain(undefined)];
  const mains = new Map<string, string>();
  await using operated = await startOperatedCluster({
    kv: former.kv,
    main: (id) => mains.get(id) ?? before,
    nginxConf: options.nginx === "former" ? nginxConfOf(PREVIOUS_COMMIT) : undefined,
  });
  const operators = {
    former: new Operator(former.kv, operated.operator),
    present: new Operator(KV_PATH, operated.operator),
  };
  const keys = await makeKeys(operators.former);
  const load = new SteadyLoad({ rate: options.rate, keys }, operated.application);
  const stages: Stage[] = [];
  const stage = async (name: string, steps: readonly (() => Promise<void>)[]): Promise<void> => {
    load.take();
    const healthy: Healthy[] = [];
    for (const step of steps) {
      await step();
      const [formerly, presently] = await Promise.all([
        operators.former.untilHealthy(),
        operators.present.untilHealthy(),
      ]);
      healthy.push({ former: formerly, present: presently });
    }
    const missing = await load.missing();
    const met = { name, healthy, missing, ...load.take() };
    stages.push(met);
    console.error(linesOf(met));
  };
  const restartAs =
    (main: string) =>
    (node: ClusterNode): (() => Promise<void>) =>
    async () => {
      await node.stop();
      mains.set(node.id, main);
      node.start();
    };
  const nodes = Object.values(operated.cluster.nodes);
  try {
    // Opens connections and warms up the JIT before measuring.
    await load.missing();
    await stage("upgraded", nodes.map(restartAs(after)));
    await stage("taken back", nodes.toReversed().map(restartAs(before)));
    await stage("upgraded again", nodes.map(restartAs(after)));
    await stage("made final", [
      async () => void (await operators.present.run("upgrade", "finalise", "--yes")),
    ]);
  } finally {
    await load.stop();
  }
  return { format: 1, machine, options, stages };
}

function nginxConfOf(commit: string): string {
  return execFileSync("git", ["show", `${commit}:nginx.conf`], { cwd: ROOT, encoding: "utf8" });
}

/** Makes the buckets, and names their keys. */
async function makeKeys(operator: Operator): Promise<readonly CountedKey[]> {
  const keys: CountedKey[] = [];
  for (const [bucket, mode, count] of BUCKETS) {
    if (bucket !== "default") {
      await operator.run("bucket", "create", bucket, "--mode", mode);
    }
    for (let nth = 0; nth < count; nth += 1) {
      const valueBytes = nth % LARGE_EVERY === 0 ? LARGE_BYTES : SMALL_BYTES;
      keys.push(new CountedKey({ bucket, name: `key-${nth}` }, { mode, valueBytes }));
    }
  }
  return keys;
}
