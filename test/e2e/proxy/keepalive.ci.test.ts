import { Agent } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import type { ProxyProgram } from "../../support/proxy/proxy.ts";

/** How many connections to the nodes the proxy closes after that many clients have got their responses at once. */
async function closedAfterBurst(program: ProxyProgram, clients: number): Promise<number> {
  const waiting: (() => void)[] = [];
  const { port, forwarded } = await startProxyWithStubs(program, async () => {
    await new Promise<void>((resolve) => {
      if (waiting.push(resolve) === clients) for (const respond of waiting.splice(0)) respond();
    });
    return { status: 204 };
  });
  const agent = new Agent({ keepAlive: true, maxFreeSockets: clients });
  onTestFinished(() => agent.destroy());
  const put = () => send({ port, agent, method: "PUT", target: "/v1/kv/b/k?timeout=30000" });
  // The stubs learn during the second round what was closed in the first.
  for (let round = 0; round < 2; round++) await Promise.all(Array.from({ length: clients }, put));
  return forwarded.slice(0, clients).filter((it) => it.isClosed()).length;
}

test.skipIf(!needs("nginx"))(
  "nginx closes no connection to a node when 400 clients get their responses at once",
  async () => {
    expect(await closedAfterBurst(NGINX, 400)).toBe(0);
  },
);

test.skipIf(!needs("haproxy"))(
  "HAProxy keeps most connections to the nodes when 600 clients get their responses at once",
  async () => {
    expect(await closedAfterBurst(HAPROXY, 600)).toBeLessThan(200);
  },
);
