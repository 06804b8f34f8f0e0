// A siblings key has a version vector with one entry per actor (writer id). Its size is limited.

import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../../src/core/encoding/bytes.ts";
import { CONTEXT_ACTORS_MAX } from "../../../../src/core/causal/context-tokens.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseActorId } from "../../../../src/core/ids.ts";
import { encodeSiblings } from "../../../../src/core/version/siblings/siblings-record.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";

test.each([
  ["is at the limit", CONTEXT_ACTORS_MAX],
  ["exceeds the limit, as after a merge of diverged replicas", CONTEXT_ACTORS_MAX + 20],
])(
  "a write from a new writer fails with context-too-large if the size of the key's version vector %s",
  async (_who, count) => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "siblings" } });
    const entries = Array.from({ length: count }, (_, i) => ({
      actor: parseActorId((i + 1).toString(16).padStart(24, "0")),
      discarded: 1 as HlcTimestamp,
      siblings: [],
    }));
    const { bytes } = encodeSiblings(storageKeyOf("k"), entries, EMPTY_BYTES);
    for (const { disk } of cluster.nodes) disk.overwrite(storageKeyOf("k"), bytes);
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const { context } = await cluster.run(n1.get("k"));
    const error = await cluster.errorOf(n2.put("k", "v", { context }));
    expect([error.code, error.outcome]).toEqual(["context-too-large", "not-applied"]);
    expect(n2.siblings("k")?.siblings).toEqual([]);
  },
);
