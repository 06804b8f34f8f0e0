import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, test } from "vitest";
import { familyOf, usageOf } from "../../../bench/processes.ts";

test("a process's resource usage includes its children and no other process", async () => {
  const child = spawn("sh", ["-c", "sleep 30 & echo ready; wait"], {
    stdio: ["ignore", "pipe", "ignore"],
    detached: true,
  });
  await once(child.stdout, "data");
  const pid = child.pid ?? 0;
  try {
    // The shell and its `sleep`.
    expect(familyOf([pid])).toHaveLength(2);
    expect(usageOf([pid]).residentBytes).toBeGreaterThan(usageOf([]).residentBytes);
    expect(usageOf([process.pid]).cpuSeconds).toBeGreaterThan(usageOf([pid]).cpuSeconds);
  } finally {
    process.kill(-pid, "SIGKILL");
  }
});
