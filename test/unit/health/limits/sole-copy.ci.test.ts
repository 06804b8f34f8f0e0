// The advice of `kv status` where a mirror may have the only copy of some writes.
import { expect, test } from "vitest";
import type { ClusterStatus } from "../../../../src/client/client.ts";
import { diskProblems } from "../../../../src/health/limits/disks.ts";
import { mirrorStatusOf, statusOf } from "../../../support/processes/cluster-status.ts";

test.for([
  [null, true],
  ["n1 has no disk space", true],
  ["connection refused", false],
] as const)(
  "a full target with the problem %j is advised to give up its copy: %s",
  ([problem, is]) => {
    const mirrors = [mirrorStatusOf({ role: "target", problem })];
    const status: ClusterStatus = statusOf("n1", { state: "read-only", mirrors });
    expect(diskProblems(status, false)[0]?.advice.includes("kv bucket rm")).toBe(is);
  },
);
