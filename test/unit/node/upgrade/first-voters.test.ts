import { expect, test } from "vitest";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { finaliseChange } from "../../../../src/core/layout/finalisation.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const FINALISE = finaliseChange(new Uint8Array(8).fill(7));
const CREATE = { kind: "put", name: parseBucketName("carts"), given: {}, expect: "any" } as const;

test("nothing changes before every member has heard that a majority decides from now on", async () => {
  const cluster = VirtualCluster.stopped({ options: { finaliseAfterMs: 0 } });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  // So that the upgrade waits for a word.
  for (const node of cluster.nodes) node.pretence = { since: 1 };
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.connected();
  await cluster.whole();
  const { fate } = cluster;
  cluster.fate = (message) =>
    message.to === n3.id && n1.clusterConfig.voters ? [] : fate(message);
  await cluster.errorOf(n1.change(FINALISE));
  await cluster.time.runUntil(() => n2.clusterConfig.voters !== undefined);
  expect(n3.clusterConfig.voters).toBeUndefined();
  // It goes by the former way, and would act by its document for ever.
  expect((await cluster.errorOf(n1.change(CREATE))).code).toBe("members-missing");
  cluster.fate = fate;
  await cluster.time.runUntil(() => n3.clusterConfig.voters !== undefined);
  await cluster.run(n1.change(CREATE));
});
