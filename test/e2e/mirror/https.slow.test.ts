// Two clusters (sites) replicate a bucket in both directions. Each has its own CA, users and TLS proxy.
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { Agent, getGlobalDispatcher, setGlobalDispatcher } from "undici";
import { expect, onTestFinished, test, vi } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { startProxy, type RunningProxy, type ProxyProgram } from "../../support/proxy/proxy.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { NODE_NAMES, writePemBundle } from "../../support/proxy/proxy-tls.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { kv } from "../../support/processes/shell.ts";
import { SiteRelay } from "../../support/processes/site-relay.ts";
import { Site } from "../../support/processes/sites.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { contentsOf, expectNoBugs } from "./support.ts";

const BUCKET = "carts";
const UNTIL_RELOADED = { timeout: 60_000, interval: 500 };

interface SecuredSite {
  readonly site: Site;
  readonly proxy: RunningProxy;
  /** May only read {@link BUCKET} at this site. */
  readonly readerToken: string;
  readonly tokensFile: string;
}

test.skipIf(!["openssl", "nginx", "haproxy"].every(needs))(
  "two clusters with different CAs mirror a bucket through TLS proxies, and leak no token in diagnostics",
  async () => {
    const caOfA = CertificateAuthority.create(temporaryFolder(), "a");
    const caOfB = CertificateAuthority.create(temporaryFolder(), "b");
    const ca = (await readFile(caOfA.ca, "utf8")) + (await readFile(caOfB.ca, "utf8"));
    const originalDispatcher = getGlobalDispatcher();
    setGlobalDispatcher(new Agent({ connect: { ca } }));
    onTestFinished(() => setGlobalDispatcher(originalDispatcher));
    const a = await startSecured(NGINX, caOfA, caOfB);
    const b = await startSecured(HAPROXY, caOfB, caOfA);
    // The sites reach each other's proxies through this relay.
    await using relay = new SiteRelay();
    const [urlOfA, urlOfB] = [await relay.expose(a.proxy.url), await relay.expose(b.proxy.url)];
    await setPeerToken(a, urlOfB, b.readerToken);
    await setPeerToken(b, urlOfA, a.readerToken);
    await a.site.client.admin.putBucket(BUCKET, {});
    // Larger than the proxies' buffers.
    const large = "large".repeat(100_000);
    await a.site.client.put("from-a", large, { bucket: BUCKET });

    await a.site.kv("mirror", "add", BUCKET, "--to", urlOfB, "--two-way");
    const add = ["mirror", "add", BUCKET, "--from", urlOfA, "--two-way", "--wait"];
    // Fails until the nodes have reloaded the file that setPeerToken wrote.
    await vi.waitFor(() => b.site.kv(...add), UNTIL_RELOADED);
    await b.site.client.put("from-b", large, { bucket: BUCKET });

    for (const { site, proxy, readerToken } of [a, b]) {
      await site.caughtUp(BUCKET);
      expect(await contentsOf(site, BUCKET)).toEqual({ "from-a": [large], "from-b": [large] });
      await site.kv("mirror", "verify", BUCKET);
      await using reader = new KvClient({ endpoints: proxy.url, ca, token: readerToken });
      const forbidden = { code: "forbidden" };
      await expect(reader.put("k", "v", { bucket: BUCKET })).rejects.toMatchObject(forbidden);
    }
    // The peer's token does not allow mirroring any other bucket.
    await a.site.kv("mirror", "add", "default", "--to", urlOfB);
    await expect(b.site.kv("mirror", "add", "default", "--from", urlOfA)).rejects.toThrow(
      "no access to bucket 'default'",
    );

    // Error messages are the most likely place for a leak, so each site now sends a token that its peer rejects.
    await setPeerToken(a, urlOfB, a.readerToken);
    await setPeerToken(b, urlOfA, b.readerToken);
    for (const { site } of [a, b])
      await site.until(BUCKET, ({ problem }) => (problem ?? "").includes("rejected the token"));
    for (const secured of [a, b]) {
      for (const [name, text] of Object.entries(await diagnosticsOf(secured))) {
        expect(text, name).toMatch(/mirror/i);
        for (const { readerToken } of [a, b]) expect(text, name).not.toContain(readerToken);
      }
    }
    // No node has logged an internal error.
    expectNoBugs(a.site, b.site);
  },
);

async function startSecured(
  program: ProxyProgram,
  own: CertificateAuthority,
  peer: CertificateAuthority,
): Promise<SecuredSite> {
  const folder = temporaryFolder();
  const [users, tokensFile] = [join(folder, "users.json"), join(folder, "mirror-tokens.json")];
  const addUser = async (...argv: readonly string[]): Promise<string> =>
    String((await kv(["user", "add", ...argv], { env: { KV_USERS_FILE: users } })).stdout).trim();
  const token = await addUser("ada", "--role", "operator");
  const readerToken = await addUser("peer", "--role", "reader", "--buckets", BUCKET);
  const env = { KV_CA: own.ca, KV_TOKEN_FILE: join(folder, "ada.token") };
  await writeFile(env.KV_TOKEN_FILE, token, { mode: 0o600 });
  await writeFile(tokensFile, JSON.stringify({ peers: [] }), { mode: 0o600 });
  const issued = own.issue(NODE_NAMES);
  const site = await Site.start({
    nodeOptions: { users, mirrorTokens: tokensFile, mirrorCa: peer.ca, logLevel: "debug" },
    nodeEnv: () => ({ KV_TLS_CA: own.ca, KV_TLS_CERT: issued.cert, KV_TLS_KEY: issued.key }),
    access: { ca: await readFile(own.ca, "utf8"), token, env },
  });
  onTestFinished(() => site[Symbol.asyncDispose]());
  const proxy = await startProxy(program, {
    upstreams: site.cluster.urls.map((url) => new URL(url).host),
    certificate: program === NGINX ? issued : { cert: writePemBundle(issued) },
    upstreamTls: { ca: own.ca, name: "quorate" },
  });
  onTestFinished(() => proxy.stop());
  await proxy.waitForNodes();
  return { site, proxy, readerToken, tokensFile };
}

// Sets the token that the site sends to its peer at `url`.
function setPeerToken({ tokensFile }: SecuredSite, url: string, token: string): Promise<void> {
  return writeFile(tokensFile, JSON.stringify({ peers: [{ urls: [url], token }] }));
}

async function diagnosticsOf({ site, proxy }: SecuredSite): Promise<Record<string, string>> {
  const bundle = join(temporaryFolder(), "bundle.tar.gz");
  await site.kv("debug", "bundle", "--file", bundle);
  // Its exit code reports the failing mirror.
  const status = await kv(["status", "-o", "json"], { env: site.env });
  return {
    "kv status": String(status.stdout) + status.stderr,
    "kv mirror ls": await site.kv("mirror", "ls", "-o", "json"),
    bundle: String(gunzipSync(await readFile(bundle))),
    "node logs": site.logs(),
    "proxy log": await proxy.output(),
  };
}
