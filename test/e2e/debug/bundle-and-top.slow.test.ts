// Every sensitive string here contains "planted", so that one search of a debug bundle finds any leak.
// Exit codes of kv: 2 = usage error, 7 = forbidden, 9 = check failed.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import type { Overview } from "../../../src/cli/top/overview.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const SECRET = "planted-cluster-secret-0123456789";
const PREVIOUS_SECRET = "planted-former-secret-0123456789";
/** Ends with the terminal escape sequence that clears the screen. */
const KEY = "planted-key\u001B[2J";
const VALUE = "planted-value";

describe("debug tools on a cluster with authentication, a coordinator-only node and a dead member", () => {
  let folder: string;
  let cluster: Cluster;
  let urls: string[];
  let client: KvClient;
  const tokens = { operator: "", writer: "" };
  const kvAs = (role: keyof typeof tokens, ...argv: string[]) =>
    kv([...argv, "--token-file", join(folder, role)]);

  beforeAll(async () => {
    folder = mkdtempSync(folderPrefix("test"));
    const users = join(folder, "users.json");
    for (const role of ["operator", "writer"] as const) {
      const { stdout } = await kv([
        "user",
        "add",
        role,
        "--role",
        role,
        "--all-buckets",
        "--users",
        users,
      ]);
      tokens[role] = String(stdout).trim();
      writeFileSync(join(folder, role), stdout);
    }
    cluster = await startCluster({
      nodes: 3,
      coordinators: 1,
      nodeOptions: { secretFormer: PREVIOUS_SECRET, logLevel: "debug", slowOperationMs: "1" },
      nodeEnv: () => ({ KV_SECRET: SECRET, UNRELATED_PASSWORD: "planted-variable" }),
    });
    // `startCluster` sends no token, so the nodes get their users at a restart.
    for (const id of ["n1", "n2", "c1"]) {
      const node = cluster.node(id);
      await node.stop();
      node.start({ env: { KV_USERS: users } });
      await node.waitReady();
    }
    await cluster.node("n3").kill();
    urls = ["n1", "n2", "c1"].map((id) => cluster.node(id).url);
    client = new KvClient({ endpoints: urls, token: tokens.writer, timeoutMs: 60_000 });
  });
  afterAll(async () => {
    await client?.close();
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test("kv top shows rates, the dead replica and the hot key of single and batched requests", async () => {
    let keepsLoading = true;
    const load = (async () => {
      for (let i = 0; keepsLoading; i += 1) {
        await client.put(KEY, VALUE);
        await client.batch([KEY, KEY, `cold${i}`].map((key) => ({ op: "get", key })));
      }
    })();
    const overview = await waitFor("a measurement with requests", async () => {
      const { stdout } = await kvAs(
        "operator",
        "top",
        "-e",
        urls.join(),
        "-o",
        "json",
        "--seconds",
        "1",
      );
      const one = JSON.parse(String(stdout)) as Overview;
      return one.total.writesPerSecond > 2 && one.replicas[0]?.state === "unreachable"
        ? one
        : undefined;
    }).finally(() => (keepsLoading = false));
    await load;
    expect(overview.nodes.map(({ node }) => node.slice(0, 2))).toEqual(["n1", "n2", "c1"]);
    expect(overview.replicas[0]?.node).toBe("n3");
    expect(overview.replicas[1]?.write.p99).toBeGreaterThan(0);
    expect(overview.hotKeys[0]).toMatchObject({ bucket: "default", key: KEY });
    expect(overview.hotKeys[0]?.readsPerSecond).toBeGreaterThan(0);
    expect(overview.hotKeys[0]?.writesPerSecond).toBeGreaterThan(0);
    expect(overview.unmeasured).toEqual(["n3"]);
  });

  test("only operators may use the debug routes", async () => {
    const headers = { authorization: `Bearer ${tokens.writer}` };
    for (const path of ["cpu-profile", "heap-profile", "activity", "state"]) {
      const url = `${urls[0]}/v1/debug/${path}`;
      const statuses = [(await fetch(url)).status, (await fetch(url, { headers })).status];
      expect([path, ...statuses]).toEqual([path, 401, 403]);
    }
    expect((await kvAs("writer", "top", "-e", urls.join())).exitCode).toBe(7);
  });

  test("kv debug profile connects to a coordinator-only node with saved connection settings (--profile)", async () => {
    const env = { XDG_CONFIG_HOME: temporaryFolder() };
    const settings = ["-e", cluster.node("c1").url, "--token-file", join(folder, "operator")];
    await kv(["profile", "save", "c1", ...settings], { env });
    const options = ["--seconds", "0.1", "--file", join(folder, "cpu"), "--profile", "c1"];
    const { exitCode, stderr } = await kv(["debug", "profile", "cpu", ...options], { env });
    expect([exitCode, stderr]).toEqual([0, expect.stringContaining("profile of c1-")]);
  });

  test("a debug bundle names the dead node, and contains no secret, token, key or value", async () => {
    await client.put(KEY, VALUE);
    // Two failing requests, whose details could leak into the logs: W=3 with n3 dead, and an invalid token.
    await client.put(KEY, VALUE, { w: 3, timeoutMs: 500 }).catch(() => undefined);
    await fetch(`${urls[0]}/v1/kv/default/k`, {
      headers: { authorization: "Bearer planted-token" },
    });
    // A token that is pasted into the users file must not come back in the message about the invalid file.
    const users = readFileSync(join(folder, "users.json"), "utf8");
    writeFileSync(join(folder, "users.json"), `{"users": planted-${tokens.writer}}`);
    await waitFor(
      "n1 to reject the file",
      () => /the new users cannot be used/.exec(cluster.node("n1").log()) ?? undefined,
    );

    const file = join(folder, "bundle.tar.gz");
    const endpoints = [...urls, cluster.node("n3").url].join();
    const { exitCode, stdout } = await kvAs(
      "operator",
      "debug",
      "bundle",
      "-e",
      endpoints,
      "--file",
      file,
    );
    expect(exitCode).toBe(9);
    expect(String(stdout)).toMatch(/^n3 +- +nothing +unreachable from the other nodes/m);
    expect(statSync(file).mode & 0o777).toBe(0o600);

    const unpacked = temporaryFolder();
    execFileSync("tar", ["-xzf", file, "--strip-components=1", "-C", unpacked]);
    const read = (name: string): string => readFileSync(join(unpacked, name), "utf8");
    expect(readdirSync(unpacked).sort()).toEqual([
      expect.stringMatching(/^c1-/),
      "manifest.json",
      "n1",
      "n2",
    ]);
    // After the three live nodes, n3 is listed twice: as an endpoint that did not respond, and as a member.
    expect(JSON.parse(read("manifest.json")).nodes.slice(3)).toMatchObject([
      { endpoint: cluster.node("n3").url, collected: "nothing" },
      { node: "n3", collected: "nothing" },
    ]);
    expect(JSON.parse(read("n1/options.json"))).toMatchObject({ id: "n1", secret: "[redacted]" });
    expect(JSON.parse(read("n1/status.json"))).toMatchObject({ readiness: { ready: true } });
    expect(read("n1/metrics.txt")).toContain("kv_build_info");
    expect(read("n1/events.jsonl")).toContain("node is ready");
    expect(JSON.parse(read("n1/jobs.json")).jobs).toContainEqual(
      expect.objectContaining({ name: "users-file", lastError: expect.anything() }),
    );

    const all = gunzipSync(readFileSync(file)).toString("latin1");
    expect(all).toContain("an operation failed");
    const hashes = users.match(/[0-9a-f]{64}/g) ?? [];
    const encoded = [SECRET, KEY, VALUE].flatMap((text) =>
      (["base64url", "hex"] as const).map((encoding) => Buffer.from(text).toString(encoding)),
    );
    const planted = ["planted", ...Object.values(tokens), ...hashes, ...encoded];
    expect(planted.filter((text) => all.includes(text))).toEqual([]);
  });
});
