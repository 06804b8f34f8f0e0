// Two clusters with mutual TLS mirror a bucket through a forward proxy that requires a password.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createServer, type TlsOptions } from "node:tls";
import { gunzipSync } from "node:zlib";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { parseBucketName } from "../../../src/core/ids.ts";
import { HttpMirrorLink } from "../../../src/node/io/mirror/http-mirror-link.ts";
import { systemClock } from "../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { ConnectProxy } from "../../support/http/connect-proxy.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "../backup/until-final.ts";

/** Only ends a hang. */
const WAIT = { timeout: 120_000, interval: 200 };

test.skipIf(!needs("openssl"))(
  "a mirror uses HTTPS_PROXY with its own CA and certificate, reports the proxy's failures, and recovers",
  async () => {
    const authority = CertificateAuthority.create(temporaryFolder(), "ca");
    // The sites know each other by a name that only the proxy can reach.
    const files = authority.issue("IP:127.0.0.1,DNS:peer.invalid");
    const paths = [authority.ca, files.cert, files.key];
    const [ca, cert, key] = await Promise.all(paths.map((path) => readFile(path, "utf8")));
    const originalDispatcher = getGlobalDispatcher();
    setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }));
    onTestFinished(() => setGlobalDispatcher(originalDispatcher));
    await using proxy = await ConnectProxy.start();
    const tls = { KV_TLS_CA: authority.ca, KV_TLS_CERT: files.cert, KV_TLS_KEY: files.key };
    const start = (nodes: number): Promise<Cluster> =>
      startCluster({
        nodes,
        nodeOptions: { mirrorProxy: "env", mirrorCa: authority.ca, logLevel: "debug" },
        nodeEnv: () => ({ ...tls, ...proxyVariables(proxy.url), KV_TLS_CLIENTS: "verified" }),
      });
    await using a = await start(1);
    await using b = await start(2);
    const env = { KV_CA: authority.ca, KV_CERT: files.cert, KV_KEY: files.key };
    const run = async ({ urls }: Cluster, ...argv: readonly string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await kv([...argv, "-e", urls.join()], { env });
      expect(exitCode, stderr).toBe(0);
      return String(stdout);
    };
    for (const site of [a, b]) {
      await using client = new KvClient({ endpoints: site.urls, ca, cert, key });
      await untilFinalised(site, client);
    }
    const publicUrl = ({ urls: [url = ""] }: Cluster): string =>
      url.replace("127.0.0.1", "peer.invalid");
    const replicates = async (value: string): Promise<void> => {
      await run(a, "put", "k", value, "-b", "carts");
      await vi.waitFor(async () => {
        expect(await run(b, "get", "k", "-b", "carts")).toBe(value);
      }, WAIT);
    };
    const reports = (problem: string): Promise<void> =>
      vi.waitFor(async () => {
        expect(await run(b, "mirror", "status", "carts")).toContain(problem);
      }, WAIT);

    await run(a, "bucket", "create", "carts");
    await run(a, "mirror", "add", "carts", "--to", publicUrl(b));
    await run(b, "mirror", "add", "carts", "--from", publicUrl(a), "--wait");
    await replicates("first");
    proxy.behave(403);
    await reports(`the proxy ${proxy.origin} refused the tunnel with HTTP 403`);
    await proxy.stop();
    await reports(`the connection to the proxy ${proxy.origin} failed: connect ECONNREFUSED`);
    proxy.behave("tunnel");
    await proxy.listen();
    await replicates("second");

    // The members of b did not use the proxy for each other.
    const peers = [a, b].map((site) => new URL(publicUrl(site)).host);
    expect(proxy.targets.filter((target) => !peers.includes(target))).toEqual([]);
    const bundle = join(temporaryFolder(), "bundle.tar.gz");
    await run(b, "debug", "bundle", "--file", bundle);
    const logs = Object.values(b.nodes).map((node) => node.log());
    for (const text of [logs.join(""), String(gunzipSync(await readFile(bundle)))]) {
      expect(text).toContain(proxy.origin);
      expect(text).not.toContain("s3cret");
    }
  },
);

test.skipIf(!needs("openssl"))(
  "a mirror verifies an https:// proxy, and does not send its IP address as the TLS server name",
  async () => {
    const files = CertificateAuthority.create(temporaryFolder(), "ca").issue("IP:127.0.0.1");
    const [cert, key] = await Promise.all([readFile(files.cert), readFile(files.key)]);
    const SNICallback = vi.fn<NonNullable<TlsOptions["SNICallback"]>>((_, done) => done(null));
    const proxy = createServer({ cert, key, SNICallback });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void proxy.close());
    const env = { HTTPS_PROXY: `https://127.0.0.1:${(proxy.address() as AddressInfo).port}` };
    const modules = { clock: systemClock, env, telemetry: new RecordingTelemetry() };
    const link = await HttpMirrorLink.open({ mirrorProxy: "env" }, modules);
    onTestFinished(() => link.close());
    const peer = { bucket: parseBucketName("carts"), urls: ["https://peer.invalid"] };
    await expect(link.request(peer, new Uint8Array(), WAIT.timeout)).rejects.toThrow(
      "NODE_EXTRA_CA_CERTS",
    );
    expect(SNICallback).not.toHaveBeenCalled();
  },
);

/** Overrides whatever the machine has set. */
function proxyVariables(url: string): Readonly<Record<string, string>> {
  const unset = ["https_proxy", "http_proxy", "no_proxy", "NO_PROXY"].map((name) => [name, ""]);
  return { ...Object.fromEntries(unset), HTTPS_PROXY: url, HTTP_PROXY: url };
}
