import { describe, expect, test } from "vitest";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const SPAN_MS = 500;
const WRITE_TIMEOUT_MS = 100;

/** The number of writes to one key that succeed within {@link SPAN_MS}, after a warm-up. */
async function throughputWith(clients: number, timeoutMs: number): Promise<number> {
  const cluster = await VirtualCluster.open({ bucket: { mode: "strong" } });
  let succeeded = 0;
  const until = cluster.time.now() + 4 * SPAN_MS;
  const write = async (client: number): Promise<void> => {
    const node = cluster.node(1 + (client % 3));
    for (let nth = 0; cluster.time.now() < until; nth++) {
      await node.put("k", `${client}/${nth}`, { timeoutMs }).then(
        () => {
          succeeded += 1;
        },
        () => undefined,
      );
    }
  };
  const writing = Promise.all(Array.from({ length: clients }, (_, client) => write(client)));
  await cluster.time.advance(3 * SPAN_MS);
  const before = succeeded;
  await cluster.time.advance(SPAN_MS);
  const within = succeeded - before;
  await cluster.run(writing);
  return within;
}

describe("a hot key in a strong bucket", () => {
  test("keeps more than half of its throughput when clients increase from 10 to 150", async () => {
    const [writesBy10, writesBy150] = [
      await throughputWith(10, WRITE_TIMEOUT_MS),
      await throughputWith(150, WRITE_TIMEOUT_MS),
    ];
    expect(writesBy10).toBeGreaterThan(50);
    expect(writesBy150).toBeGreaterThan(writesBy10 / 2);
  });
});
