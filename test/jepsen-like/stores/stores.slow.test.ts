// Runs the Jepsen-style harness against real etcd and Redis clusters, whose known behaviour validates its checkers. A
// driver adapts a store to the harness, and keeps its test keys in a namespace.
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import type { Store } from "../../../src/test-bench/workload/driver.ts";
import { etcdDriver } from "../../../src/test-bench/drivers/etcd.ts";
import { redisDriver } from "../../../src/test-bench/drivers/redis.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { folderPrefix, removeFolder } from "../../support/processes/leftovers.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { runJepsen } from "../jepsen-process.ts";
import { needsNetwork, Network } from "../nemesis/network.ts";
import { startEtcd, startRedis } from "./clusters.ts";
import { Site } from "./site.ts";

function scratch(): string {
  const folder = mkdtempSync(folderPrefix("test"));
  onTestFinished(() => removeFolder(folder));
  return folder;
}

/** The rows of the verdict table, without their modes and counts. */
function verdictsOf(output: string): readonly string[] {
  return [...output.matchAll(/^\|(.*)\|$/gm)].slice(2).map(([, row = ""]) => {
    const [store, , workload, verdict] = row.split("|").map((cell) => cell.trim());
    return `${store} ${workload} ${verdict}`;
  });
}

describe.skipIf(!needsNetwork() || !needsConda("etcd", "redis-server"))(
  "fault tests of other stores",
  () => {
    test("under the same partitions, only Redis (lost writes) and etcd's serializable reads (stale) fail", () => {
      const { status, output } = runJepsen(
        scratch(),
        "stores",
        // Each argument is store:workload.
        "quorate:register",
        "quorate:cas",
        "quorate:set",
        "etcd-linearizable:register",
        "etcd-linearizable:set",
        "etcd-serializable:register",
        "redis:set",
      );
      expect(verdictsOf(output), output).toEqual([
        "Quorate register passed",
        "Quorate cas passed",
        "Quorate set passed",
        "etcd register passed",
        "etcd set passed",
        "etcd register failed", // etcd-serializable
        "Redis set failed",
      ]);
      expect(output).toMatch(/\| serializable reads .*\| stale reads/);
      expect(output).toMatch(/set-full: .*; lost [1-9]/);
      // Each run isolated every node, and in the same order.
      const orders = [...output.matchAll(/partitions: (n\d) .*?, (n\d) .*?, (n\d) /g)];
      expect(orders).toHaveLength(7);
      expect(new Set(orders.map((order) => order.slice(1).join())).size).toBe(1);
      expect(orders[0]?.slice(1).toSorted()).toEqual(["n1", "n2", "n3"]);
      expect(status).toBe(0);
    });

    test("without faults, etcd and Redis pass the compare-and-set, counter and lock workloads", () => {
      const tests = ["etcd-linearizable", "redis"].flatMap((store) =>
        ["cas", "counter", "lock"].map((workload) => `${store}:${workload}`),
      );
      const { status, output } = runJepsen(
        scratch(),
        "stores",
        "--no-faults",
        "--jobs",
        "6",
        ...tests,
      );
      expect(verdictsOf(output), output).toEqual(
        tests.map(() => expect.stringMatching(/ passed$/)),
      );
      expect(status).toBe(0);
    });

    test.each([
      {
        driver: etcdDriver,
        start: startEtcd,
        option: "reads",
        refusal: /linearizable or serializable/,
      },
      {
        driver: redisDriver,
        start: startRedis,
        option: "primary",
        refusal: /'wrong' .*unknown name/,
      },
    ])(
      "the $driver.name driver cleans up only its own keys, and rejects an invalid option",
      async (subject) => {
        const network = new Network(Site.ids(0));
        onTestFinished(() => network[Symbol.dispose]());
        const cluster = await subject.start(new Site(network, 0), scratch());
        onTestFinished(() => cluster.stop());
        const open = async (namespace: string, options = {}): Promise<Store> => {
          const target = { endpoints: cluster.endpoints, workload: "register", timeoutMs: 30_000 };
          const store = await subject.driver.open({ ...target, namespace, options });
          onTestFinished(() => store.close());
          return store;
        };
        // Cleaning up "a*" must treat it as neither a prefix ("a*0") nor a glob ("ab").
        const stores = await Promise.all(["a*", "a*0", "ab"].map((namespace) => open(namespace)));
        for (const { connections } of stores) await connections[0]?.put("key", "value");
        await stores[0]?.cleanUp();
        const left = await Promise.all(
          stores.map(async ({ connections }) => connections[1]?.get("key")),
        );
        expect(left.map((entry) => entry?.value)).toEqual([undefined, "value", "value"]);
        await expect(open("a", { [subject.option]: "wrong" })).rejects.toThrow(subject.refusal);
      },
    );
  },
);

test("the manual's example file driver passes kv test run only if both endpoints share one directory", async () => {
  const cwd = scratch();
  const page = readFileSync(join(PROJECT, "docs/reference/drivers.md"), "utf8");
  writeFileSync(join(cwd, "files.mjs"), /^```js\n(.*?)^```/ms.exec(page)?.[1] ?? "");
  const commands = [...page.matchAll(/^kv (test run .*?) +#/gm)].map(([, text = ""]) => text);
  const runs = await Promise.all(commands.map((text) => kv(text.split(" "), { cwd })));
  const outputs = runs.map(({ stdout, stderr }) => stdout.toString() + stderr).join("\n");
  // The first command uses directory a twice. The second uses a and b, and exits with 9 (check failed).
  expect(
    runs.map(({ exitCode }) => exitCode),
    outputs,
  ).toEqual([0, 9]);
  expect(["a", "b"].flatMap((folder) => readdirSync(join(cwd, folder)))).toEqual([]);
});
