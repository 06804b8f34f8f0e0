import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { needs } from "../../support/needs.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";
import { KV_PATH, Subprocess } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { normalised, patternOf, stepsOf } from "./console-steps.ts";

const GUIDES = [
  "change-feed",
  "counters",
  "listings",
  "locks",
  "quorums",
  "read-and-write",
  "retries",
  "transactions",
];
const SEPARATOR = "end-of-step";

test.skipIf(!needs("curl") || !needs("jq")).each(GUIDES)(
  "each command of the guide %s prints what the page shows",
  async (guide) => {
    await using cluster = await DevCluster.open();
    symlinkSync(KV_PATH, join(cluster.home, "kv"));
    const page = readFileSync(join(PROJECT, "docs/build", `${guide}.md`), "utf8");
    const steps = stepsOf(
      page.replace(/(?<=127\.0\.0\.1:)708(\d)/g, (_, node: string) =>
        String(cluster.port + Number(node)),
      ),
    );
    expect(steps).not.toEqual([]);

    // One shell runs the whole page, because later steps use the variables of earlier ones.
    const script = steps.map(({ command }) => command).join(`\necho ${SEPARATOR}\n`);
    const { stdout } = await new Subprocess(["-c", `exec 2>&1\n${script}`], {
      command: "sh",
      cwd: cluster.home,
      env: { KV_ENDPOINTS: cluster.url(0), NO_COLOR: "1", no_proxy: "127.0.0.1" },
    }).ended;
    const outputs = stdout.toString().split(SEPARATOR).map(normalised);
    for (const [i, { command, output }] of steps.entries())
      expect.soft(outputs[i], `$ ${command}\n${outputs[i]}`).toMatch(patternOf(output));
  },
);
