import { expect, test } from "vitest";
import { MODES, open } from "./attempts-cluster.ts";

/** The close is read only if the node waits for it. */
function closingArrival() {
  const arrival = {
    receivedAt: 0,
    showsDelay: false,
    isAbandoned: false,
    awaitClose: async (): Promise<void> => {
      await Promise.resolve();
      arrival.isAbandoned = true;
    },
  };
  return arrival;
}

test.each(MODES)("in a %s bucket, a write whose client has given up is dropped", async (mode) => {
  const t = await open(mode);
  const errorOf = (attempt: number) =>
    t.cluster.errorOf(t.n2.put(t.key, "old", { arrival: closingArrival(), attempt }));
  expect(await errorOf(1)).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  expect((await errorOf(2)).outcome).toBe("unknown");
  expect(await t.values()).toEqual([]);
});
