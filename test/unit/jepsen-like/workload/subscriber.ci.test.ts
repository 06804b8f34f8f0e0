import { once } from "node:events";
import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { Subscriber } from "../../../jepsen-like/workload/subscriber.ts";
import type { Endpoint } from "../../../../src/test-bench/drivers/quorate-connection.ts";

test("disposing of the workload's change feed subscriber aborts its request", () => {
  const signals: AbortSignal[] = [];
  const client = {
    async *changes(_bucket: string, { signal }: { signal: AbortSignal }) {
      signals.push(signal);
      await once(signal, "abort");
      yield* [];
    },
    put: () => Promise.resolve(),
  };
  const endpoints = [{ node: "n1", client } as unknown as Endpoint];
  {
    using _subscriber = new Subscriber({ bucket: "b", endpoints, rng: new SeededRng("1") });
    expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  }
  expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
});
