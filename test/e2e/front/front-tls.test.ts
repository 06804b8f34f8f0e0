import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test } from "vitest";
import { startFront } from "../../support/front/front.ts";
import { NGINX } from "../../support/front/front-programs.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { writePemBundle, NODE_NAMES } from "../../support/front/front-tls.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Longer than two connect timeouts without TLS, and shorter than one read timeout. */
const STALL_MS = 1_800;

describeFronts("TLS to clients and to the nodes", (program) => {
  test.skipIf(!needs("openssl"))(
    "the proxy waits for the TLS handshake of a briefly paused node, and verifies the node's name",
    async () => {
      const authority = CertificateAuthority.create(temporaryFolder(), "authority");
      const own = { ca: authority.ca, ...authority.issue("DNS:proxy,IP:127.0.0.1") };
      const originalDispatcher = getGlobalDispatcher();
      const [ca, cert, key] = await Promise.all(
        [own.ca, own.cert, own.key].map((file) => readFile(file, "utf8")),
      );
      setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }));
      onTestFinished(() => setGlobalDispatcher(originalDispatcher));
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
      // Every attempt goes to the same node, as it does when the others are down or equally busy.
      const certificate = program === NGINX ? own : { cert: writePemBundle(own) };
      const start = async (name: string): Promise<string> => {
        const upstreamTls = { ca: authority.ca, name, certificate };
        const front = await startFront(program, { upstreams: [host], certificate, upstreamTls });
        onTestFinished(() => front.stop());
        return `${front.url}/v1/kv/default`;
      };
      const bucket = await start("quorate");

      node.pause();
      const [written, missed] = await Promise.all([
        fetch(`${bucket}/written`, { method: "PUT", body: "value" }),
        fetch(`${bucket}/missed`),
        sleep(STALL_MS).then(() => node.resume()),
      ]);

      expect([written.status, missed.status]).toEqual([204, 404]);
      const read = await fetch(`${bucket}/written`);
      expect([read.status, await read.text()]).toEqual([200, "value"]);
      const unverified = await fetch(`${await start("another-name")}/written`);
      expect(unverified.status).toBe(502);
    },
  );
});
