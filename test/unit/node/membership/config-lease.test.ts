import { expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { LATENCY_MS, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const OPTIONS = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };

test("one of two voters that is cut off from a change it accepted acts no more (N=2 R=1 W=2)", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 2,
    bucket: { n: 2, r: 1, w: 2 },
    options: OPTIONS,
  });
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  await cluster.run(n1.put("k", "v"));
  const n3 = cluster.machine();
  await cluster.run(n3.start());
  // The change by which the third one gets its vote needs both others. The first one accepts it, and hears no more.
  let isAccepted = false;
  cluster.fate = ({ from, leg, payload, to }) => {
    if (isAccepted && (from === n1.id || to === n1.id)) return [];
    const asked = leg === "request" && to === n1.id ? decodeRequest(payload).request : undefined;
    const question = asked?.kind === "document" ? asked.question : undefined;
    const isTaken =
      question?.ask === "take" && JSON.stringify(question.document).includes(`"voters":{"n1"`);
    const isVote = isTaken && /"voters":\{[^}]*"n3"/.test(JSON.stringify(question.document));
    isAccepted ||= isVote;
    return isVote ? [] : [LATENCY_MS];
  };
  await cluster.run(
    n2.change({
      kind: "add-member",
      member: { id: n3.id, zone: undefined, address: { host: n3.id, port: 1 } },
    }),
  );
  await cluster.time.runUntil(() => isAccepted);
  await cluster.time.advance(15_000);
  expect([n1, n2].map((node) => node.clusterConfig.voters?.size)).toEqual([2, 3]);
  // The others may have gone on without it by now.
  expect(await cluster.errorOf(n1.get("k"))).toMatchObject({
    code: "starting-or-draining",
    data: { reason: "no-majority" },
  });
});
