// The real nginx in front of three stub nodes, of which two have failed.
import { describe, expect, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxyWithStubs, type StubOptions } from "../../support/proxy/proxy-with-stubs.ts";

const target = "/v1/kv/b/k";
/** nginx then never avoids a failed node, as at the end of its 15 s. */
const UNMARKED: StubOptions = { edits: [["max_fails=1", "all", "max_fails=0"]] };
/** Each request picks one of three routes at random, so this many miss one of them once in 10^7 runs. */
const REQUESTS = 45;

describe.skipIf(!needs("nginx"))("nginx with one live node of three", () => {
  test.each([
    ["GET", target],
    ["PUT", target],
    ["DELETE", `${target}?timeout=5000`],
    ["POST", target],
    ["POST", "/v1/batch"],
  ])("%s %s reaches it once, if the others refuse connections", async (method, path) => {
    const { port, nodes, forwarded } = await startProxyWithStubs(
      NGINX,
      () => ({ status: 204 }),
      UNMARKED,
    );
    for (const node of nodes.slice(1)) await node.close();
    for (let nth = 0; nth < REQUESTS; nth += 1)
      expect((await send({ port, method, target: path })).status).toBe(204);
    expect(forwarded).toHaveLength(REQUESTS);
    // A refused connection is no attempt, so a busy counter need not reject an increment.
    const increments = forwarded.filter((received) => received.method === "POST");
    expect(increments.filter(({ headers }) => headers["kv-attempt"] !== "1")).toEqual([]);
  });

  test.each(["PUT", "DELETE", "PATCH", "POST"])(
    "a %s that one node has dropped is marked as a retry wherever it arrives next",
    async (method) => {
      const { port, nodes, forwarded } = await startProxyWithStubs(
        NGINX,
        ({ node }) => (node === nodes[1]?.address ? "reset" : { status: 204 }),
        UNMARKED,
      );
      await nodes[0].close();
      for (let nth = 0; nth < REQUESTS; nth += 1) {
        const from = forwarded.length;
        const { status } = await send({ port, method, target });
        // nginx gives up on a POST or PATCH that the same node has dropped twice.
        expect(["PUT", "DELETE"].includes(method) ? [204] : [204, 502]).toContain(status);
        const [first, ...repeats] = forwarded.slice(from);
        for (const { headers } of repeats)
          expect(headers).toMatchObject({
            "kv-attempt": "2",
            "kv-write-id": first?.headers["kv-write-id"],
          });
      }
    },
  );
});
