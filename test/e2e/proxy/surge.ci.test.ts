import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { send, type RawRequest } from "../../support/http/raw-http.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { expectProblem, startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";

const REQUESTS_MAX = 2;
/** The proxy waits longer for such a request than this test can take. */
const PATIENT = "timeout=30000";
const UNCOUNTED: readonly Omit<RawRequest, "port">[] = [
  { target: `/v1/kv/b/k?${PATIENT}&wait` },
  { target: `/v1/kv/b/k?wait=true&${PATIENT}`, method: "PUT" },
  { target: `/v1/changes/b?${PATIENT}` },
  { target: "/v1/mirrors/b/replication", method: "POST" },
  { target: `/v1/kv/b/k?lease&${PATIENT}`, method: "PUT" },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "PUT", headers: { "Content-Type": "a/b; lease=10" } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "DELETE", headers: { "If-Match": '"1"' } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "DELETE", headers: { "If-None-Match": "*" } },
  { target: `/v1/kv/b/k?ttl=60&${PATIENT}`, method: "PATCH", headers: { "If-Match": '"1"' } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "OPTIONS" },
  { target: "/healthz" },
];

describeEachProxy("a surge", (program) => {
  test.each([1, 3])(
    "is refused beyond the limit, once the budget for bursts is used up (nodes=%i)",
    async (size) => {
      const released = Promise.withResolvers<void>();
      const { port, forwarded } = await startProxyWithStubs(
        program,
        async ({ target }) => {
          if (target.includes("held")) await released.promise;
          return { status: 200 };
        },
        { size, requestsMax: REQUESTS_MAX, longReadTimeoutMs: 600_000 },
      );
      const put = (key: string) => send({ port, method: "PUT", target: `/v1/kv/b/${key}` });
      const many = (length: number, key: string) =>
        Promise.all(Array.from({ length }, () => put(key)));
      const held = many(REQUESTS_MAX, `held?${PATIENT}`);
      await eventually(() => expect(forwarded).toHaveLength(REQUESTS_MAX));

      const burst = await many(2 * REQUESTS_MAX, `k?${PATIENT}`);
      expect(new Set(burst.map(({ status }) => status))).toEqual(new Set([200]));

      const refused = await eventually(async () => {
        const response = await put(`k?${PATIENT}`);
        expect(response.status).toBe(429);
        return response;
      });
      const writeId = refused.headers["kv-write-id"];
      expectProblem(refused, "overloaded", { retryAfterMs: 1_000, writeId });
      expect(refused.headers["retry-after"]).toBe("1");
      expect(forwarded.filter(({ headers }) => headers["kv-write-id"] === writeId)).toEqual([]);
      for (const request of UNCOUNTED)
        expect([request, (await send({ port, ...request })).status]).toEqual([request, 200]);

      released.resolve();
      await held;
      expect((await put(`k?${PATIENT}`)).status).toBe(200);
    },
  );
});
