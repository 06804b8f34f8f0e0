import { Agent } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";

const CLIENTS = 400;

test.skipIf(!needs("nginx"))(
  "nginx closes no connection to a node when 400 clients get their responses at once",
  async () => {
    const waiting: (() => void)[] = [];
    const { port, forwarded } = await startProxyWithStubs(NGINX, async () => {
      await new Promise<void>((resolve) => {
        if (waiting.push(resolve) === CLIENTS) for (const respond of waiting.splice(0)) respond();
      });
      return { status: 204 };
    });
    const agent = new Agent({ keepAlive: true, maxFreeSockets: CLIENTS });
    onTestFinished(() => agent.destroy());
    const put = () => send({ port, agent, method: "PUT", target: "/v1/kv/b/k?timeout=30000" });
    // The stubs learn during the second round what was closed in the first.
    for (let round = 0; round < 2; round++) await Promise.all(Array.from({ length: CLIENTS }, put));
    expect(forwarded.slice(0, CLIENTS).filter((it) => it.isClosed()).length).toBe(0);
  },
);
