// As in Jepsen, the nemesis injects faults. When a fault ends, it brings back the nodes that are `down`: with
// `restart`, which waits until the node is ready, or with `start`, which does not.
import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { Recorder } from "../../../../src/test-bench/workload/recorder.ts";
import type { Fault, FaultContext } from "../../../jepsen-like/nemesis/fault.ts";
import { Nemesis } from "../../../jepsen-like/nemesis/nemesis.ts";
import type { ClusterNode } from "../../../support/processes/cluster-node.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

test("after a fault, the nemesis waits for restarted members to be ready, but not for nodes that have yet to join", async () => {
  const events: string[] = [];
  const nodeOf = (id: string): ClusterNode =>
    ({
      stop: () => Promise.resolve(),
      start: () => events.push(`${id} was started`),
      restart: () => Promise.resolve(events.push(`${id} was waited for`)),
    }) as unknown as ClusterNode;
  const [member, joiner] = [nodeOf("n1"), nodeOf("n4")];
  const context = { rng: new SeededRng("1"), unjoinedNodes: new Set([joiner]) };
  // Resolves once the fault has begun, so that `stop` has a fault to end.
  const nemesis = await new Promise<Nemesis>((resolve) => {
    const kill: Fault = {
      name: "kill",
      doc: "",
      needs: [],
      begin() {
        resolve(started);
        return { what: "both", down: [member, joiner], end() {} };
      },
    };
    const folder = temporaryFolder();
    const modules = {
      recorder: new Recorder(folder),
      folder,
      watch: { isDisrupted: async () => true },
    };
    const started: Nemesis = new Nemesis([kill], context as unknown as FaultContext, modules);
  });
  await nemesis.stop();
  expect(events).toEqual(["n1 was waited for", "n4 was started"]);
});
