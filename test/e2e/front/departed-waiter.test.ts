// If a client gives up waiting for a lock, the node must notice, or it would grant the lock to nobody. The real proxy
// runs in front of stub nodes that never respond.
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { frontStubs } from "../../support/front/fronted-stubs.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { send } from "../../support/http/raw-http.ts";

describeFronts("a write that waits for a lock", (program) => {
  test.each([true, false])(
    "is aborted upstream and not retried when its client disconnects (nodes ready: %s)",
    async (isReady) => {
      const { port, deliveries } = await frontStubs(program, () => "hang", { isReady });
      const abort = new AbortController();
      const target = "/v1/kv/locks/a?ttl=10&wait&timeout=30000";
      const headers = { "If-None-Match": "*" };
      const sent = send({ port, method: "PUT", target, headers, body: "", signal: abort.signal });
      await eventually(() => expect(deliveries).toHaveLength(1));
      abort.abort();
      await expect(sent).rejects.toThrow(/abort/i);
      await eventually(() => expect(deliveries[0]?.isClosed()).toBe(true));
      expect(deliveries).toHaveLength(1);
    },
  );
});
