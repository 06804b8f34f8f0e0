// A PUT's context does not always cover its own value. It must wherever that of the previous release did.
import { expect, test } from "vitest";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import type { Program } from "../../../../src/simulation/machine.ts";
import { Node } from "../../../../src/node/wiring/node.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases } from "../../../support/previous-release/release.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const WRITERS = 8;

/** Random writers put without a context, put or delete with their last one, or read. @returns the values after each step */
async function valuesUnder(
  program: Program,
  seed: number,
): Promise<readonly (readonly unknown[])[]> {
  const programs = { 1: program, 2: program, 3: program };
  const cluster = await VirtualCluster.open({
    bucket: { mode: "siblings", blindWrites: "sibling" },
    programs,
  });
  await cluster.untilFinalised();
  const choices = new SeededRng(seed).bytes(3 * 30);
  const contexts = new Map<number, string | undefined>();
  // A delete needs a context. That of the absent key supersedes nothing.
  const unseen = (await cluster.run(cluster.node(1).get("k"))).context;
  const steps: unknown[][] = [];
  for (let at = 0; at < choices.length; at += 3) {
    const [who = 0, where = 0, what = 0] = choices.subarray(at);
    const [writer, node] = [who % WRITERS, cluster.node((where % 3) + 1)];
    const context = contexts.get(writer);
    const blind = () => node.put("k", `${at}`);
    const actions = [
      blind,
      blind,
      () => node.put("k", `${at}`, { context }),
      () => node.delete("k", { context: context ?? unseen }),
      () => node.get("k"),
    ];
    const result = await cluster.run<{ context: string | undefined }>(
      (actions[what % actions.length] ?? blind)(),
    );
    contexts.set(writer, result.context);
    const { siblings } = await cluster.run(node.get("k", { r: 3 }));
    steps.push(siblings.map(({ content }) => content && utf8Text(content.value)));
  }
  return steps;
}

test.skipIf(!needsPreviousReleases()).each(Array.from({ length: 20 }, (_, seed) => seed))(
  "no value stays that the previous release would have superseded (seed %i)",
  async (seed) => {
    const before = await valuesUnder(await previousReleaseNode(), seed);
    const now = await valuesUnder(Node, seed);
    expect(now.flatMap((values, at) => values.filter((it) => !before[at]?.includes(it)))).toEqual(
      [],
    );
  },
);
