import { expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, WRITTEN } from "../../../support/fakes/fake-node.ts";

type Write = (kv: KvClient, guard: object) => unknown;

const WRITES: readonly (readonly [string, readonly string[], Write])[] = [
  ["put", ["ifMatch", "ifAbsent", "context"], (kv, guard) => kv.put("k", "v", guard)],
  ["delete", ["ifMatch", "context"], (kv, guard) => kv.delete("k", guard)],
  ["touch", ["ifMatch"], (kv, guard) => kv.touch("k", { ttlSeconds: 1, ...guard })],
  ["increment", ["ifMatch", "min", "max"], (kv, guard) => kv.increment("k", guard)],
  ["refund", ["ifMatch"], (kv, guard) => kv.refund("k", guard)],
  ["a JSON bucket", ["ifMatch"], (kv, guard) => kv.jsonBucket("b").put("k", 1, guard)],
  ["its delete", ["ifMatch", "context"], (kv, guard) => kv.jsonBucket("b").delete("k", guard)],
  [
    "a batch",
    ["ifMatch", "context"],
    (kv, guard) => kv.batch([{ op: "delete", key: "k", ...guard }]),
  ],
  [
    "a transaction",
    ["ifMatch", "ifAbsent"],
    (kv, guard) => kv.transaction().put("k", "v", guard).commit(),
  ],
  ["its increment", ["min", "max"], (kv, guard) => kv.transaction().increment("k", guard).commit()],
];

test.for(WRITES)(
  "%s sends nothing if a guard is undefined, null or empty",
  async ([, names, write]) => {
    await using node = await FakeNode.open(() => WRITTEN);
    await using kv = new KvClient({ endpoints: node.url });
    for (const name of names) {
      for (const value of [undefined, null, ""])
        await expect(Promise.try(write, kv, { [name]: value })).rejects.toThrow(
          `the option ${name} `,
        );
    }
    expect(node.requests).toEqual([]);
  },
);
