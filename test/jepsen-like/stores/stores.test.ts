import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { needsConda } from "../../support/conda-tools.ts";
import { folderPrefix, removeFolder } from "../../support/processes/leftovers.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { jepsen } from "../jepsen-process.ts";
import { needsNetwork } from "../nemesis/network.ts";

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

describe.skipIf(!needsNetwork() || !needsConda("etcd", "redis-server"))("other stores", () => {
  test("the same partitions find Redis' lost writes and etcd's stale serializable reads, and nothing else", () => {
    const { status, output } = jepsen(
      scratch(),
      "stores",
      ...["quorate:register", "quorate:cas", "quorate:set"],
      ...["etcd-linearizable:register", "etcd-linearizable:set"],
      ...["etcd-serializable:register", "redis:set"],
    );
    expect(verdictsOf(output), output).toEqual([
      "Quorate register passed",
      "Quorate cas passed",
      "Quorate set passed",
      "etcd register passed",
      "etcd set passed",
      "etcd register failed",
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

  test("without faults, etcd and Redis pass cas, counter and lock", () => {
    const tests = ["etcd-linearizable", "redis"].flatMap((store) =>
      ["cas", "counter", "lock"].map((workload) => `${store}:${workload}`),
    );
    const { status, output } = jepsen(scratch(), "stores", "--no-faults", "--jobs", "6", ...tests);
    expect(verdictsOf(output), output).toEqual(tests.map(() => expect.stringMatching(/ passed$/)));
    expect(status).toBe(0);
  });
});

test("the driver in the manual passes on one directory, fails on two, and cleans up", async () => {
  const cwd = scratch();
  const page = readFileSync(join(PROJECT, "docs/reference/drivers.md"), "utf8");
  writeFileSync(join(cwd, "files.mjs"), /^```js\n(.*?)^```/ms.exec(page)?.[1] ?? "");
  const commands = [...page.matchAll(/^kv (test run .*?) +#/gm)].map(([, text = ""]) => text);
  const runs = await Promise.all(commands.map((text) => kv(text.split(" "), { cwd })));
  const outputs = runs.map(({ stdout, stderr }) => stdout.toString() + stderr).join("\n");
  expect(
    runs.map(({ exitCode }) => exitCode),
    outputs,
  ).toEqual([0, 9]);
  expect(["a", "b"].flatMap((folder) => readdirSync(join(cwd, folder)))).toEqual([]);
});
