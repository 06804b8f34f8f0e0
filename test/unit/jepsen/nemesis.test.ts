import { expect, test } from "vitest";
import { SeededRng } from "../../../src/testing/seeded-rng.ts";
import { Recorder } from "../../../src/harness/workload/recorder.ts";
import type { Fault, FaultContext } from "../../jepsen-like/nemesis/fault.ts";
import { Nemesis } from "../../jepsen-like/nemesis/nemesis.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test("the nemesis restarts a node that has not joined yet without waiting for its readiness", async () => {
  const done: string[] = [];
  const nodeOf = (id: string): ClusterNode =>
    ({
      stop: () => Promise.resolve(),
      start: () => done.push(`${id} was started`),
      restart: () => Promise.resolve(done.push(`${id} was waited for`)),
    }) as unknown as ClusterNode;
  const [member, joiner] = [nodeOf("n1"), nodeOf("n4")];
  const context = { rng: new SeededRng("1"), unjoinedNodes: new Set([joiner]) };
  const nemesis = await new Promise<Nemesis>((resolve) => {
    const kill: Fault = {
      name: "kill",
      doc: "",
      needs: [],
      begin() {
        resolve(begun);
        return { what: "both", down: [member, joiner], end() {} };
      },
    };
    const folder = temporaryFolder();
    const modules = { recorder: new Recorder(folder), folder };
    const begun: Nemesis = new Nemesis([kill], context as unknown as FaultContext, modules);
  });
  await nemesis.stop();
  expect(done).toEqual(["n1 was waited for", "n4 was started"]);
});
