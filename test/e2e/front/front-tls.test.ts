import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { startFront } from "../../support/front/front.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { NODE_NAMES, tlsEdits } from "../../support/front/tls-edits.ts";
import { send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { Authority } from "../../support/processes/certificate-authority.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Longer than both tries wait for a connection without TLS, and shorter than one waits for an answer. */
const STALL_MS = 1_800;

describeFronts("TLS to the nodes, by the lines of the manual", (program) => {
  test.skipIf(!needs("openssl"))(
    "a node that stands still for a moment has as long for a handshake as for an answer",
    async () => {
      const authority = Authority.found(temporaryFolder(), "authority");
      const own = { ca: authority.ca, ...authority.issue("DNS:proxy") };
      const usual = getGlobalDispatcher();
      const [ca, cert, key] = await Promise.all(
        [own.ca, own.cert, own.key].map((file) => readFile(file, "utf8")),
      );
      setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }));
      onTestFinished(() => setGlobalDispatcher(usual));
      const issued = authority.issue(NODE_NAMES);
      await using cluster = await startCluster({
        nodes: 1,
        nodeEnv: () => ({
          KV_TLS_CA: authority.ca,
          KV_TLS_CERT: issued.cert,
          KV_TLS_KEY: issued.key,
          KV_TLS_CLIENTS: "verified",
        }),
      });
      const node = cluster.node("n1");
      const { host } = new URL(node.url);
      // Every try meets the same node, as it does when the others are down or as busy.
      const front = await startFront(program, {
        upstreams: [host, host, host],
        edits: tlsEdits(program, own),
      });
      onTestFinished(() => front.stop());
      const { port } = front;

      node.pause();
      const [written, missed] = await Promise.all([
        send({ port, method: "PUT", target: "/v1/kv/default/written", body: "value" }),
        send({ port, target: "/v1/kv/default/missed" }),
        sleep(STALL_MS).then(() => node.resume()),
      ]);

      expect([written.status, missed.status]).toEqual([204, 404]);
      const read = await send({ port, target: "/v1/kv/default/written" });
      expect([read.status, read.body]).toEqual([200, "value"]);
    },
  );
});
