import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { needsConda } from "../../support/conda-tools.ts";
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

const hasShellTools = needs("curl") && needs("jq");

test.skipIf(!hasShellTools).each(GUIDES)(
  "each command of the guide %s prints what the page shows",
  (guide) => expectGuideWorks(guide),
);

test.skipIf(!hasShellTools || !needs("gcc") || !needsConda("ccache", "opentofu"))(
  "ccache and OpenTofu work as their guide shows, also with a token as the password",
  () => expectGuideWorks("tools"),
);

async function expectGuideWorks(guide: string): Promise<void> {
  await using cluster = await DevCluster.open();
  symlinkSync(KV_PATH, join(cluster.home, "kv"));
  const page = readFileSync(join(PROJECT, "docs/build", `${guide}.md`), "utf8").replace(
    /(?<=127\.0\.0\.1:)708(\d)/g,
    (_, node: string) => String(cluster.port + Number(node)),
  );
  const [, hcl] = /^```hcl\n(.*?)^```$/ms.exec(page) ?? [];
  if (hcl !== undefined) writeFileSync(join(cluster.home, "main.tf"), hcl);
  const steps = stepsOf(page);
  expect(steps).not.toEqual([]);

  // One shell runs the whole page, because later steps use the variables of earlier ones.
  const script = steps.map(({ command }) => command).join(`\necho ${SEPARATOR}\n`);
  const { stdout } = await new Subprocess(["-c", `exec 2>&1\n${script}`], {
    command: "sh",
    cwd: cluster.home,
    env: {
      KV_ENDPOINTS: cluster.url(0),
      NO_COLOR: "1",
      no_proxy: "127.0.0.1",
      TF_CLI_CONFIG_FILE: "/dev/null",
    },
  }).ended;
  const outputs = stdout.toString().split(SEPARATOR).map(normalised);
  for (const [i, { command, output }] of steps.entries())
    expect.soft(outputs[i], `$ ${command}\n${outputs[i]}`).toMatch(patternOf(output));
}
