import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "../backup/until-final.ts";

const SOURCE = readFileSync(join(import.meta.dirname, "scenarios.py"), "utf8");
// One [docstring, function name] per test function of scenarios.py. A scenario that passes prints nothing.
const SCENARIOS = [...SOURCE.matchAll(/^def (test_\w+).*\n(?: +"""(.*)""")?/gm)].map(
  ([, name = "", title = name]) => [title, name] as const,
);

describe.skipIf(!needs("python3"))("the Python client", () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3 });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    await client.admin.putBucket("app", { mode: "strong", changes: "on" });
    await client.admin.putBucket("carts", { mode: "siblings", blindWrites: "sibling" });
  });

  afterAll(() => cluster.stop());

  test("the README example prints the output that the README shows", async () => {
    const page = readFileSync("examples/python/README.md", "utf8");
    const [, example = ""] = /```python\n(.*?)```/s.exec(page) ?? [];
    const expected = [...example.matchAll(/# → (.*)/g)].map(([, line]) => line);
    const program = example.replace(/\["http.*"\]/, JSON.stringify(cluster.urls));
    expect((await python(program, cluster)).trim().split("\n")).toEqual(expected);
  });

  test.each(SCENARIOS)("%s", async (_title, name) => {
    expect(await python(scenario(name), cluster)).toBe("");
  });

  // The last test of this cluster, because the node stays down.
  test("keeps counters exact, locks exclusive and the change feed complete when a node is killed", async () => {
    // The assertions are in scenarios.py; a failed one rejects this call. The scenario asks for n1 to be killed.
    await python(scenario("node_killed"), cluster);
    expect(cluster.node("n1").running).toBe(false);
  });

  test.skipIf(!needs("openssl"))(
    "sends its token over TLS, and rejects an untrusted certificate",
    async () => {
      const folder = temporaryFolder();
      const authority = CertificateAuthority.create(folder, "ca");
      const { cert, key } = authority.issue("IP:127.0.0.1");
      const users = join(folder, "users.json");
      const { stdout } = await kv(["user", "add", "app", "--role", "writer", "--users", users]);
      setGlobalDispatcher(new Agent({ connect: { ca: readFileSync(authority.ca) } }));
      await using secured = await startCluster({
        nodes: 1,
        nodeOptions: { users },
        nodeEnv: () => ({ KV_TLS_CA: authority.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key }),
      });
      const env = { CA: authority.ca, TOKEN: stdout.toString() };
      expect(await python(scenario("secured"), secured, env)).toBe("");
    },
  );
});

/** A program that runs one function of scenarios.py. It allows 60 s for a lock's release on a busy machine. */
function scenario(name: string): string {
  return `import quorate, scenarios; quorate._FAILOVER_TIME = 60; scenarios.${name}()`;
}

/** Runs a program, and kills n1 when it prints "kill". @returns its output, including warnings */
async function python(
  program: string,
  cluster: Cluster,
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const running = promisify(execFile)("python3", ["-B", "-W", "error", "-c", program], {
    env: {
      ...process.env,
      ...env,
      KV_ENDPOINTS: cluster.urls.join(),
      PYTHONPATH: ["examples/python", import.meta.dirname].join(delimiter),
    },
    timeout: 120_000,
  });
  running.child.stdout?.on("data", (text: string) => {
    if (!text.startsWith("kill")) return;
    void cluster
      .node("n1")
      .kill()
      .then(() => running.child.stdin?.end("\n"));
  });
  const { stdout, stderr } = await running;
  return stdout + stderr;
}
