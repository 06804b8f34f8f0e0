// If a client gives up waiting for a lock, the node must notice, or it would grant the lock to nobody. The real proxy
// runs in front of stub nodes that never respond.
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { send } from "../../support/http/raw-http.ts";

describeEachProxy("a write that waits for a lock", (program) => {
  test.each([true, false])(
    "is aborted upstream and not retried when its client disconnects (nodes ready: %s)",
    async (isReady) => {
      // `forwarded` lists the requests that reach a stub. `isReady` is what the stubs report on /readyz.
      const { port, forwarded } = await startProxyWithStubs(program, () => "hang", { isReady });
      const abort = new AbortController();
      const target = "/v1/kv/locks/a?ttl=10&wait&timeout=30000";
      const headers = { "If-None-Match": "*" };
      const sent = send({ port, method: "PUT", target, headers, body: "", signal: abort.signal });
      await eventually(() => expect(forwarded).toHaveLength(1));
      abort.abort();
      await expect(sent).rejects.toThrow(/abort/i);
      await eventually(() => expect(forwarded[0]?.isClosed()).toBe(true));
      expect(forwarded).toHaveLength(1);
    },
  );
});
