// A node serves requests only while a majority of voters confirms that its configuration is current.

import { expect, test } from "vitest";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import { LATENCY_MS, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const OPTIONS = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };

test("a member stops serving if it is partitioned after voting for a configuration change (N=2 R=1 W=2)", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 2,
    bucket: { n: 2, r: 1, w: 2 },
    options: OPTIONS,
  });
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  await cluster.run(n1.put("k", "v"));
  const n3 = cluster.machine();
  await cluster.run(n3.start());
  // Making n3 a voter needs both existing votes. n1 accepts that change and is then partitioned.
  let isAccepted = false;
  // A delivery policy returns a message's delay as [ms], or [] to drop it.
  cluster.deliveryPolicy = ({ from, leg, payload, to }) => {
    if (isAccepted && (from === n1.id || to === n1.id)) return [];
    const decoded = leg === "request" && to === n1.id ? decodeRequest(payload).request : undefined;
    const question = decoded?.kind === "document" ? decoded.question : undefined;
    // A "take" request delivers a decided configuration. The network partition begins with the one that lists n3
    // as a voter.
    const isCommit =
      question?.ask === "take" && JSON.stringify(question.document).includes(`"voters":{"n1"`);
    const addsN3AsVoter =
      isCommit && /"voters":\{[^}]*"n3"/.test(JSON.stringify(question.document));
    isAccepted ||= addsN3AsVoter;
    return addsN3AsVoter ? [] : [LATENCY_MS];
  };
  await cluster.run(
    n2.change({
      kind: "add-member",
      member: { id: n3.id, zone: undefined, address: { host: n3.id, port: 1 } },
    }),
  );
  await cluster.time.runUntil(() => isAccepted);
  await cluster.time.advance(15_000);
  // n1 never learned the result of the vote.
  expect([n1, n2].map((node) => node.clusterConfig.voters?.size)).toEqual([2, 3]);
  // The other two may have changed the configuration without n1 by now.
  expect(await cluster.errorOf(n1.get("k"))).toMatchObject({
    code: "starting-or-draining",
    data: { reason: "no-majority" },
  });
});
